"""Records that are sent from a log file to a socket, and the two ways that can fail: truncation and a disk error."""

from collections.abc import Callable

from broker.log.partition_log import PartitionLog
from broker.log.read.reader import RecordsToSend
from cluster.seams import Buffer, FileRange


class RecordsTruncated(OSError):
    """The records were truncated while they were being sent."""


class FileRecords:
    """A `FileRange` of `log`. A disk error is passed to `on_failure`, possibly after some records were sent."""

    __slots__ = ("_file", "_generation", "_log", "_on_failure")

    def __init__(self, file: FileRange, log: PartitionLog, on_failure: Callable[[OSError], None]) -> None:
        self._file = file
        self._log = log
        self._generation = log.generation
        self._on_failure = on_failure

    def __len__(self) -> int:
        return len(self._file)

    def send(self, socket: int) -> int:
        self._check()
        try:
            return self._file.send(socket)
        except OSError:
            # The error may be the socket's. If it is the disk's, `read` will raise it again.
            return 0

    def read(self, length: int) -> bytes:
        self._check()
        try:
            data = self._file.read(length)
        except OSError as error:
            self._on_failure(error)
            raise
        if not data and length:
            raise RecordsTruncated(f"the log of {self._log.partition} is shorter than it was")
        return data

    def _check(self) -> None:
        if self._log.generation != self._generation:
            raise RecordsTruncated(
                f"the log of {self._log.partition} was truncated or closed while its records were being sent"
            )


def records_to_send(
    log: PartitionLog,
    offset: int,
    max_bytes: int,
    limit_offset: int,
    *,
    min_one_batch: bool,
    on_failure: Callable[[OSError], None],
    verify: bool = True,
) -> RecordsToSend:
    """Like `log.read_to_send`, but pass later disk errors to `on_failure`."""
    found = log.read_to_send(offset, max_bytes, limit_offset, min_one_batch=min_one_batch, verify=verify)
    if isinstance(found.data, Buffer):
        return found
    return RecordsToSend(FileRecords(found.data, log, on_failure), found.next_offset)
