"""Tells from the exception of a handler or a deserializer whether the record is bad or a dependency is down. No I/O."""

from collections.abc import Sequence
from enum import Enum, auto
from typing import Final

from client.consumer.decoder import DeserializationError
from client.consumer.record_reader import ConsumerRecord
from client.errors import BadRecord, RetryLater

_CAUSES_MAX: Final = 20


class Failure(Enum):
    #: No retry can help.
    BAD_RECORD = auto()
    #: The record is not to give up.
    OUTAGE = auto()
    #: It may be either.
    UNEXPLAINED = auto()


def failure_of(error: BaseException, records: Sequence[ConsumerRecord]) -> Failure:
    """`records` are those that the handler was called for, not deserialized."""
    if isinstance(error, BaseExceptionGroup):
        # A handler's `asyncio.TaskGroup` wraps what its tasks raise.
        failures = {failure_of(each, records) for each in error.exceptions}
        if Failure.OUTAGE in failures:
            return Failure.OUTAGE
        return failures.pop() if len(failures) == 1 else Failure.UNEXPLAINED
    if isinstance(error, RetryLater):
        return Failure.OUTAGE
    if isinstance(error, DeserializationError) and any(error.record is record for record in records):
        return Failure.UNEXPLAINED if _is_caused_by_io(error) else Failure.BAD_RECORD
    return Failure.BAD_RECORD if isinstance(error, BadRecord) else Failure.UNEXPLAINED


def _is_caused_by_io(error: BaseException) -> bool:
    """The HTTP client in a program's own deserializer wraps a failed connection in an exception that we do not know."""
    for _ in range(_CAUSES_MAX):
        if (cause := error.__cause__ or error.__context__) is None:
            return False
        if isinstance(error := cause, OSError):
            return True
    return False
