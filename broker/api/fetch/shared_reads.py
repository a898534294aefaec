"""Lets consumers that follow the end of a log share one read and one check of its new records.

Small ranges are kept in memory for a moment, because consumers ask in different turns of the event loop. Large ranges
stay in their file, where damage could reach them, so their check holds only for the fetches that wake together.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final, TypeAlias

from broker.api.log_access import StorageErrors, read_or_fail
from broker.log.file_records import records_to_send
from broker.log.partition_log import PartitionLog
from broker.log.read.reader import RecordsToSend
from cluster.net.failures import report_failure
from cluster.seams import Clock

#: Records are kept for at most this long, and those of all logs up to this size.
KEPT_MS_MAX: Final = 100
KEPT_BYTES_MAX: Final = 1024 * 1024

#: A log, its layout version, the first offset and the limit. The batches of such a range never change.
_Range: TypeAlias = tuple[PartitionLog, int, int, int]


class SharedReads:
    def __init__(self, storage: StorageErrors, clock: Clock) -> None:
        self._storage = storage
        self._clock = clock
        #: `_forget` is scheduled while there are any.
        self._kept: dict[_Range, RecordsToSend] = {}
        self._kept_bytes = 0
        #: The reads of the fetches that have woken. `_read_woken` is scheduled while there are any.
        self._woken: list[Callable[[], None]] = []
        #: The large ranges that `_read_woken` has verified so far, and None outside it.
        self._verified: set[_Range] | None = None

    def read_soon(self, read: Callable[[], None]) -> None:
        """Call `read` in the next turn of the event loop, together with those of the other fetches that wake."""
        if not self._woken:
            asyncio.get_running_loop().call_soon(self._read_woken)
        self._woken.append(read)

    def _read_woken(self) -> None:
        woken, self._woken, self._verified = self._woken, [], set()
        for read in woken:
            try:
                read()
            except Exception as error:
                report_failure("a waiting fetch", error)
        self._verified = None

    def read(
        self, log: PartitionLog, offset: int, max_bytes: int, limit_offset: int, min_one_batch: bool
    ) -> RecordsToSend:
        """Like `records_to_send`. Raises KafkaError, and WouldBlock instead of waiting for the disk."""
        key, verified = (log, log.layout_version, offset, limit_offset), self._verified
        kept = self._kept.get(key)
        if kept is not None and len(kept.data) <= max_bytes and offset >= log.log_start_offset:
            return kept
        read = partial(
            records_to_send,
            log,
            offset,
            max_bytes,
            limit_offset,
            min_one_batch=min_one_batch,
            on_failure=self._storage.on_storage_error,
            verify=verified is None or key not in verified,
        )
        found = read_or_fail(self._storage, lambda: log.files.without_blocking(read))
        if found.next_offset == limit_offset and kept is None:
            if isinstance(found.data, bytes):
                self._keep(key, found)
            elif verified is not None:
                verified.add(key)
        return found

    def _keep(self, key: _Range, found: RecordsToSend) -> None:
        size = self._kept_bytes + len(found.data)
        if size <= KEPT_BYTES_MAX:
            if not self._kept:
                self._clock.call_later_ms(KEPT_MS_MAX, self._forget)
            self._kept[key], self._kept_bytes = found, size

    def _forget(self) -> None:
        self._kept.clear()
        self._kept_bytes = 0
