"""Deletes the objects of one partition that were garbage file.delete.delay.ms ago.

After a commit, the earlier manifest tells which segments have expired. Only a sweep finds the rest, such as failed
uploads. A sweep lists all objects, so it is rare once the manifest has pages.
"""

from contextlib import suppress
from typing import Final

from broker.log.deletion.objects import BelowStart, SwitchedOff, Unlisted, delete_objects
from broker.maintenance.step_runner import LogChanged
from broker.tiering import policy
from broker.tiering.led_log import Committed, LedLog
from cluster.bucket import names
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import Page, RemoteSegment
from cluster.bucket.pages import walk
from cluster.seams import Clock, ObjectMissing, StoreError

#: The longest time between two collections, and between two sweeps.
COLLECT_MS_MAX = 3_600_000
SWEEP_MS = 7 * 86_400_000
#: The pauses after a failure, and while the store has foreign commits.
RETRY_MS: Final = 4000
CONFLICT_MS: Final = 30_000
_SEGMENTS_AT_ONCE: Final = 500


class Collector:
    def __init__(self, led: LedLog, clock: Clock) -> None:
        self._led = led
        self._bucket = led.bucket
        self._clock = clock
        #: The commit whose garbage is next, and since when. Readers of earlier ones get the delay to finish.
        self._next = Committed()
        self._since_ms = self._again_ms = self._retry_ms = 0
        self._collected_sequence = -1
        self._plan_sweep()
        #: Why nothing is deleted, or empty.
        self.problem = ""

    def is_due(self) -> bool:
        led, now_ms = self._led, self._clock.now_ms()
        is_collected = self._next.sequence == self._collected_sequence
        if led.committed.sequence != self._next.sequence and (is_collected or self._is_outdated):
            self._next, self._since_ms, is_collected = led.committed, now_ms, False
        delay_ms = led.partition.log.config.file_delete_delay_ms
        due_ms = min(self._again_ms, self._sweep_ms) if is_collected else self._since_ms + delay_ms
        return now_ms >= max(due_ms, self._retry_ms) and led.is_loaded and not self._is_outdated

    async def run_round(self) -> bool:
        led, committed = self._led, self._next
        try:
            self._check()
            # Without a name, the manifest that is to replace a needless one is not committed yet.
            if led.committed.name or not led.remote.uploaded.manifest:
                self.problem = await self._collect(committed)
        except LogChanged:
            return False
        except StoreError as error:
            self.problem, self._retry_ms = str(error), self._clock.now_ms() + RETRY_MS
            if not isinstance(error, ObjectMissing | ObjectCorrupt):
                return False
        if self._clock.now_ms() >= self._sweep_ms:
            self._plan_sweep()
        self._collected_sequence = committed.sequence
        self._again_ms = self._clock.now_ms() + (CONFLICT_MS if self.problem else COLLECT_MS_MAX)
        return False

    @property
    def _is_outdated(self) -> bool:
        return self._next.sequence < self._led.rebuilt_sequence

    def _check(self) -> None:
        self._led.check()
        if self._is_outdated:
            raise LogChanged

    def _plan_sweep(self) -> None:
        self._sweep_ms = self._clock.now_ms() + policy.until_slot(self._led.directory, SWEEP_MS, self._clock.wall_ms())

    async def _collect(self, committed: Committed) -> str:
        led, directory = self._led, self._led.directory + names.MANIFESTS
        latest, children = led.committed, await self._bucket.children(directory)
        self._check()
        if policy.foreign_commit(directory, children, led.remote.sequence, led.remote.uploaded.manifest):
            return (
                "no object is deleted, because the store has commits that this cluster has not made: a copy of its "
                "disks uses the same store, or it went back to old snapshots. `blumfeld restore URL` may bring those "
                f"commits. To give them up, stop any copy, and delete the objects *{names.COMMITTED_SUFFIX} below "
                f"{directory.partition('/')[0]}"
            )
        listed = [directory + name for name in children]
        if latest.name and not set(names.manifest_copies(latest.name)).issubset(listed):
            await led.repair_manifest()
        copies = names.manifest_copies(committed.name)
        if not committed.manifest.has_pages or self._clock.now_ms() >= self._sweep_ms:
            await self._sweep(committed)
        elif earlier := [name for name in listed if name.endswith(names.COMMITTED_SUFFIX) and name < min(copies)]:
            with suppress(ObjectMissing, ObjectCorrupt):
                await self._delete_expired(earlier[0].removesuffix(names.COMMITTED_SUFFIX), committed)
        if listed:
            await delete_objects(self._bucket, [led.directory + names.RESTORED], SwitchedOff(led.directory, led.remote))
        await delete_objects(self._bucket, listed, Unlisted(directory, committed.sequence, copies))
        return ""

    async def _delete_expired(self, earlier_name: str, committed: Committed) -> None:
        earlier, start_offset = await self._bucket.read_manifest(earlier_name), committed.manifest.start_offset
        if earlier.start_offset >= start_offset:
            return
        expired: list[RemoteSegment] = []
        async for each in walk(self._bucket, earlier.entries, earlier.start_offset):
            if each.base_offset >= start_offset:
                break
            if isinstance(each, RemoteSegment) and each.next_offset <= start_offset:
                expired.append(each)
            if len(expired) >= _SEGMENTS_AT_ONCE:
                await self._delete_segments(expired)
                expired = []
        await self._delete_segments(expired)

    async def _delete_segments(self, segments: list[RemoteSegment]) -> None:
        self._check()
        reason = BelowStart(self._led.directory, self._led.remote, {each.directory: each for each in segments})
        objects = (name for each in segments for name in names.segment_objects(each.directory, each.parts))
        await delete_objects(self._bucket, objects, reason)

    async def _sweep(self, committed: Committed) -> None:
        """A page that cannot be read ends the sweep before any deletion."""
        referenced: set[str] = set()
        async for each in walk(self._bucket, committed.manifest.entries, committed.manifest.start_offset):
            referenced.update(names.page_copies(each.place.name) if isinstance(each, Page) else [each.directory])
        for kind in (names.SEGMENTS, names.PAGES):
            reason = Unlisted(self._led.directory + kind, committed.sequence, referenced)
            async for listed in self._bucket.walk(reason.directory):
                self._check()
                await delete_objects(self._bucket, listed, reason)
