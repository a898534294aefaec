"""Tests for the output, effects and exit codes of `transaction` and `produce --transactional-id`."""

import json

import pytest

from cli.failures import EXIT_FAILED, EXIT_NOT_FOUND, EXIT_UNHEALTHY, EXIT_USAGE
from cli.transaction.view import format_description
from client.admin.transactions import TransactionDescription
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.transactions import ProducerState
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster, answer_produce
from tests.unit.client.fake_transactions import FakeTransaction
from tests.unit.client.producer.rig import refusal, values

ORDERS = TopicPartition("orders", 0)


@pytest.fixture
def busy(fake: FakeCluster) -> FakeCluster:
    """Set up billing-1 with an open transaction on orders/0, and billing-2 with a completed one."""
    fake.add_topic("orders")
    fake.transactions.known = {
        "billing-1": FakeTransaction(7, 3, "Ongoing", {ORDERS}),
        "billing-2": FakeTransaction(8, 0, "CompleteCommit"),
    }
    return fake


def test_transactions_are_listed_and_filtered(run: Run, busy: FakeCluster) -> None:
    assert run("transaction", "list").output == (
        "ID         STATE           PRODUCER  COORDINATOR\n"
        "billing-1  Ongoing         7         n1\n"
        "billing-2  CompleteCommit  8         n1\n"
    )
    assert run("transaction", "list", "--format", "kafka", "--open-for", "1m").output == "billing-1\n"
    assert run("transaction", "list", "--format", "kafka", "--like", ".*-2").output == "billing-2\n"
    assert run("transaction", "list", "--format", "kafka", "--state", "completecommit").output == "billing-2\n"
    assert "no such transactions" in run("transaction", "list", "--like", "x").output
    assert json.loads(run("transaction", "list", "--format", "json").output)[0]["producer_id"] == 7


def test_a_transaction_is_described(run: Run, busy: FakeCluster) -> None:
    output = run("transaction", "describe", "billing-1", "nobody")
    assert output.exit_code == EXIT_NOT_FOUND
    assert "state Ongoing  producer 7 epoch 3  coordinator n1" in output.output
    assert "it blocks read_committed consumers of orders/0" in output.output
    assert "nobody: the coordinator knows no producer" in output.output
    assert json.loads(run("transaction", "describe", "billing-1", "--format", "json").output)[0]["partitions"] == {
        "orders": [0]
    }


def test_the_remaining_time_of_an_open_transaction_is_shown() -> None:
    transaction = TransactionDescription(
        transactional_id="t",
        state="Ongoing",
        producer_id=1,
        producer_epoch=0,
        timeout_ms=60_000,
        start_time=100_000,
        partitions=frozenset(),
        coordinator=1,
    )
    assert "began 20.0s ago, and is aborted in 40.0s if" in format_description(transaction, 120_000)
    assert "is aborted now if" in format_description(transaction, 200_000)


def test_abort_ends_open_transactions_and_creates_no_transactional_id(run: Run, busy: FakeCluster) -> None:
    output = run("transaction", "abort", "billing-1", "billing-2", "nobody")
    assert output.exit_code == EXIT_NOT_FOUND
    assert "billing-1 is aborted; its producer is fenced" in output.output
    assert "billing-2 has no open transaction: CompleteCommit" in output.output
    assert [ended.is_committed for ended in busy.transactions.ended] == [False]
    assert busy.transactions.known["billing-1"].epoch == 4
    assert busy.transactions.known["billing-2"].epoch == 0
    assert "nobody" not in busy.transactions.known


@pytest.mark.parametrize(
    "arguments", [(), ("billing-1", "-t", "orders"), ("-t", "orders", "-p", "0"), ("--start-offset", "1")]
)
def test_abort_requires_ids_or_the_location_of_a_transaction(run: Run, fake: FakeCluster, arguments: list[str]) -> None:
    output = run("transaction", "abort", *arguments)
    assert output.exit_code == EXIT_USAGE
    assert "specify either ids or all three" in output.output


@pytest.mark.long
def test_a_hanging_transaction_is_found_and_aborted_on_its_partition(run: Run, busy: FakeCluster) -> None:
    """KIP-664: the coordinator will end billing-1's transaction, but no coordinator knows the other one."""
    busy.transactions.producers[ORDERS] = [
        ProducerState(producer_id=7, producer_epoch=3, last_timestamp=1000, current_txn_start_offset=5),
        ProducerState(producer_id=9, producer_epoch=1, last_timestamp=1000, current_txn_start_offset=6),
    ]
    found = run("transaction", "hanging")
    assert found.exit_code == EXIT_UNHEALTHY
    assert "orders  0  6             9" in found.output
    doctor = run("doctor")
    assert doctor.exit_code == EXIT_UNHEALTHY
    assert "problem  transactions: 1 transaction that no coordinator will end" in doctor.stdout
    assert "offset 6 of orders/0" in doctor.stdout
    command = "transaction abort -t orders -p 0 --start-offset 6"
    assert f"blumfeld {command}" in found.output
    assert run("transaction", "abort", "-t", "orders", "-p", "0", "--start-offset", "4").exit_code == EXIT_FAILED
    assert run(*command.split()).output == "aborted in orders/0\n"
    assert run("transaction", "hanging", "orders").exit_code == 0
    assert "transactions:" not in run("doctor").stdout
    assert busy.transactions.producers[ORDERS][0].current_txn_start_offset == 5


def test_the_whole_input_is_one_transaction(run: Run, fake: FakeCluster) -> None:
    fake.add_topic("orders")
    output = run("produce", "orders", "--transactional-id", "t", given="a\nb\nc\n")
    assert output.output == "3 records to orders: 3 committed\n"
    assert [ended.is_committed for ended in fake.transactions.ended] == [True]
    assert values(fake) == [b"a", b"b", b"c"]


def test_commit_every_commits_after_each_n_records(run: Run, fake: FakeCluster) -> None:
    fake.add_topic("orders")
    arguments = ("produce", "orders", "--transactional-id", "t", "--commit-every", "2")
    assert run(*arguments, given="a\nb\nc\nd\ne\n").output == "5 records to orders: 5 committed\n"
    assert [ended.is_committed for ended in fake.transactions.ended] == [True] * 3


def test_an_invalid_line_aborts_its_transaction(run: Run, fake: FakeCluster) -> None:
    fake.add_topic("orders")
    arguments = ("produce", "orders", "--transactional-id", "t", "--commit-every", "2", "-k", ":")
    output = run(*arguments, given="k:a\nk:b\nk:c\nd\n")
    assert output.exit_code == EXIT_FAILED
    assert "failed: 3 records to orders: 2 committed, 1 uncommitted" in output.output
    assert True not in [ended.is_committed for ended in fake.transactions.ended[1:]]


def test_a_rejected_record_is_reported_with_its_cause(run: Run, fake: FakeCluster) -> None:
    fake.add_topic("orders")
    fake.script(PRODUCE, refusal(ErrorCode.INVALID_RECORD), answer_produce)
    output = run("produce", "orders", "--transactional-id", "t", given="a\n")
    assert output.exit_code == EXIT_FAILED
    assert "failed: 1 record to orders: 0 committed, 1 uncommitted" in output.output
    assert "INVALID_RECORD orders/0: the topic does not accept a record" in output.output
    assert True not in [ended.is_committed for ended in fake.transactions.ended]


def test_incompatible_options_are_rejected(run: Run, fake: FakeCluster) -> None:
    assert "it needs --transactional-id" in run("produce", "orders", "--commit-every", "2").output
    assert "transactional.id needs acks=all" in run("produce", "o", "--transactional-id", "t", "--acks", "1").output
