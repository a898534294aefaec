"""The last release checks this one: its tests, manual and examples run against the present source.

Each difference names the words of docs/upgrading.md that announce it.
"""

import os
import re
import subprocess
import sys

import pytest

from tests.releases import LAST_RELEASE, ROOT, unpack

pytestmark = pytest.mark.release


#: The release's test files that run its manual and its examples, or that check commands, routes and the client.
FILES = """
    e2e/client/test_client_applications e2e/client/test_client_transactions e2e/commands/test_apply
    e2e/commands/test_commands e2e/commands/test_console e2e/commands/test_console_access e2e/commands/test_demo
    e2e/commands/test_replay e2e/commands/test_verify e2e/coordinators/test_share_groups e2e/copies/test_backup
    e2e/copies/test_mirror e2e/manual/test_client_examples e2e/manual/test_examples e2e/manual/test_first_pages
    e2e/manual/test_migrating_page e2e/manual/test_operations_page e2e/manual/test_security_page
    e2e/manual/test_servers_page e2e/manual/test_testing_page e2e/manual/test_tiered_page e2e/manual/test_typed_examples
    e2e/nodes/test_monitoring e2e/registry/test_registry e2e/registry/test_schema_records
    e2e/replication/test_automatic_balancing e2e/replication/test_balance e2e/rest/test_rest_proxy
    e2e/rest/test_rest_workers e2e/security/test_acls e2e/security/test_credentials_and_quotas
    e2e/security/test_secure_up e2e/storage/test_salvage e2e/storage/test_undo e2e/testkit/test_application_tests
    e2e/testkit/test_clusters_for_tests e2e/testkit/test_lost_records e2e/testkit/test_request_faults
    interop/test_examples
"""
#: The manual of a release cannot list the metrics and settings that were added later.
TESTS_OF_LISTS = (
    "tests/e2e/nodes/test_monitoring.py::test_every_metric_is_in_the_manual",
    "tests/e2e/manual/test_testing_page.py::test_the_table_of_defaults_has_each_setting_of_a_test_cluster",
)
APPLY_TESTS = "tests/e2e/commands/test_apply.py"
#: The upgrade steps that the release's files need: the words, the file, its text, and the replacement.
STEPS = [
    (
        "is unlimited unless it is set",
        "tests/e2e/storage/test_undo.py",
        'segment_bytes="4096"',
        'segment_bytes="4096", retention_ms="604800000"',
    ),
    (
        "It recovers with the next commit",
        "examples/service/test_service.py",
        "        health = httpx",
        '        wait_for(lambda: httpx.get(f"http://{address}/health").is_success)\n        health = httpx',
    ),
]
#: The release's tests also use private names and messages. For each change: the file, its text, and the replacement.
INTERNALS = [
    ("tests/e2e/copies/mirror_sides.py", "tools.backup.", "tools.copying."),
    ("tests/e2e/copies/mirroring.py", "tools.backup.", "tools.copying."),
    ("tests/e2e/copies/test_mirror.py", "tools.backup.", "tools.copying."),
    ("tests/e2e/manual/test_tiered_page.py", "tools.backup.manifest", "tools.copying.errors"),
    ("tests/e2e/manual/test_tiered_page.py", "tools.backup.progress", "tools.copying.progress"),
    (APPLY_TESTS, "admin.calls import AdminCalls", "network.client import Cluster"),
    (APPLY_TESTS, "import Applier", "import Admin as AsyncAdmin, Applier"),
    (APPLY_TESTS, "AdminCalls._send", "Cluster.request"),
    (APPLY_TESTS, 'AdminCalls, "_send"', 'Cluster, "request"'),
    (APPLY_TESTS, "with Applier(", "with AsyncAdmin("),
    (APPLY_TESTS, "admin.make_plan", "Applier(admin).make_plan"),
    (APPLY_TESTS, '"has everything" in blumfeld(cluster, "apply new', '"not differ" in blumfeld(cluster, "apply new'),
    (APPLY_TESTS, '"has everything" in blumfeld(cluster, "apply sou', '"not differ" in blumfeld(cluster, "apply sou'),
    ("tests/sim/applications/threads.py", "._client._sender", "._client.writer.sender"),
]
#: The release's tests of a behaviour that has changed. Each must fail.
CHANGED = {
    "the routes that the console's pages call": [
        "commands/test_console.py::test_a_record_of_a_topic_that_was_created_again_is_not_sent_again",
        "commands/test_replay.py::test_the_console_sends_only_what_its_preview_has_shown",
    ],
    "exit with 1 if a transaction stays open for longer than": [
        "client/test_client_transactions.py::test_the_command_line_writes_reads_shows_and_aborts_transactions",
        "commands/test_replay.py::test_a_compacted_topic_is_a_table_behind_transactions_and_can_be_emptied",
    ],
    "a subject that has a newer version than the file": [
        f"commands/test_apply.py::test_{name}[{case}]"
        for name, cases in {
            "a_file_that_a_serializer_has_registered_does_not_replace_a_newer_version": ("", "N n = 2;"),
            "other_imports_do_not_make_an_earlier_version_the_latest": (
                "edited-avro",
                "edited-protobuf",
                "renamed-avro",
                "renamed-protobuf",
            ),
        }.items()
        for case in cases
    ],
    "`apply` compares passwords": [
        "commands/test_apply.py::test_an_export_changes_nothing_in_its_cluster_and_makes_an_empty_cluster_equal"
    ],
    "need [the permissions of a replay]": [
        "security/test_secure_up.py::test_redrive_sends_each_letter_once_while_its_user_gains_the_rights_of_a_replay"
    ],
    "`group config` refuses a dead-letter topic": [
        "coordinators/test_share_groups.py::test_a_job_waits_until_its_dead_letter_topic_allows_it_or_is_created_for_it"
    ],
    "after a restore, new schema ids skip": [
        "registry/test_registry.py::test_a_restored_registry_goes_on_with_the_next_id"
    ],
    "a dead letter has a copy of its job": [
        "coordinators/test_share_groups.py::"
        "test_redrive_sends_the_original_of_a_dead_letter_without_a_copy_and_names_one_that_is_gone"
    ],
    "a reset leaves the soft-deleted subject": [
        "testkit/test_application_tests.py::test_a_reset_leaves_no_group_topic_or_subject"
    ],
    "is unlimited unless it is set": [
        "storage/test_salvage.py::test_records_resume_and_fail_for_damage_or_other_records_and_warn_of_retention"
    ],
}


def checkout_of(release, directory):
    """The release's tests and pages, with links to all other files of this checkout."""
    unpack(release, directory, "tests", "docs", "examples", "README.md", "pyproject.toml")
    for path in ROOT.iterdir():
        if not (directory / path.name).exists():
            (directory / path.name).symlink_to(path)
    return directory


def run_tests(checkout, scratch, *selection, failing):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    command = [sys.executable, "-m", "pytest", f"--basetemp={scratch}", "-rfE", *selection]
    done = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True)
    failed = set(re.findall(r"^(?:FAILED|ERROR) (tests/[^\s[]+(?:\[.*?\])?)", done.stdout, re.MULTILINE))
    assert (done.returncode, failed) == (int(bool(failing)), failing), done.stdout + done.stderr
    assert "skipped" not in done.stdout.splitlines()[-1], done.stdout


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    directory = checkout_of(LAST_RELEASE, tmp_path_factory.mktemp("checkout"))
    # The test of a known issue of that release may pass now.
    marks = directory / "tests/known_faults.py"
    marks.write_text(marks.read_text().replace("strict=True", "strict=False"))
    for *_, file, old, new in (*STEPS, *INTERNALS):
        text = (directory / file).read_text()
        assert old in text
        (directory / file).write_text(text.replace(old, new))
    return directory


@pytest.mark.parametrize("file", FILES.split())
def test_the_tests_of_the_last_release_pass(checkout, tmp_path_factory, file):
    path, changed = f"tests/{file}.py", (f"tests/e2e/{each}" for tests in CHANGED.values() for each in tests)
    failing = {each for each in changed if each.startswith(f"{path}::")}
    later_lists = (f"--deselect={each}" for each in TESTS_OF_LISTS)
    run_tests(checkout, tmp_path_factory.mktemp("run"), path, *later_lists, failing=failing)


def test_each_difference_is_announced():
    page = (ROOT / "docs/upgrading.md").read_text()
    assert [words for words in (*CHANGED, *(step[0] for step in STEPS)) if words not in page] == []
