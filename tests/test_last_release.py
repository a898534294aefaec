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
#: The upgrade steps that the release's files need: the words, the file, its text, and the replacement.
STEPS = [
    (
        "of a repeated option, only the last value counted",
        "tests/e2e/test_rest_proxy.py",
        '"-p", "1", *options',
        '*(() if "-p" in options else ("-p", "1")), *options',
    ),
    (
        "`close` and `unsubscribe` committed the last records",
        "docs/testing.md",
        'cluster.send("bills", next(consumer).value)',
        'cluster.send("bills", next(consumer).value); consumer.commit()',
    ),
    (
        "`DELETE` of a REST consumer instance committed its last response",
        "tests/e2e/test_rest_proxy.py",
        'proxy.call("DELETE", uri)\n    assert proxy.committed(proxy.instance(topic), topic) == [2]',
        'proxy.call("POST", f"{uri}/offsets")\n    assert proxy.committed(proxy.instance(topic), topic) == [2]',
    ),
]
#: The release's tests of a behaviour that has changed. Each must fail.
CHANGED = {
    "failed sends were only logged": [
        "test_application_tests.py::test_a_batch_that_is_too_large_for_its_topic_is_split[oversized]"
    ],
    "after a caught exception, the next poll committed the rest": [
        "test_client_applications.py::test_programs_of_released_versions_lose_no_record_without_a_warning"
    ],
    "the record has the headers `__replay.group` and `__replay.record`": [
        "test_client_applications.py::test_workers_keep_the_order_of_keys_and_replay_sends_their_dead_letters_back",
        "test_share_groups.py::test_redrive_sends_the_original_of_a_dead_letter_without_a_copy_and_names_one_that_is_gone",
    ],
    "a job was dropped if its dead-letter topic was missing or refused it": [
        "test_share_groups.py::test_dead_letters_go_only_to_a_topic_that_allows_them_or_is_created_for_them"
    ],
    "each numbering is a listed version": [
        "test_application_tests.py::test_a_reset_leaves_no_group_topic_or_subject",
        "test_registry.py::test_a_copy_of_a_registry_has_the_ids_of_both_numberings[backup]",
        "test_registry.py::test_a_copy_of_a_registry_has_the_ids_of_both_numberings[mirror]",
        "test_registry.py::test_a_release_without_companions_serves_their_ids_and_its_own_ids_stay",
        "test_registry.py::test_a_secured_cluster_wants_logins_and_the_rights_on_the_topic",
        "test_schema_records.py::test_confluents_serializer_is_read_right_whoever_has_registered_its_file[False-False]",
        "test_schema_records.py::test_confluents_serializer_is_read_right_whoever_has_registered_its_file[True-False]",
    ],
    "took a key of which all brokers use one value": [
        "test_console_access.py::test_a_setting_of_one_broker_overrides_that_of_all_brokers"
    ],
    "chooses the partition as the topic's producers do": [
        "test_console.py::test_a_tombstone_names_the_partition_that_librdkafka_has_for_its_key"
    ],
    "the routes that the console's pages call": [
        "test_console.py::test_the_offsets_of_a_group_move_only_while_it_has_no_members",
        "test_console.py::test_a_record_of_a_topic_that_was_created_again_is_not_sent_again",
        "test_replay.py::test_the_console_sends_only_what_its_preview_has_shown",
    ],
    "exit with 1 if a transaction stays open for longer than": [
        "test_replay.py::test_a_compacted_topic_is_a_table_behind_transactions_and_can_be_emptied"
    ],
    "need [the permissions of a replay]": [
        "test_secure_up.py::test_redrive_sends_each_letter_once_while_its_user_gains_the_rights_of_a_replay"
    ],
    "The wording of messages may change": [
        "test_replay.py::test_a_filtered_run_hides_no_other_dead_letter_and_a_second_run_repeats_none",
        "test_schema_records.py::test_refusals_name_the_missing_option",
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
    failed = set(re.findall(r"^(?:FAILED|ERROR) (tests/\S+)", done.stdout, re.MULTILINE))
    assert (done.returncode, failed) == (int(bool(failing)), failing), done.stdout + done.stderr
    assert "skipped" not in done.stdout.splitlines()[-1], done.stdout


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    directory = checkout_of(LAST_RELEASE, tmp_path_factory.mktemp("checkout"))
    # The test of a known issue of that release may pass now.
    marks = directory / "tests/known_faults.py"
    marks.write_text(marks.read_text().replace("strict=True", "strict=False"))
    for _, file, old, new in STEPS:
        text = (directory / file).read_text()
        assert old in text
        (directory / file).write_text(text.replace(old, new))
    return directory


@pytest.mark.parametrize("file", FILES.split())
def test_the_tests_of_the_last_release_pass(checkout, tmp_path_factory, file):
    path, changed = f"tests/{file}.py", (f"tests/e2e/{each}" for tests in CHANGED.values() for each in tests)
    failing = {each for each in changed if each.startswith(f"{path}::")}
    run_tests(checkout, tmp_path_factory.mktemp("run"), path, "--deselect", METRICS_TEST, failing=failing)


def test_each_difference_is_announced():
    page = (ROOT / "docs/upgrading.md").read_text()
    assert [words for words in (*CHANGED, *(step[0] for step in STEPS)) if words not in page] == []
