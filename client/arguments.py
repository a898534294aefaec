"""Checks of the arguments that programs pass to the clients. Each raises a TypeError or ValueError that names one."""

from collections.abc import Iterable, Mapping
from numbers import Real
from operator import index
from typing import Any, Final, TypeVar

from cluster.ids import TopicPartition

INT64_MAX: Final = 2**63 - 1
_INT32_MAX: Final = 2**31 - 1
#: The longest string that every version of a request can carry. Brokers check the rules for names.
_NAME_BYTES_MAX: Final = 2**15 - 1

T = TypeVar("T")


def wrong_type(argument: str, expected: str, value: object) -> TypeError:
    return TypeError(f"{argument} must be {expected}, not {type(value).__name__}")


def check_integer(argument: str, value: Any, lowest: int, highest: int = INT64_MAX) -> int:
    """Return `value` as an int. Both bounds are inclusive."""
    try:
        number = index(value)
    except TypeError:
        raise wrong_type(argument, "an int", value) from None
    if not lowest <= number <= highest:
        raise ValueError(f"{argument} must be from {lowest} to {highest}, not {number}")
    return number


def check_timeout(timeout_ms: object) -> None:
    if timeout_ms is not None and not isinstance(timeout_ms, int | Real):
        raise wrong_type("timeout_ms", "a number of milliseconds", timeout_ms)


def check_text(argument: str, value: object) -> bytes:
    """Return a str in UTF-8."""
    if not isinstance(value, str):
        raise wrong_type(argument, "a str", value)
    try:
        return value.encode()
    except UnicodeEncodeError as error:
        raise ValueError(f"{argument} cannot be encoded in UTF-8: {error.reason}") from None


def check_name(argument: str, name: object) -> None:
    """Check that a request can carry a name. One that it cannot would fail the requests for all other names too."""
    if len(check_text(argument, name)) > _NAME_BYTES_MAX:
        raise ValueError(f"{argument} is longer than {_NAME_BYTES_MAX} bytes")


def check_topics(argument: str, topics: object) -> list[str]:
    """Return the names, given one name or several."""
    if isinstance(topics, bytes) or not isinstance(topics, Iterable):
        raise wrong_type(argument, "a topic name or a list of names", topics)
    names = [topics] if isinstance(topics, str) else list(topics)
    for name in names:
        check_name(f"each of {argument}", name)
    return names


def check_partition(argument: str, partition: object) -> TopicPartition:
    """Return a TopicPartition, given any pair of a name and a number."""
    if not isinstance(partition, tuple) or len(partition) != len(TopicPartition._fields):
        raise wrong_type(argument, "a TopicPartition", partition)
    topic, number = partition
    check_name(f"the topic of {argument}", topic)
    return TopicPartition(topic, check_integer(f"the number of {argument}", number, -1, _INT32_MAX))


def check_partitions(argument: str, partitions: object) -> list[TopicPartition]:
    if isinstance(partitions, str | TopicPartition) or not isinstance(partitions, Iterable):
        raise wrong_type(argument, "a list of TopicPartition", partitions)
    return [check_partition(f"each of {argument}", each) for each in partitions]


def check_by_partition(argument: str, values: Mapping[TopicPartition, T]) -> dict[TopicPartition, T]:
    if not isinstance(values, Mapping):
        raise wrong_type(argument, "a dict with TopicPartition keys", values)
    return {check_partition(f"each key of {argument}", partition): value for partition, value in values.items()}


def check_callback(argument: str, callback: object) -> None:
    if callback is not None and not callable(callback):
        raise wrong_type(argument, "a function", callback)
