"""Deletes the objects of one partition that were garbage file.delete.delay.ms ago.

After a commit, the earlier manifest tells which segments have expired. Only a sweep finds the rest, such as failed
uploads. A sweep lists all objects, so it is rare once the manifest has pages.
"""

from contextlib import suppress
from typing import Final

from broker.log.deletion.objects import BelowStart, SwitchedOff, Unlisted, delete_objects
from broker.maintenance.step_runner import LogChanged
from broker.tiering import policy
from broker.tiering.history import StoreHistory
from broker.tiering.led_log import Committed, LedLog
from cluster.bucket import names
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import Page, RemoteSegment
from cluster.bucket.pages import walk
from cluster.metadata.remote_log import RemoteLog
from cluster.seams import Clock, ObjectMissing, StoreError

#: The longest time between two collections, and between two sweeps.
COLLECT_MS_MAX = 3_600_000
SWEEP_MS = 7 * 86_400_000
#: The pauses after a failure, and after a missing or corrupt object.
RETRY_MS: Final = 4000
DAMAGE_MS: Final = 30_000
_SEGMENTS_AT_ONCE: Final = 500


class Collector:
    def __init__(self, led: LedLog, history: StoreHistory, clock: Clock) -> None:
        self._led = led
        self._history = history
        self._given_up = history.given_up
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
        if self._bucket.deletion_ban:
            return False
        if self._given_up != self._history.given_up:
            # The other history may have deleted the manifest, and has left garbage.
            self._given_up, self._sweep_ms, self._retry_ms = self._history.given_up, now_ms, 0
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
                await self._collect(committed)
                self.problem = ""
        except LogChanged:
            return False
        except StoreError as error:
            self.problem, self._retry_ms = str(error), self._clock.now_ms() + RETRY_MS
            if not isinstance(error, ObjectMissing | ObjectCorrupt):
                return False
        if self._clock.now_ms() >= self._sweep_ms:
            self._plan_sweep()
        self._collected_sequence = committed.sequence
        self._again_ms = self._clock.now_ms() + (DAMAGE_MS if self.problem else COLLECT_MS_MAX)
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

    async def _collect(self, committed: Committed) -> None:
        led, directory = self._led, self._led.directory + names.MANIFESTS
        given_up = self._history.given_up
        latest, children = led.committed, await self._bucket.children(directory)
        self._check()
        if self._has_foreign_commit(children, led.remote):
            # A leader that does not know of its successor sees the same.
            current = (await self._history.current_image()).partition(*led.partition.key)
            is_listing_current = given_up == self._history.given_up
            if is_listing_current and current and current.remote and self._has_foreign_commit(children, current.remote):
                await self._history.report_other()
            raise LogChanged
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

    def _has_foreign_commit(self, listed: list[str], remote: RemoteLog) -> bool:
        directory = self._led.directory + names.MANIFESTS
        return policy.foreign_commit(directory, listed, remote.sequence, remote.uploaded.manifest) is not None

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
