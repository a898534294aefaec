"""Fixtures for end-to-end tests. The tests of a module share one cluster unless they start their own."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster, check_logs, running_cluster

#: These files start first, so that no worker is left with one of them at the end.
HEAVY_FILES = (
    "test_slow_nodes.py",
    "test_shop.py",
    "test_growth.py",
    "test_injected_failures.py",
    "test_verdicts_for_services.py",
    "test_damage.py",
    "test_failover.py",
    "test_voters.py",
    "test_operations_page.py",
    "test_backup.py",
    "test_share_groups.py",
    "test_upgrade.py",
    "test_invalid_input.py",
)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    places = {name: place for place, name in enumerate(HEAVY_FILES)}
    here = Path(__file__).parent
    items.sort(key=lambda item: places.get(item.path.name, len(places)) if here in item.path.parents else len(places))


@pytest.fixture(scope="module", autouse=True)
def _no_traceback_is_logged(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Check the logs of all nodes that the tests of a module have started, in whichever way."""
    base = tmp_path_factory.getbasetemp()
    before = set(base.iterdir())
    yield
    for directory in set(base.iterdir()) - before:
        if not directory.is_symlink():
            check_logs(directory)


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
