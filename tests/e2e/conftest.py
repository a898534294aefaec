"""Fixtures for end-to-end tests. The tests of a module share one cluster unless they start their own."""

from collections.abc import Iterator

import pytest

from tests.e2e.harness import Cluster, running_cluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three nodes; min.insync.replicas is 2."""
    with running_cluster(tmp_path_factory.mktemp("cluster")) as found:
        yield found


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the tests' measurements, which xdist workers cannot print themselves."""
    for report in terminalreporter.getreports("passed"):
        for name, text in report.user_properties:
            terminalreporter.write_line(f"{name}: {text}")
