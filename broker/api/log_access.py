"""Reads a partition's log for a client, and turns disk failures into error codes.

A failed read is not retried: either the log directory or the one damaged partition goes offline.
"""

from collections.abc import Callable
from typing import Protocol, TypeVar

from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Unreadable

ResultT = TypeVar("ResultT")


class StorageErrors(Protocol):
    """Handles the failure of this broker's disk."""

    def on_storage_error(self, error: OSError) -> None: ...


def read_or_fail(storage: StorageErrors, partition: Partition, action: Callable[[], ResultT]) -> ResultT:
    """Return the result of `action`, which reads the log of `partition`.

    Raises the KafkaErrors of `action`, and KAFKA_STORAGE_ERROR.
    """
    try:
        return action()
    except Unreadable as error:
        # Take the partition offline rather than serve damaged records.
        partition.go_offline(f"its log is damaged: {error}")
        storage.on_storage_error(error)
        raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from None
    except OSError as error:
        storage.on_storage_error(error)
        raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log directory failed: {error}") from None
