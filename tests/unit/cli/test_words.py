"""Tests for CLI formatting and parsing that need no cluster."""

from pathlib import Path

import pytest

from cli.failures import exit_code_of, format_error
from cli.output import count, table
from cli.records.record_format import FormatError, compile_format
from cli.topic.view import format_state
from client.errors import BROKER_UNREACHABLE_ADVICE, ClientError, disconnected, failure
from client.network.metadata import PartitionMetadata
from client.network.sent_changes import SentChanges
from cluster.diagnostics.outage import describe_outage
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from tools.positions import AtOffset, Beginning, End, Last, PositionError, Since, parse_position
from tools.reports.errors import describe_error
from tools.reports.guarantee import Controllers, Durability


@pytest.mark.parametrize(
    ("copies", "needed", "expected_text"),
    [
        (1, 1, "one replica: records are unavailable while its broker is down, and lost with its disk."),
        (3, 1, "that may be the leader alone: the loss of its disk then loses acknowledged records"),
        (3, 2, "survives the loss of 1 disk; writes continue with 1 broker down; with 2 down they stop"),
        (5, 3, "survives the loss of 2 disks; writes continue with 2 brokers down; with 3 down they stop"),
        (2, 2, "survives the loss of 1 disk; writes need every replica; with 1 down they stop"),
        (2, 3, "survives the loss of 1 disk; writes need every replica; with 1 down they stop"),
        (1, 2, "one replica: records are unavailable while its broker is down, and lost with its disk."),
    ],
)
def test_the_guarantee_states_which_failures_are_survived_and_when_writes_stop(
    copies: int, needed: int, expected_text: str
) -> None:
    assert expected_text in Durability(replication_factor=copies, min_insync_replicas=needed).describe()


@pytest.mark.parametrize(
    ("copies", "needed", "ids", "combined", "expected_text"),
    [
        (3, 2, (1, 2, 3), 3, "continue with 1 broker down; with 2 down they stop and nothing acknowledged is lost."),
        (
            5,
            2,
            (1, 2, 3),
            3,
            "continue with 1 broker down; with 2 brokers down writes may stop for lack of controllers",
        ),
        (5, 2, (1, 2, 3, 4, 5), 5, "continue with 2 brokers down; with 3 brokers down writes may stop"),
        (5, 2, (6, 7, 8), 0, "continue with 3 brokers down"),
        (5, 2, (1, 7, 8), 1, "continue with 3 brokers down"),
        (5, 2, (6, 7, 8), 0, "Failover needs 2 of the 3 controllers (nodes 6,7,8)."),
        (3, 2, (1,), 1, "1 disk; with 1 broker down writes may stop"),
        (3, 2, (1,), 1, "the only controller (node 1); after the loss of 1 controller's disk"),
        (3, 3, (1, 2, 3), 3, "after the loss of 2 controllers' disks the records have to be salvaged"),
    ],
)
def test_the_guarantee_takes_the_controllers_into_account(copies, needed, ids, combined, expected_text) -> None:
    controllers = Controllers(ids=ids, combined=combined)
    assert (
        expected_text
        in Durability(replication_factor=copies, min_insync_replicas=needed, controllers=controllers).describe()
    )


def test_the_guarantee_mentions_the_controllers_even_if_they_are_unknown() -> None:
    assert "a majority of the controllers" in Durability(replication_factor=5, min_insync_replicas=2).describe()


def test_unclean_elections_void_the_guarantee() -> None:
    reported = Durability(replication_factor=3, min_insync_replicas=2, unclean_elections=True).describe()
    assert "nothing acknowledged is lost" not in reported
    assert "An unclean election may lose acknowledged records" in reported


def test_the_guarantee_states_the_effect_of_power_loss() -> None:
    base = {"replication_factor": 3, "min_insync_replicas": 2}
    assert Durability(**base).flush == "os"
    assert Durability(**base, flush_messages=1).flush == "ack"
    assert Durability(**base, flush_messages=100).flush == "interval"
    assert Durability(**base, flush_ms=100).flush == "interval"
    assert "Power loss of its broker may" in Durability(replication_factor=1, min_insync_replicas=1).describe()
    assert "since the last flush" in Durability(**base, flush_ms=100).describe()


@pytest.mark.parametrize(
    ("leader", "isr", "needed", "expected_text"),
    [
        (1, (1, 2, 3), 2, "ok"),
        (1, (1, 2), 2, "under-replicated: 3 not in sync, one more loss stops acks=all"),
        (1, (1, 2), 1, "under-replicated: 3 not in sync"),
        (1, (1,), 2, "under min.insync.replicas (1 of 2): acks=all is refused"),
        (-1, (1,), 2, "no leader: cannot be read or written; see blumfeld topic elect --help"),
    ],
)
def test_the_state_of_a_partition_is_described(
    leader: int, isr: tuple[int, ...], needed: int, expected_text: str
) -> None:
    assert format_state(PartitionMetadata(0, leader, 0, (1, 2, 3), isr), needed) == expected_text


def test_table_columns_are_aligned_without_trailing_spaces() -> None:
    assert table(("A", "LONG"), [("x" * 5, "1"), ("y", "")]) == "A      LONG\nxxxxx  1\ny"


def test_counts_are_pluralized() -> None:
    assert (count(1, "record"), count(2000, "record"), count(0, "record")) == ("1 record", "2,000 records", "0 records")


@pytest.mark.parametrize(
    ("text", "position"),
    [
        ("beginning", Beginning()),
        ("earliest", Beginning()),
        ("end", End()),
        ("latest", End()),
        ("42", AtOffset(42)),
        ("-10", Last(10)),
        ("@1500", Since(1500)),
        ("10m", Since(400_000)),
        ("2h", Since(0)),
        ("1970-01-01T00:10:00+00:00", Since(600_000)),
        ("1970-01-01T00:10:00Z", Since(600_000)),
        ("1970-01-01T00:00:00+01:00", Since(0)),
    ],
)
def test_start_positions_are_parsed(text: str, position: object) -> None:
    assert parse_position(text, 1_000_000) == position


@pytest.mark.parametrize("text", ["", "-", "@", "start", "1970-13-01", "-x", "٣"])
def test_an_invalid_start_position_is_rejected(text: str) -> None:
    with pytest.raises(PositionError):
        parse_position(text, 0)


@pytest.mark.parametrize(
    ("text", "expected_text"), [("%q", "'%q' at position 0"), ("ab\\x", r"at position 2"), ("a%", "'%'")]
)
def test_an_invalid_format_string_is_rejected_with_the_position(text: str, expected_text: str) -> None:
    with pytest.raises(FormatError, match=expected_text):
        compile_format(text)


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (ErrorCode.NETWORK_EXCEPTION, 1),
        (ErrorCode.REQUEST_TIMED_OUT, 1),
        (ErrorCode.NOT_ENOUGH_REPLICAS, 1),
        (ErrorCode.INVALID_CONFIG, 2),
        (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 3),
        (ErrorCode.TOPIC_ALREADY_EXISTS, 3),
        (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, 4),
    ],
)
def test_the_exit_code_identifies_the_kind_of_failure(code: ErrorCode, expected: int) -> None:
    assert exit_code_of(failure(code)) == expected


def test_the_cli_replaces_the_library_hint_with_its_own() -> None:
    assert format_error(failure(ErrorCode.NETWORK_EXCEPTION, "broker h:1", "gone")) == (
        "NETWORK_EXCEPTION broker h:1: gone -> see which brokers run: blumfeld cluster status"
    )


def test_a_specific_hint_is_kept_instead_of_the_generic_one() -> None:
    error = disconnected("broker h:1", "it closed; perhaps it wants a login", "log in")
    assert format_error(error) == "NETWORK_EXCEPTION broker h:1: it closed; perhaps it wants a login -> log in"


def test_a_timeout_without_a_majority_advises_to_restore_the_majority() -> None:
    voters = {node: Endpoint("h", node) for node in (1, 2, 3)}
    outage = describe_outage(voters, {2: "refused", 3: "refused"}, 5000)
    error = failure(ErrorCode.REQUEST_TIMED_OUT, "controllers", f"according to broker 1, there has been {outage}")
    assert format_error(error).partition(" -> ")[2].startswith("start, resume or reconnect those controllers")


def test_a_timeout_of_unknown_cause_names_the_command_that_finds_the_cause() -> None:
    assert "blumfeld cluster status" in format_error(failure(ErrorCode.REQUEST_TIMED_OUT, "broker h:1", "no response"))


def test_a_timeout_in_a_stopped_local_cluster_advises_a_start_and_leaves_the_outcome_open(tmp_path: Path) -> None:
    (tmp_path / "cluster.json").write_text('{"nodes": [{"id": 1}]}')
    message = describe_error(failure(ErrorCode.REQUEST_TIMED_OUT, "orders", "no controller responded"), tmp_path)
    assert message.endswith(f"blumfeld up --dir {tmp_path} --detach; a requested change may have taken effect")


def after_a_lost_response(error: ClientError) -> ClientError:
    changes = SentChanges()
    changes.may_have_succeeded = True
    return changes.explain(error)


def test_a_timeout_says_only_once_that_the_change_may_have_succeeded() -> None:
    message = format_error(after_a_lost_response(failure(ErrorCode.REQUEST_TIMED_OUT, "orders", "no response")))
    assert message.count("may have") == 1


@pytest.mark.parametrize("is_local", [False, True])
def test_a_connection_that_is_lost_during_a_change_gets_the_usual_next_step(tmp_path: Path, is_local: bool) -> None:
    (tmp_path / "cluster.json").write_text('{"nodes": [{"id": 1}]}')
    directory, error = tmp_path if is_local else None, disconnected("broker h:1", "reset", BROKER_UNREACHABLE_ADVICE)
    cause, _, next_step = describe_error(after_a_lost_response(error), directory).partition(" -> ")
    assert "may have succeeded" in cause
    assert next_step == describe_error(error, directory).partition(" -> ")[2]


def test_the_summary_mentions_a_disk_loss_that_the_controllers_do_not_survive():
    def summary(*ids):
        controllers = Controllers(ids=ids, combined=len(ids))
        return Durability(replication_factor=3, min_insync_replicas=2, controllers=controllers).summary()

    assert summary(1, 2, 3) == "acks=all survives the loss of 1 disk"
    assert summary(1).endswith("the loss of 1 controller's disk needs a salvage")
