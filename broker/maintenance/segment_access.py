"""Access to one segment from a background task, which pauses while the log may be truncated, compacted or deleted."""

from collections.abc import Callable

from broker.log.damage import Checked, StoredLog, check_batches
from broker.log.log_dir import LogDir
from broker.log.removal import record_replacement
from broker.log.segment import Segment
from broker.log.splice import Splice
from broker.maintenance.pacing import Pacer
from broker.replication.flusher import Flusher
from cluster.ids import TopicPartition
from cluster.seams import Clock


class SegmentAccess:
    """`segment` of the log `name`, for as long as the positions of its batches stay the same."""

    def __init__(self, logs: LogDir, name: TopicPartition, segment: Segment) -> None:
        self.name = name
        self.segment = segment
        self._logs = logs
        stored = logs.stored(name)
        self._version = None if stored is None else (stored.generation, segment.file_version)

    def current(self) -> StoredLog | None:
        """Return the log as it is now, or None if the segment has been changed or removed. Call after every pause."""
        stored, segment = self._logs.stored(self.name), self.segment
        if stored is None or stored.segments.floor(segment.base_offset) is not segment:
            return None
        return stored if (stored.generation, segment.file_version) == self._version else None

    def check(self, position: int, offset: int) -> Checked | None:
        """See `check_batches`. Return None if the segment has been changed or removed."""
        stored = self.current()
        return None if stored is None else check_batches(stored, self.segment, position, offset)

    async def splice(self, start: int, end: int, replacement: bytes, flusher: Flusher, clock: Clock) -> bool:
        """Replace the bytes from `start` to `end`. Raises OSError.

        Return False if the log changed meanwhile, or if another task is replacing the segment's file.
        """
        if self.segment.is_being_replaced:
            return False
        log = self._logs.logs.get(self.name)
        if log is not None and self.segment.active:
            log.roll()
        splice = Splice(self._logs.files, self.segment, start, end, replacement)
        self.segment.is_being_replaced = True
        pacer = Pacer(clock)
        try:
            for step in splice.steps():
                if step is None:
                    await pacer.step()
                else:
                    await flusher.sync(step)
                if self.current() is None:
                    return False
            marker = record_replacement(self._logs.files, str(self.name), self.segment.base_offset)
            if log is not None:
                log.add_removed_file(marker)
            return self.replace_file(splice.install)
        finally:
            self.segment.is_being_replaced = False
            splice.abandon()

    def replace_file(self, install: Callable[[], None]) -> bool:
        """See `PartitionLog.replace_segment_file`. This also works for a log that is not loaded."""
        log, stored = self._logs.logs.get(self.name), self._logs.stored(self.name)
        if log is not None:
            return log.replace_segment_file(self.segment, install)
        if stored is not None:
            stored.segments.is_listed = False
        install()
        return True
