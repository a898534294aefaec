"""The last release checks this one: its tests, manual and examples run unchanged against the present source."""

import os
import subprocess
import sys

import pytest

from tests.releases import LAST_RELEASE, ROOT, unpack

pytestmark = pytest.mark.release


#: The release's test files that run its manual and its examples, or that check commands, routes and the client.
FILES = """
    e2e/test_lost_records e2e/test_operations_page e2e/test_share_groups e2e/test_clusters_for_tests e2e/test_replay
    e2e/test_first_pages e2e/test_migrating_page e2e/test_security_page e2e/test_servers_page e2e/test_testing_page
    e2e/test_tiered_page e2e/test_examples e2e/test_typed_examples interop/test_examples e2e/test_mirror
    e2e/test_application_tests e2e/test_client_applications e2e/test_client_transactions e2e/test_commands
    e2e/test_console e2e/test_credentials_and_quotas e2e/test_demo e2e/test_monitoring e2e/test_registry
    e2e/test_request_faults e2e/test_rest_proxy e2e/test_rest_workers e2e/test_schema_records e2e/test_secure_up
    e2e/test_undo e2e/test_verify e2e/test_backup e2e/test_salvage e2e/test_balance e2e/test_automatic_balancing
    e2e/test_acls e2e/test_console_access
"""
#: The manual of a release cannot list the metrics that were added later.
METRICS_TEST = "tests/e2e/test_monitoring.py::test_every_metric_is_in_the_manual"


def checkout_of(release, directory):
    """The release's tests and pages, with links to all other files of this checkout."""
    unpack(release, directory, "tests", "docs", "examples", "README.md", "pyproject.toml")
    for path in ROOT.iterdir():
        if not (directory / path.name).exists():
            (directory / path.name).symlink_to(path)
    return directory


def run_tests(checkout, scratch, *selection):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    command = [sys.executable, "-m", "pytest", f"--basetemp={scratch}", *selection]
    done = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "skipped" not in done.stdout.splitlines()[-1], done.stdout


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    directory = checkout_of(LAST_RELEASE, tmp_path_factory.mktemp("checkout"))
    # The test of a known issue of that release may pass now.
    marks = directory / "tests/known_faults.py"
    marks.write_text(marks.read_text().replace("strict=True", "strict=False"))
    return directory


@pytest.mark.parametrize("file", FILES.split())
def test_the_tests_of_the_last_release_pass(checkout, tmp_path_factory, file):
    run_tests(checkout, tmp_path_factory.mktemp("run"), f"tests/{file}.py", "--deselect", METRICS_TEST)
