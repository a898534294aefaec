"""Shared fixtures: one cluster, on which every client writes its topic once and then reads all topics once.

Set BLUMFELD_INTEROP_BOOTSTRAP=host:port,... to test another cluster instead, such as Apache Kafka.
"""

import os
from collections.abc import Iterator, Mapping

import pytest
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import running_cluster
from tests.interop.interface import TIMEOUT_S
from tests.interop.retries import is_known_failure
from tests.interop.runs import Read, Target, Written, read_all, write_all

# This helper module has assertions too; show their operands when they fail.
pytest.register_assert_rewrite("tests.interop.members")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "long: takes minutes, and is excluded by PICK='not long'")
    config.addinivalue_line(
        "markers", "retry(cause, text): .ci/run retries it once if a third-party client fails with this text"
    )
    config.addinivalue_line("markers", "may_hang(cause): .ci/run retries it once if a third-party client hangs")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    # The traceback is left out, because its source lines may name the error that the test expects.
    if report.failed and call.excinfo is not None:
        text = "\n".join((call.excinfo.exconly(), report.capstdout, report.capstderr, report.caplog))
        report.is_known_failure = is_known_failure(item.iter_markers("retry"), text)
    return report


def pytest_terminal_summary(terminalreporter):
    """Name the failures that `.ci/run` may retry."""
    for report in (*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")):
        if getattr(report, "is_known_failure", False):
            terminalreporter.write_line(f"KNOWN {report.nodeid}")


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
