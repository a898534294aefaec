"""Looks for the missing objects of one partition before a reader needs them, and replaces lost copies of its lists."""

import logging
from typing import Final

from broker.maintenance.step_runner import LogChanged
from broker.tiering import policy
from broker.tiering.cache import ObjectCache
from broker.tiering.led_log import LedLog
from cluster.bucket import names
from cluster.bucket.inventory import incomplete_segments
from cluster.bucket.manifest import Page, RemoteManifest, RemoteSegment
from cluster.bucket.pages import walk
from cluster.seams import Clock, StoreError

log = logging.getLogger(__name__)

#: A new leader scans a manifest without pages within this time. A longer history waits for its time of the day.
FIRST_MS: Final = 600_000
#: How often the first incomplete segment is looked at again. Its return starts another scan.
RECHECK_MS: Final = 30_000
RETRY_MS: Final = 4000


class Scan:
    def __init__(self, led: LedLog, cache: ObjectCache, clock: Clock, interval_ms: int) -> None:
        self._led = led
        self._bucket = led.bucket
        self._cache = cache
        self._clock = clock
        self._interval_ms = interval_ms
        self._due_ms = self._next_slot(interval_ms)
        self._first_ms = self._next_slot(FIRST_MS)
        self._recheck_ms = self._retry_ms = 0
        self._refusals = led.marks.refusals
        self._incomplete: list[RemoteSegment] = []
        self._lost_pages: list[Page] = []
        self._sequence = 0
        #: The ends of the segments that were uploaded since the last scan began.
        self._replaced: set[int] = set()
        #: The number of completed scans, and why the last attempt has failed.
        self.count = 0
        self.problem = ""

    def _next_slot(self, interval_ms: int) -> int:
        return self._clock.now_ms() + policy.until_slot(self._led.directory, interval_ms, self._clock.wall_ms())

    def make_due(self) -> None:
        self._due_ms = self._clock.now_ms()

    def on_replaced(self, segment: RemoteSegment) -> None:
        self._replaced.add(segment.next_offset)

    @property
    def _is_outdated(self) -> bool:
        return self._sequence < self._led.rebuilt_sequence <= self._led.committed.sequence

    def incomplete(self) -> list[RemoteSegment]:
        """Return the segments that lacked an object in the last scan, unless they are deleted or replaced."""
        start_offset = self._led.partition.tiers.start_offset
        found = self._incomplete if self._led.committed.name and not self._is_outdated else ()
        return [each for each in found if each.next_offset > start_offset and each.next_offset not in self._replaced]

    def lost_pages(self) -> list[Page]:
        found = self._lost_pages if self._led.committed.name and not self._is_outdated else ()
        return [each for each in found if each.next_offset > self._led.partition.tiers.start_offset]

    def is_due(self) -> bool:
        now_ms = self._clock.now_ms()
        needs_recheck = bool(self._incomplete) and now_ms >= self._recheck_ms
        return now_ms >= self._retry_ms and self._led.is_loaded and (needs_recheck or self._needs_scan())

    def _needs_scan(self) -> bool:
        led, now_ms = self._led, self._clock.now_ms()
        return (
            now_ms >= self._due_ms
            or (now_ms >= self._first_ms and not self.count and not led.committed.manifest.has_pages)
            # Uploads may have gone to another store shortly before that was refused.
            or self._refusals != led.marks.refusals
            or self._is_outdated
            or self._cache.is_damaged(led.committed.name)
            or (led.partition.key in self._cache.with_lost_page and not self.lost_pages())
        )

    async def run_round(self) -> bool:
        try:
            self._led.check()
            first = self.incomplete()[:1]
            if self._needs_scan() or (first and not await incomplete_segments(self._bucket, first)):
                await self._scan()
            self.problem, self._recheck_ms = "", self._clock.now_ms() + RECHECK_MS
        except LogChanged:
            pass
        except StoreError as error:
            self.problem, self._retry_ms = str(error), self._clock.now_ms() + RETRY_MS
        return False

    async def _scan(self) -> None:
        led = self._led
        refusals = led.marks.refusals
        await led.repair_manifest()
        self._incomplete, self._replaced = self.incomplete(), set()
        sequence, _, manifest = led.committed
        segments, page_objects, lost = list[RemoteSegment](), set[str](), list[Page]()
        async for each in walk(self._bucket, manifest.entries, manifest.start_offset, lost):
            led.check()
            if isinstance(each, RemoteSegment):
                segments.append(each)
            elif each.place.name.startswith(led.directory):
                page_objects.add(each.place.name)
        # A rebuild would not find the segments of other clusters in any listing.
        if not lost and (foreign := [each for each in segments if not each.directory.startswith(led.directory)]):
            await led.repair(led.directory + names.RESTORED, RemoteManifest(entries=tuple(foreign)))
        if page_objects:
            await self._repair_pages(page_objects)
        self._incomplete = await incomplete_segments(self._bucket, segments)
        self._lost_pages, self._sequence, self._refusals = lost, sequence, refusals
        self._cache.with_lost_page.discard(led.partition.key)
        self._due_ms = self._next_slot(self._interval_ms)
        self.count += 1

    async def _repair_pages(self, page_objects: set[str]) -> None:
        """Replace a duplicate that is missing or cut short. One with other bytes stays, as it may be the intact one."""
        bucket, sizes = self._bucket, dict[str, int]()
        async for listed in bucket.walk(self._led.directory + names.PAGES):
            sizes |= listed
        for name in sorted(page_objects):
            (size, short), (full_size, full) = sorted((sizes.get(each, 0), each) for each in names.page_copies(name))
            if size < full_size:
                content = await bucket.get(full)
                if not size or content.startswith(await bucket.get(short)):
                    await bucket.put(short, content)
                    log.warning("the object %s is missing or truncated, and is written again", short)
