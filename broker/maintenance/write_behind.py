"""Writes appended batches to the device steadily, and tells `Backpressure` how far the device is behind.

Left alone, the kernel collects gigabytes, writes them in bursts that delay every sync on the disk, and finally stops
the writing thread. Here one small piece is on its way at a time.

On ext4 an append waits while blocks are allocated for its file, or while its page is being written. So sealed segments
come first, and the end of a busy active segment is left alone. A burst may stay in memory. Under steady load the
backlog is kept small, because the sync after a roll and the kernel's periodic write-back each write all of a file's
backlog at once.
"""

from collections.abc import Callable
from typing import Final

from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.quotas.backpressure import Backpressure
from broker.replication.flusher import WRITE_BACK_BYTES, Flusher
from cluster.seams import Clock
from cluster.tasks.wakeup import Wakeup

INTERVAL_MS: Final = 100
#: Nothing of a burst is written while the backlog is below this part of its limit.
_START: Final = 0.25
#: A load is steady once it has lasted this long without a break of `_BREAK_MS`.
STEADY_MS: Final = 5000
_BREAK_MS: Final = 1000
#: The backlog under steady load. With many logs it is larger, so that the pieces do not become small.
STEADY_BYTES: Final = 4 * WRITE_BACK_BYTES
_STEADY_BYTES_PER_LOG: Final = WRITE_BACK_BYTES // 8


class WriteBehind:
    def __init__(
        self,
        *,
        logs: LogDir,
        flusher: Flusher,
        backpressure: Backpressure,
        clock: Clock,
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._logs = logs
        self._flusher = flusher
        self._backpressure = backpressure
        self._clock = clock
        self._on_storage_error = on_storage_error
        #: The value of `FileCache.appended_bytes` at which the backlog would be 0.
        self._written_bytes = 0
        self._unwritten_log_count = 0
        self._is_steady = False
        self._due = Wakeup()
        self._backlog_changed = Wakeup()

    @property
    def _backlog_bytes(self) -> int:
        """An upper bound, as other syncs and removals are only noticed by `_unwritten`."""
        return self._logs.files.appended_bytes - self._written_bytes

    @property
    def _is_due(self) -> bool:
        allowed = _START * self._backpressure.limit_bytes
        if self._is_steady:
            allowed = min(allowed, max(STEADY_BYTES, self._unwritten_log_count * _STEADY_BYTES_PER_LOG))
        return self._backlog_bytes > allowed

    async def run(self) -> None:
        while True:
            await self._due.wait()
            try:
                while self._is_due and await self._write_round():
                    pass
            except OSError as error:
                self._on_storage_error(error)
            self._backlog_changed.set()

    async def measure(self) -> None:
        """Report the backlog regularly, while it matters. This is a task of its own, as `run` may wait long."""
        appended_bytes = self._logs.files.appended_bytes
        appended_ms = busy_since_ms = self._clock.now_ms()
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            self._backpressure.on_backlog(self._backlog_bytes)
            now_ms = self._clock.now_ms()
            if self._logs.files.appended_bytes != appended_bytes:
                appended_bytes, appended_ms = self._logs.files.appended_bytes, now_ms
            elif now_ms - appended_ms >= _BREAK_MS:
                busy_since_ms = now_ms
            self._is_steady = now_ms - busy_since_ms >= STEADY_MS
            if self._is_due:
                self._due.set()
            elif now_ms - appended_ms >= _BREAK_MS and not self._backpressure.ms_per_byte:
                await self._wait_for_change()
                busy_since_ms = self._clock.now_ms()

    async def _wait_for_change(self) -> None:
        self._logs.files.on_append = self._backlog_changed.set
        try:
            await self._backlog_changed.wait()
        finally:
            self._logs.files.on_append = None

    def _unwritten(self) -> list[PartitionLog]:
        """Return the logs with a backlog, the largest first."""
        sizes = [(log.unsynced.unwritten_bytes, log) for log in self._logs.logs.values() if log.unflushed_records]
        self._written_bytes = self._logs.files.appended_bytes - sum(size for size, _ in sizes)
        self._unwritten_log_count = sum(size > 0 for size, _ in sizes)
        return [log for size, log in sorted(sizes, key=lambda entry: -entry[0]) if size]

    async def _write_round(self) -> bool:
        """Write what the logs have now, for as long as that is due. Return whether anything was written."""
        logs = self._unwritten()
        written_before = self._written_bytes
        for log in logs:
            await self._write(log, log.unsynced.unwritten_sealed_bytes)
        if self._written_bytes == written_before:
            for log in logs:
                size = log.unsynced.unwritten_bytes
                if size > WRITE_BACK_BYTES:
                    # Write whole pieces only. The rest may have grown to a whole piece by the next round.
                    size -= size % WRITE_BACK_BYTES
                await self._write(log, size)
        return self._written_bytes != written_before

    async def _write(self, log: PartitionLog, remaining: int) -> None:
        """Write the oldest `remaining` bytes of a log's backlog, for as long as that is due."""
        while remaining > 0 and self._is_due:
            started_ms = self._clock.now_ms()
            size = await self._flusher.write_back(log)
            if size == WRITE_BACK_BYTES:
                self._backpressure.on_written(size, self._clock.now_ms() - started_ms)
            self._written_bytes += size
            remaining = remaining - size if size else 0
