"""Shared fixtures: one cluster, on which every client writes its topic once and then reads all topics once.

Set BLUMFELD_INTEROP_BOOTSTRAP=host:port,... to test another cluster instead, such as Apache Kafka.
"""

import os
from collections.abc import Iterator, Mapping

import pytest
from _pytest.runner import runtestprotocol
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import running_cluster
from tests.interop.interface import TIMEOUT_S
from tests.interop.retries import is_known_failure
from tests.interop.runs import Read, Target, Written, read_all, write_all

# This helper module has assertions too; show their operands when they fail.
pytest.register_assert_rewrite("tests.interop.members")


def pytest_runtest_protocol(item, nextitem):
    """Run a test once more, with new fixtures, if it has failed in the way that is known of a third-party client."""
    if item.get_closest_marker("retry") is None:
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    reports = runtestprotocol(item, log=False, nextitem=nextitem)
    failed = [report for report in reports if report.failed]
    if failed and all(getattr(report, "is_known_failure", False) for report in failed):
        item.warn(pytest.PytestWarning(f"retried after a known failure:\n{failed[0].longreprtext[-1000:]}"))
        # pytest has no public way to end the fixtures; its version is pinned.
        item.session._setupstate.teardown_exact(None)
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    # The traceback is left out, because its source lines may name the error that the test expects.
    if report.failed and call.excinfo is not None:
        text = "\n".join((call.excinfo.exconly(), report.capstdout, report.capstderr, report.caplog))
        report.is_known_failure = is_known_failure(item.iter_markers("retry"), text)
    return report


@pytest.fixture(scope="session")
def target(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    """The cluster under test: three nodes."""
    bootstrap = os.environ.get("BLUMFELD_INTEROP_BOOTSTRAP")
    if bootstrap:
        yield Target(bootstrap, None)
        return
    directory = tmp_path_factory.mktemp("cluster")
    with running_cluster(directory, settings={"min.insync.replicas": "2", "num.partitions": "4"}) as cluster:
        yield Target(cluster.bootstrap, directory)


@pytest.fixture(scope="session")
def written(target: Target) -> Iterator[Mapping[str, Written]]:
    """Writer name -> its records, for each installed client."""
    done = write_all(target.bootstrap)
    yield done
    topics = [written.topic for written in done.values()]
    admin = AdminClient({"bootstrap.servers": target.bootstrap})
    for future in admin.delete_topics(topics).values():
        future.exception(TIMEOUT_S)


@pytest.fixture(scope="session")
def read(target: Target, written: Mapping[str, Written]) -> Mapping[str, Read]:
    """Reader name -> the records it read, for each installed client."""
    return read_all(target.bootstrap, written.values())
