"""Tests for `blumfeld consume`."""

import json

import pytest

from cli.records import deleted_topics
from cluster.errors import ErrorCode
from cluster.wire.messages.fetch import FETCH, FetchRequest, FetchResponse
from cluster.wire.messages.list_offsets import LIST_OFFSETS
from tests.unit.cli.cluster_states import put
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeBroker, FakeCluster, FakeTopic, answer_list_offsets

FROM_BEGINNING = ("--from", "beginning", "-e")


def add_topic_with_records(fake: FakeCluster) -> FakeTopic:
    """Create a topic with five records in one partition and one in the other. Timestamps are 1000 + offset."""
    topic = fake.add_topic("orders", 2)
    for number in range(5):
        put(topic, 0, f"k{number}", f"v{number}")
    put(topic, 1, "other", "w0")
    return topic


def test_all_records_are_printed_one_value_per_line(fake: FakeCluster, run: Run) -> None:
    add_topic_with_records(fake)
    result = run("consume", "orders", *FROM_BEGINNING)
    assert (result.exit_code, result.stderr) == (0, "")
    assert sorted(result.stdout.splitlines()) == ["v0", "v1", "v2", "v3", "v4", "w0"]


def test_an_empty_topic_ends_at_once(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    result = run("consume", "orders", "-e")
    assert (result.exit_code, result.stdout) == (0, "")


@pytest.mark.parametrize(
    ("where", "expected"),
    [
        ("3", ["v3", "v4"]),
        ("-2", ["v3", "v4"]),
        ("-100", ["v0", "v1", "v2", "v3", "v4"]),
        ("@1002", ["v2", "v3", "v4"]),
        ("@99999", []),
        ("1970-01-01T00:00:01.004+00:00", ["v4"]),
        ("end", []),
    ],
)
def test_reading_starts_at_the_from_position(fake: FakeCluster, run: Run, where: str, expected: list[str]) -> None:
    add_topic_with_records(fake)
    assert run("consume", "orders", "-p", "0", "--from", where, "-e").stdout.splitlines() == expected


def test_the_count_option_limits_the_number_of_records(fake: FakeCluster, run: Run) -> None:
    add_topic_with_records(fake)
    result = run("consume", "orders", "-p", "0", "--from", "beginning", "-n", "3")
    assert result.stdout.splitlines() == ["v0", "v1", "v2"]


def test_records_are_printed_with_the_format_string(fake: FakeCluster, run: Run) -> None:
    topic = fake.add_topic("orders", 1)
    put(topic, 0, "k", None, (("a", b"1"), ("b", None)))
    template = r"%t/%p@%o %T %k(%K)=%s(%S) %h 100%%\t\\\n"
    assert run("consume", "orders", *FROM_BEGINNING, "-f", template).stdout == (
        "orders/0@0 1000 k(1)=(-1) a=1,b=NULL 100%\t\\\n"
    )


def test_records_are_printed_as_json(fake: FakeCluster, run: Run) -> None:
    topic = fake.add_topic("orders", 1)
    put(topic, 0, "ключ", None, (("a", b"\xff"),))
    assert json.loads(run("consume", "orders", *FROM_BEGINNING, "--json").stdout) == {
        "topic": "orders",
        "partition": 0,
        "offset": 0,
        "timestamp": 1000,
        "key": "ключ",
        "value": None,
        "headers": [{"name": "a", "value_base64": "/w=="}],
    }


@pytest.mark.parametrize(
    ("arguments", "code", "expected_text"),
    [
        (["absent"], 3, "UNKNOWN_TOPIC_OR_PARTITION absent: there is no such topic or partition -> list the topics"),
        (["orders", "-p", "7"], 3, "UNKNOWN_TOPIC_OR_PARTITION orders/7: the topic has 2 partitions, numbered from 0"),
        (
            ["orders", "-p", "0", "--from", "99"],
            3,
            "OFFSET_OUT_OF_RANGE orders/0: there is no offset 99: the partition holds offsets 0 to 4 -> choose another",
        ),
    ],
)
def test_a_missing_topic_partition_or_offset_is_an_error_and_creates_nothing(
    fake: FakeCluster, run: Run, arguments: list[str], code: int, expected_text: str
) -> None:
    add_topic_with_records(fake)
    fake.auto_create = True
    result = run("consume", *arguments, "-e")
    assert (result.exit_code, result.stdout) == (code, "")
    assert result.stderr.startswith(expected_text)
    assert list(fake.topics) == ["orders"]


@pytest.mark.parametrize("arguments", [["--from", "tomorrow"], ["-f", "%q"], ["--json", "-f", "%s"], ["-n", "0"]])
def test_mistakes_in_the_command_line_exit_with_2(run: Run, arguments: list[str]) -> None:
    assert run("consume", "orders", *arguments).exit_code == 2


@pytest.mark.long
def test_deleting_the_topic_ends_the_command(fake: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(deleted_topics, "DELETED_AFTER_MS", 50)
    fake.add_topic("orders")

    def vanish(broker: FakeBroker, request: FetchRequest) -> FetchResponse:
        fake.topics.pop("orders", None)
        return FetchResponse(error_code=ErrorCode.UNKNOWN_TOPIC_ID)

    fake.script(FETCH, vanish)
    result = run("consume", "orders", "--from", "beginning")
    assert result.exit_code == 3
    assert "orders was deleted while in use" in result.stderr


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "exit_code", "printed"),
    [
        ("--from beginning", 0, 5),
        ("--from beginning -e", 1, 0),
        ("--from beginning --until 3", 1, 0),
        ("--from -2", 1, 0),
        ("", 1, 0),
    ],
)
def test_a_log_whose_end_offset_is_unknown_is_read_only_from_the_beginning(fake, run, options, exit_code, printed):
    def withhold_the_end(broker, request):
        response = answer_list_offsets(broker, request)
        if request.topics[0].partitions[0].timestamp == -1:
            response.topics[0].partitions[0].error_code = ErrorCode.OFFSET_NOT_AVAILABLE
        return response

    add_topic_with_records(fake)
    fake.script(LIST_OFFSETS, *[withhold_the_end] * 10_000)
    result = run("consume", "orders", "-p", "0", "-n", "5", "--timeout", "1s", "--within", "30s", *options.split())
    assert (result.exit_code, len(result.stdout.splitlines())) == (exit_code, printed)
    assert "orders/0: the end offset is unknown" in result.stderr
