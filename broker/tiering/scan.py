"""Looks for the missing objects of one partition before a reader needs them."""

from collections.abc import Sequence
from typing import Final

from crc32c import crc32c

from broker.tiering.marks import StoreMarks
from cluster.bucket.bucket import Bucket
from cluster.bucket.inventory import incomplete_segments
from cluster.bucket.manifest import RemoteSegment
from cluster.seams import Clock

#: The first scans of new leaders are spread over this time.
FIRST_MS: Final = 600_000
#: How often the first incomplete segment is looked at again. Its return starts another scan.
RECHECK_MS: Final = 30_000


class Scan:
    def __init__(self, directory: str, bucket: Bucket, marks: StoreMarks, clock: Clock, interval_ms: int) -> None:
        self._bucket = bucket
        self._marks = marks
        self._clock = clock
        self._interval_ms = interval_ms
        self._due_ms = clock.now_ms() + crc32c(directory.encode()) % min(FIRST_MS, interval_ms)
        self._recheck_ms = 0
        self._refusals = marks.refusals
        self._incomplete: set[str] = set()

    @property
    def is_due(self) -> bool:
        """Uploads may have gone to another store shortly before that was refused."""
        return self._clock.now_ms() >= self._due_ms or self._refusals != self._marks.refusals

    def make_due(self) -> None:
        self._due_ms = self._clock.now_ms()

    def incomplete(self, segments: Sequence[RemoteSegment], start_offset: int) -> list[RemoteSegment]:
        """Return those of the segments that lacked an object in the last scan, unless they are deleted."""
        found = self._incomplete
        return (
            [each for each in segments if each.directory in found and each.next_offset > start_offset] if found else []
        )

    async def run(self, segments: Sequence[RemoteSegment]) -> None:
        """Raises StoreError."""
        refusals = self._marks.refusals
        found = await incomplete_segments(self._bucket, segments)
        now_ms = self._clock.now_ms()
        self._incomplete, self._refusals = {each.directory for each in found}, refusals
        self._due_ms, self._recheck_ms = now_ms + self._interval_ms, now_ms + RECHECK_MS

    async def recheck(self, segment: RemoteSegment) -> None:
        """Raises StoreError."""
        if self._clock.now_ms() >= self._recheck_ms:
            self._recheck_ms = self._clock.now_ms() + RECHECK_MS
            if not await incomplete_segments(self._bucket, [segment]):
                self.make_due()
