"""Tests for client error messages, backoff and deadlines."""

import pickle

import pytest

import blumfeld
from client.errors import disconnected, failure, timed_out
from client.network.retry import TRANSIENT, TRANSIENT_OR_UNKNOWN_TOPIC, Backoff, Deadline
from client.schemas.registry import SchemaRegistryError
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.primitives import DecodeError
from tests.fakes.clocks import ManualClock
from tests.fakes.rng import HalfRng


def test_an_error_has_a_code_a_subject_a_reason_and_a_hint() -> None:
    assert str(failure(3, "orders/7")) == (
        "UNKNOWN_TOPIC_OR_PARTITION orders/7: there is no such topic or partition"
        " -> check the topic name and partition number, or create the topic first"
    )
    assert str(timed_out("broker h:1", "no answer")) == (
        "REQUEST_TIMED_OUT broker h:1: no answer -> allow more time, or check the broker's health"
    )
    assert str(disconnected("broker h:1", "gone")).startswith("NETWORK_EXCEPTION broker h:1: gone -> check that")


def test_the_broker_message_replaces_the_default_message() -> None:
    assert failure(40, "orders", "Unknown topic config name: foo.").message == "Unknown topic config name: foo"
    assert failure(40, "orders", "  ").message == "a configuration key or its value is not valid"
    # Kafka's generic text for this code adds no information, so the default message is kept.
    assert failure(3, "orders", "This server does not host this topic-partition.").message.startswith("there is no")


def test_an_unknown_error_code_keeps_its_number() -> None:
    assert str(failure(4711, "orders")).startswith("UNKNOWN_SERVER_ERROR orders: ")
    assert "(error code 4711)" in str(failure(4711))


def test_a_code_without_a_message_is_shown_by_name() -> None:
    assert str(failure(ErrorCode.STALE_BROKER_EPOCH)) == "STALE_BROKER_EPOCH"


@pytest.mark.parametrize("code", sorted(TRANSIENT_OR_UNKNOWN_TOPIC | TRANSIENT))
def test_every_retried_code_is_retriable_in_kafka(code: ErrorCode) -> None:
    assert code.retriable or code is ErrorCode.BROKER_NOT_AVAILABLE


def test_backoff_doubles_up_to_its_limit_and_resets_after_a_success() -> None:
    """KIP-580."""
    backoff = Backoff(100, 500, HalfRng())
    assert [round(backoff.next_ms()) for _ in range(5)] == [100, 200, 400, 500, 500]
    backoff.reset()
    assert round(backoff.next_ms()) == 100


def test_a_deadline_covers_all_attempts() -> None:
    clock = ManualClock(time_ms=0, wall_offset_ms=0)
    deadline = Deadline(clock, 1000)
    clock.time_ms = 400
    assert (deadline.remaining_ms(), deadline.cap(500), deadline.cap(900)) == (600, 500, 600)
    clock.time_ms = 2000
    assert (deadline.remaining_ms(), deadline.cap(500)) == (0, 1)


def test_every_public_error_survives_pickling() -> None:
    exported = [getattr(blumfeld, name) for name in blumfeld.__all__]
    errors = [
        failure(3, "orders/7"),
        DecodeError("Fetch", "topics", 3, "too short"),
        SchemaRegistryError("no", 404, 40401),
    ]
    for kind in exported:
        if isinstance(kind, type) and issubclass(kind, Exception):
            arguments = (ErrorCode.INVALID_RECORD, "text") if issubclass(kind, KafkaError) else ("text",)
            errors.append(kind(*arguments))
    for error in errors:
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), str(copy), copy.args, vars(copy)) == (type(error), str(error), error.args, vars(error))
