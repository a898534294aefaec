"""Access to one segment from a background task, which pauses while the log may be truncated, compacted or deleted."""

from broker.log.damage import StoredLog
from broker.log.log_dir import LogDir
from broker.log.segment import Segment
from broker.log.splice import Splice
from broker.replication.flusher import Flusher
from cluster.ids import TopicPartition
from cluster.seams import Clock

#: The pause between two steps of background work, each of which takes at most about as long.
PAUSE_MS = 1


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
        try:
            for step in splice.steps():
                if step is None:
                    await clock.sleep_ms(PAUSE_MS)
                else:
                    await flusher.sync(step.files, step.paths, step.directories)
                if self.current() is None:
                    return False
            if log is not None:
                return log.replace_segment_file(self.segment, splice.install)
            splice.install()
            return True
        finally:
            self.segment.is_being_replaced = False
            splice.abandon()
