"""Tests for `blumfeld produce`."""

import zlib
from pathlib import Path

import confluent_kafka
import pytest

from cli.records import deleted_topics
from client.producer.partitioner import partition_for_key
from cluster.errors import ErrorCode
from cluster.records.batch import parse_header
from cluster.records.compression import CompressionType
from cluster.records.record import decode_records
from cluster.wire.messages.produce import PRODUCE, ProduceRequest, ProduceResponse
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeBroker, FakeCluster
from tests.unit.client.producer.rig import refusal


def test_every_line_is_a_record_and_the_acknowledged_ones_are_counted(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    result = run("produce", "orders", given=b"one\ntwo\r\n\nlast")
    assert (result.exit_code, result.stdout) == (0, "")
    assert result.stderr == "4 records to orders: 4 acknowledged by every in-sync replica\n"
    assert fake.topics["orders"].logs[0].records() == [(None, b"one"), (None, b"two"), (None, b""), (None, b"last")]


def test_the_key_precedes_the_separator_and_empty_values_can_be_tombstones(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("users")
    run("produce", "users", "-k", "::", "--tombstones", "-H", "from=cli", given="anna::7::8\nbert::\n")
    log = fake.topics["users"].logs[0]
    assert log.records() == [(b"anna", b"7::8"), (b"bert", None)]
    (record, _) = decode_records(log.batches[0], parse_header(log.batches[0]))
    assert record.headers == (("from", b"cli"),)


def test_a_line_without_the_separator_fails_after_earlier_lines_are_sent(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("users")
    result = run("produce", "users", "-k", ":", given="a:1\nb\nc:3\n")
    assert result.exit_code == 1
    assert result.stderr.splitlines() == [
        "failed: 1 record to users: 1 acknowledged by every in-sync replica",
        "line 2 has no ':' between key and value",
    ]
    assert fake.topics["users"].logs[0].records() == [(b"a", b"1")]


def test_partition_key_acks_and_compression_options_are_applied(fake: FakeCluster, run: Run, tmp_path: Path) -> None:
    fake.add_topic("orders", 3)
    (tmp_path / "lines").write_bytes(b"x" * 1000)
    result = run(
        "produce", "orders", "-p", "2", "--key", "k", "--acks", "1", "-z", "zstd", "--file", str(tmp_path / "lines")
    )
    assert result.stderr == "1 record to orders: 1 acknowledged by the leader\n"
    (batch,) = fake.topics["orders"].logs[2].batches
    assert parse_header(batch).compression == CompressionType.ZSTD
    assert fake.requests_of(PRODUCE)[0].acks == 1
    assert fake.topics["orders"].logs[2].records()[0][0] == b"k"


def test_a_missing_topic_is_reported_before_input_is_read(fake: FakeCluster, run: Run) -> None:
    fake.auto_create = True
    result = run("produce", "ordres", given=b"one\n")
    assert (result.exit_code, fake.topics) == (3, {})
    assert result.stderr == (
        "UNKNOWN_TOPIC_OR_PARTITION ordres: there is no such topic or partition -> create it: blumfeld topic create "
        "ordres; or let the cluster create it: --create-topic\n"
    )
    assert run("produce", "ordres", "--create-topic", given=b"one\n").exit_code == 0
    assert fake.topics["ordres"].logs[0].records() == [(None, b"one")]


def test_a_rejected_record_fails_the_command_with_the_reason(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    result = run("produce", "orders", given=b"one\n")
    assert result.exit_code == 4
    assert result.stderr.splitlines() == [
        "failed: 1 record to orders: 0 acknowledged by every in-sync replica, 1 unacknowledged",
        "TOPIC_AUTHORIZATION_FAILED orders/0: this user is not authorized for this operation on the topic -> "
        "ask an administrator for "
        "the permission, or use other credentials",
    ]


def test_quiet_suppresses_the_summary(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    assert run("produce", "orders", "-q", given=b"one\n").stderr == ""


def test_an_oversized_line_is_identified_in_the_error(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    result = run("produce", "orders", "-X", "max.request.size=100", given=b"short\n" + b"x" * 300)
    assert result.exit_code == 1
    assert result.stderr.splitlines()[-1] == (
        "line 2: a line has more than 100 bytes; records are limited by max.request.size"
    )


@pytest.mark.parametrize("arguments", [["--key", "a", "-k", ":"], ["-k", ""], ["--acks", "2"], ["-H", "x"]])
def test_mistakes_in_the_command_line_exit_with_2(run: Run, arguments: list[str]) -> None:
    assert run("produce", "orders", *arguments).exit_code == 2


def test_an_explicit_timeout_ends_the_command_with_the_cause(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    fake.script(PRODUCE, *[refusal(ErrorCode.NOT_ENOUGH_REPLICAS)] * 10_000)
    result = run("produce", "orders", "--timeout", "300ms", given=b"one\n")
    assert result.exit_code == 1
    assert "NOT_ENOUGH_REPLICAS" in result.stderr
    assert "bring the missing brokers back" in result.stderr


@pytest.mark.long
def test_deleting_the_topic_ends_the_command(fake: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(deleted_topics, "DELETED_AFTER_MS", 50)
    fake.add_topic("orders")

    def vanish(broker: FakeBroker, request: ProduceRequest) -> ProduceResponse:
        fake.topics.pop("orders", None)
        return refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)(broker, request)

    fake.script(PRODUCE, vanish)
    result = run("produce", "orders", given=b"one\n")
    assert result.exit_code == 3
    assert "orders was deleted while in use" in result.stderr


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-8", "cp1250"])
def test_input_lines_are_the_same_in_every_supported_encoding(fake: FakeCluster, run: Run, encoding: str) -> None:
    fake.add_topic("orders")
    options = () if encoding.startswith("utf-8") else ("--encoding", encoding)
    run("produce", "orders", *options, given="Zürich\r\nđ\n".encode(encoding))
    assert fake.topics["orders"].logs[0].records() == [(None, "Zürich".encode()), (None, "đ".encode())]


def test_blank_lines_are_skipped_when_a_key_separator_is_set(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("users")
    assert run("produce", "users", "-k", ":", given="a:1\n\n  \nb:2\n\n").exit_code == 0
    assert run("produce", "users", "-k", "\t", given="\t\n").exit_code == 0
    assert fake.topics["users"].logs[0].records() == [(b"a", b"1"), (b"b", b"2"), (b"", b"")]


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["consistent", "consistent_random", "murmur2", "murmur2_random", "fnv1a", "fnv1a_random"]
)
def test_a_partitioner_puts_keys_where_librdkafka_does(fake, run, name):
    keys, expected = [b"key%d" % number for number in range(20)] + [b""] * (name != "consistent_random"), {}
    theirs = confluent_kafka.Producer({"test.mock.num.brokers": 1, "partitioner": name})
    topic = fake.add_topic("t", len(theirs.list_topics("t", 30).topics["t"].partitions))
    for key in keys:
        theirs.produce("t", key=key, on_delivery=lambda _, sent: expected.update({sent.key() or b"": sent.partition()}))
    theirs.flush(30)
    run("cat", "-P", "-t", "t", "-K", ":", "-X", f"partitioner={name}", given=b":v\n".join([*keys, b""]))
    assert {key: number for number, log in enumerate(topic.logs) for key, _ in log.records()} == expected


@pytest.mark.parametrize("partitioner", [None, "murmur2_random"])
def test_cat_hashes_keys_like_kcat_unless_the_user_chooses(fake, run, partitioner):
    logs, keys = fake.add_topic("t", 3).logs, [b"%d" % number for number in range(20)]
    options = ("-X", f"partitioner={partitioner}") if partitioner else ()
    run("cat", "-P", "-t", "t", "-K:", *options, given=b"".join(key + b":v\n" for key in keys))
    expected = {key: partition_for_key(key, 3) if partitioner else zlib.crc32(key) % 3 for key in keys}
    assert {key: number for number in range(3) for key, _ in logs[number].records()} == expected
