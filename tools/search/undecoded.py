"""Decides when an export or a count must fail because it could not decode a record. No I/O."""

from typing import Final

from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import RegistryUnavailable
from client.wording import without_advice

_LONG_BYTES: Final = 8


class NotDecoded(Exception):
    """A result would have stored bytes in place of a record's content."""


class Problem(str):
    """Why a key or a value is not decoded."""

    __slots__ = ("is_failure",)
    #: False if the data may well have no schema, so that its stored bytes are its content.
    is_failure: bool


def problem_of(error: ValueError, data: bytes, decoding: str) -> Problem:
    problem = Problem(error)
    # A long begins like a schema id. A registry that responds tells the two apart.
    may_be_long = decoding == "auto" and len(data) == _LONG_BYTES
    problem.is_failure = isinstance(error, RegistryUnavailable) or not may_be_long
    return problem


def describe_failure(record: ConsumerRecord, field: str, problem: Problem) -> str:
    place = f"{record.topic}/{record.partition} at offset {record.offset}"
    return f"the {field} of {place} cannot be decoded: {without_advice(problem)}"
