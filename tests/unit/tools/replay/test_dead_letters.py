"""The headers of dead letters are read whatever they hold, and a plan stays small."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition
from tools.files.documents import JsonSplitter
from tools.files.input_records import exported_record
from tools.replay import plan
from tools.replay.dead_letters import DeadLetter, dead_letter_of


def record(prefix="", **headers):
    pairs = [(prefix + name, value) for name, value in headers.items()]
    return ConsumerRecord("dlq", 0, 0, 0, None, None, b"v", (*pairs, ("trace", b"1")), 0)


PLACE = {"topic": b"jobs", "partition": b"2", "offset": b"7"}
SPRING = {
    "original-topic": b"jobs",
    "original-partition": (2).to_bytes(4),
    "original-offset": (7).to_bytes(8),
    "exception-fqcn": b"ListenerExecutionFailedException",
}


@pytest.mark.parametrize(
    "letter",
    [
        record("__dlq.errors.", **PLACE, message=b"rejected", exception=b"Late: order 19"),
        record("kafka_dlt-", **SPRING, **{"exception-cause-fqcn": b"Late", "exception-message": b"order 19\n\tat"}),
        record("__connect.errors.", **PLACE, **{"exception.class.name": b"Late", "exception.message": b"order 19"}),
        record("__streams.errors.", **PLACE, exception=b"Late", message=b"order 19", stacktrace=b"..."),
    ],
)
def test_each_convention_names_the_origin_and_the_error(letter):
    found = dead_letter_of(letter)
    assert (found.origin, found.offset, found.error_pattern) == (("jobs", 2), 7, "Late: order #")
    assert found.own_headers(letter) == (("trace", b"1"),)


def test_the_dead_letters_of_the_real_spring_name_their_causes_and_lose_all_its_headers():
    """The file is an export, with shortened stack traces. The listener of `bills` had @RetryableTopic, and that of
    `orders` a DeadLetterPublishingRecoverer.
    """
    text, found = (Path(__file__).parent / "spring-kafka-3.3.10.jsonl").read_text(), []
    for document in JsonSplitter().feed(text, is_last=True):
        stored = record()._replace(headers=exported_record(document, keeps_partition=False, encoded=()).headers)
        letter = dead_letter_of(stored)
        assert letter.own_headers(stored) == (("trace", b"7"),)
        found.append((letter.origin, letter.offset, letter.error_pattern))
    causes = ("the payment service did not answer: Timeout", "card # is blocked")
    assert found == [
        ((topic, 0), offset, f"java.lang.IllegalStateException: {cause}")
        for topic in ("bills", "orders")
        for offset, cause in enumerate(causes)
    ]


def test_the_whole_error_is_searched():
    letter = dead_letter_of(record("__streams.errors.", **PLACE, message=b"x" * 5000 + b"\nafter 7 ms"))
    assert [letter.has_error(part) for part in ("after 7 ms", "after # ms", "after 8 ms")] == [True, True, False]


@pytest.mark.parametrize(
    "data", [None, b"", b"-2", b"\xff" * 4, b"9" * 5000, "²".encode()], ids=lambda it: repr(it)[:9]
)
def test_a_malformed_number_names_no_partition(data):
    assert dead_letter_of(record("__dlq.errors.", topic=b"\xff", partition=data, message=data)).origin.partition == -1
    assert dead_letter_of(record("kafka_dlt-original-", topic=b"a", offset=data)).offset == -1


def test_a_plan_has_a_limited_number_of_groups_and_counts_every_record(monkeypatch):
    monkeypatch.setattr(plan, "GROUPS_MAX", 3)
    topics = {name: SimpleNamespace(is_internal=name == "__offsets") for name in ("jobs", "dlq", "__offsets")}
    made = plan.Plan("dlq", topics)
    for number in range(100):
        for destination in ("jobs", "dlq", "__offsets", f"forged-{number}"):
            made.add(record(), plan.Kind(destination, f"error {number}"), is_sent=number == 0)
    assert (len(made.groups), made.sendable, made.blocked) == (7, 99, 297)


@pytest.mark.parametrize(
    ("error", "pattern"),
    [
        ("HTTP 503 for order 17", "HTTP 503 for order #"),
        ("404 Client Error: /orders/404", "404 Client Error: /orders/#"),
        ("[Errno 111] Connection refused", "[Errno 111] Connection refused"),
        ("no answer after 1030ms, or 1.5s", "no answer after #ms, or #s"),
        ("error 2026-01-05: utf8 in s3", "error #-#-#: utf8 in s3"),
    ],
)
def test_a_pattern_keeps_the_codes_of_an_error_and_hides_its_other_numbers(error, pattern):
    assert DeadLetter(TopicPartition("jobs", 0), 0, error, None, ()).error_pattern == pattern
