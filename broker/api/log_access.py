"""Reads a partition's log for a client, and turns disk failures into error codes.

Clients retry a read that hit damage, and succeed once the damage is repaired.
"""

from collections.abc import Callable
from typing import Protocol, TypeVar

from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Unreadable

ResultT = TypeVar("ResultT")


class StorageErrors(Protocol):
    """Handles the failure of this broker's disk."""

    def on_storage_error(self, error: OSError) -> None: ...


def read_or_fail(storage: StorageErrors, action: Callable[[], ResultT]) -> ResultT:
    """Return the result of `action`, which reads a log.

    Raises the KafkaErrors of `action`, and KAFKA_STORAGE_ERROR.
    """
    try:
        return action()
    except Unreadable as error:
        storage.on_storage_error(error)
        raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from None
    except OSError as error:
        storage.on_storage_error(error)
        raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log directory failed: {error}") from None
