"""The work of one leader on its tiered partition.

`upload → read back → write the manifest → commit → write its duplicate → verify the objects → evict`.
Objects are deleted only after a committed manifest has ceased to list them, and the log start offset has moved before
that.
"""

import logging
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from broker.agreement.witnesses import Witnesses
from broker.log.retention import SegmentInfo
from broker.maintenance.repair.ranges import offsets_text
from broker.maintenance.step_runner import LogChanged
from broker.replication.cached_reads import when_cached
from broker.replication.partition import Partition
from broker.tiering import policy
from broker.tiering.cache import ObjectCache
from broker.tiering.collector import Collector
from broker.tiering.commits import Commits, alteration
from broker.tiering.eviction import evict
from broker.tiering.history import StoreHistory
from broker.tiering.led_log import Committed, LedLog
from broker.tiering.marks import StoreMarks
from broker.tiering.rebuild import SegmentSearch
from broker.tiering.scan import Scan
from broker.tiering.store_watch import StoreWatch
from broker.tiering.upload import Uploader
from cluster.bucket import names, tree
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import Page, RemoteManifest, RemoteSegment, UnmarkedTxn
from cluster.bucket.pages import Pages, all_segments
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.remote_log import RemoteLog
from cluster.seams import Clock, ObjectMissing, Rng, StoreError
from cluster.tasks.turns import finish

log = logging.getLogger(__name__)

#: A round ends with a commit once it has uploaded this much, so that other partitions get their turn.
ROUND_BYTES: Final = 256 * 2**20
ROUND_SEGMENTS: Final = 32
#: The longest time between two rounds.
CHECK_MS_MAX: Final = 30_000
#: The pause after a failed round doubles up to the second value.
BACKOFF_MS: Final = (500, 8000)
#: A broker that has just started needs a moment to show up in the store, so its absence is reported only after this.
ABSENT_MS: Final = 10_000


class TieringServices(NamedTuple):
    """What all tiered leaders of a broker use."""

    bucket: Bucket
    cache: ObjectCache
    uploader: Uploader
    marks: StoreMarks
    watch: StoreWatch
    history: StoreHistory
    commits: Commits
    witnesses: Witnesses
    clock: Clock
    rng: Rng
    properties: BrokerProperties
    #: Returns the ends of a partition's corrupt ranges of which no replica has a copy.
    lost_ends: Callable[[Partition], list[int]]
    #: Returns the `policy.pending_bytes_max` of this broker's disk.
    pending_bytes_max: Callable[[], int | None]
    on_storage_error: Callable[[OSError], None]


def new_pages(services: TieringServices, directory: str, sequence: int) -> tree.PageWriter:
    return tree.PageWriter(directory + names.PAGES + names.new_stem(sequence, services.rng.uuid()))


async def write_manifest(
    services: TieringServices, directory: str, sequence: int, manifest: RemoteManifest, writer: tree.PageWriter
) -> Committed:
    """Write all that the commit `sequence` needs, with the older entries in pages. Raises StoreError."""
    name = names.new_manifest(directory, sequence, services.rng.uuid(), await services.marks.claim())
    manifest = manifest._replace(entries=await finish(writer.folded(manifest.entries)))
    await services.bucket.write_pages(writer)
    if writer.content:
        # Pages list evicted records, and must not have gone to a store that has just taken the place of the right one.
        await services.marks.check()
    await services.bucket.write_manifest(name + names.MANIFEST_SUFFIX, manifest)
    return Committed(sequence, name, manifest)


class WantedUpload(NamedTuple):
    """What a restore point waits for. See `PointLog`."""

    stable_offset: int
    end_offset: int
    cut_ms: int


class _Blocked(Exception):
    """The work cannot go on for the reason given."""


class TieredLeader:
    """For one leader epoch of a partition that is tiered or was. `directory` is the partition's in the store."""

    def __init__(self, partition: Partition, directory: str, services: TieringServices) -> None:
        self.partition = partition
        self.led = led = LedLog(partition, directory, services.bucket, services.marks)
        self._check = led.check
        self._log = partition.log
        self._directory = directory
        self._services = services
        self._clock = services.clock
        self._pages = Pages(services.bucket)
        #: The segments that wait for the next commit, and the new `complete_ms` that they bring.
        self._added: list[RemoteSegment] = []
        self._complete_ms: int | None = None
        #: The end of the committed and the waiting segments, and the transactions without a marker below it.
        self._unmarked: tuple[int, tuple[UnmarkedTxn, ...]] = 0, ()
        #: The log end offset, and since when it has been seen there.
        self._seen_end = self._log.log_end_offset, self._clock.now_ms()
        self._retention_ms = 0
        self.wanted: WantedUpload | None = None
        #: What the last round began with, and when the next one is due even if that stays the same.
        self._inputs: object = None
        self._check_ms = self._retry_ms = self._backoff_ms = 0
        self._absent_since_ms: int | None = None
        #: Whether the last round has left work for the next one.
        self.is_behind = False
        #: Why the steps of the last round have failed.
        self._failures: list[str] = []
        scan_ms = services.properties.integer("blumfeld.remote.scan.interval.ms")
        self.scan = Scan(led, services.cache, services.clock, scan_ms)
        self.collector = Collector(led, services.history, services.clock)
        self._search: SegmentSearch | None = None

    def problems(self) -> list[str]:
        start_offset = self.partition.tiers.start_offset
        holes = policy.holes(self._committed.manifest, start_offset, self._log.log_start_offset)
        lost = []
        if self._committed.sequence == self._remote.sequence:
            lost = [f"{offsets_text(it.start, it.stop)} are neither local nor in the object store" for it in holes]
        if incomplete := self.scan.incomplete():
            first, last = incomplete[0], incomplete[-1]
            offsets = offsets_text(max(first.base_offset, start_offset), first.next_offset)
            text = f"{offsets} have missing or truncated objects in {first.directory}"
            if first != last:
                text += f", as have {len(incomplete) - 1} more segments below offset {last.next_offset}"
            lost.append(text)
        return [*dict.fromkeys(filter(None, [*self._failures, self.scan.problem, self.collector.problem])), *lost]

    def is_due(self) -> bool:
        now_ms = self._clock.now_ms()
        is_time = now_ms >= self._check_ms
        return now_ms >= self._retry_ms and (is_time or self._inputs != self._current_inputs())

    async def run_round(self) -> bool:
        """A step that fails does not keep the later ones from running."""
        self.is_behind, failures = False, list[str]()
        try:
            self._check()
            self._inputs = self._current_inputs()
            for step in (
                self._load,
                self._apply_retention,
                self._check_objects,
                self._upload,
                self._commit,
                self._evict,
            ):
                if (failure := await self._run_step(step)) and failure not in failures:
                    failures.append(failure)
                if self._committed.sequence != self._remote.sequence:
                    break
        except LogChanged:
            self._inputs = None
            return False
        self._end_round(failures)
        return self.is_behind and self.led.is_current

    async def _run_step(self, step: Callable[[], Awaitable[None]]) -> str:
        self._check()
        try:
            await step()
        except StoreError as error:
            self._services.watch.check_soon()
            if isinstance(error, ObjectMissing | ObjectCorrupt) and not self._failures:
                self.scan.make_due()
            return str(error)
        except _Blocked as error:
            return str(error)
        except KafkaError as error:
            if error.code is ErrorCode.NOT_LEADER_OR_FOLLOWER:
                raise LogChanged from None
            return f"the controllers have not committed the change: {error.message}"
        except OSError as error:
            self._check()
            self._services.on_storage_error(error)
            return f"the local log cannot be read: {error}"
        return ""

    def _end_round(self, failures: list[str]) -> None:
        if failures and not self._failures:
            log.warning("%s: tiered storage is held up: %s", self._log.partition, failures[0])
        elif self._failures and not failures:
            log.info("%s: tiered storage continues", self._log.partition)
        self._failures, now_ms, config = failures, self._clock.now_ms(), self._log.config
        self._backoff_ms = min(max(2 * self._backoff_ms, BACKOFF_MS[0]), BACKOFF_MS[1]) if failures else 0
        self._retry_ms = now_ms + self._backoff_ms
        limits_ms = [each // 2 for each in (config.local_retention_ms, config.retention_ms) if each >= 0]
        is_waiting = bool(failures or self._added) or self.is_behind or self._absent_since_ms is not None
        self._check_ms = now_ms if is_waiting else now_ms + min([CHECK_MS_MAX, *limits_ms])

    @property
    def _remote(self) -> RemoteLog:
        return self.led.remote

    @property
    def _committed(self) -> Committed:
        return self.led.committed

    def _current_inputs(self) -> object:
        return self._remote, self._log.config, self.upload_end(), self._is_short_of_space, self.scan.count

    # The committed manifest.

    async def _load(self) -> None:
        """Read the committed manifest, and write its duplicate, which tells a restore that it is committed."""
        remote, bucket = self._remote, self._services.bucket
        if remote.sequence == self._committed.sequence:
            return
        name, manifest = remote.uploaded.manifest, RemoteManifest()
        if remote.is_empty:
            # Deleting all uploaded records is the cure for their loss, so no manifest is needed then.
            name = ""
        else:
            try:
                manifest = await bucket.read_manifest(name)
            except (ObjectMissing, ObjectCorrupt) as error:
                await self._rebuild(remote, str(error))
                return
            await bucket.write_manifest(name + names.COMMITTED_SUFFIX, manifest)
        self._adopt(Committed(remote.sequence, name, manifest))
        if self.scan.incomplete():
            # This may be the commit that has replaced them, whose response was lost.
            self.scan.make_due()

    async def _rebuild(self, remote: RemoteLog, reason: str, known: Sequence[RemoteSegment] = ()) -> None:
        """Replace a lost manifest. One that lacked evicted offsets would turn their remaining objects into garbage."""
        await self._services.marks.check()
        self.led.rebuilt_sequence = remote.sequence + 1
        self._search = self._search or SegmentSearch(self._services.bucket, self._directory, self._check)
        found = await self._search.find(remote, known, self._clock.wall_ms())
        offset = remote.start_offset
        if (lost_end := policy.missing_end(found, offset, min(self._log.log_start_offset, remote.end_offset))) > offset:
            raise _Blocked(
                f"{reason}, and cannot be rebuilt without the segment of offset {lost_end - 1}: put the objects back, "
                f"or give up the records below offset {lost_end} with `blumfeld topic delete-records`"
            )
        segments = []
        for segment in found:
            if segment.base_offset == offset:
                segments.append(segment)
                offset = segment.next_offset
        segments += await self._without_objects(offset, remote)
        uploaded = remote.uploaded
        manifest = RemoteManifest(remote.start_offset, uploaded.complete_ms, uploaded.epochs, tuple(segments))
        await self._publish(
            remote.sequence + 1, manifest, new_pages(self._services, self._directory, remote.sequence + 1)
        )
        log.warning("%s: %s; the manifest is rebuilt from %d segments", self._log.partition, reason, len(segments))

    async def _without_objects(self, offset: int, remote: RemoteLog) -> list[RemoteSegment]:
        """Describe the local offsets up to the uploaded end as lost segments, which the scan then has uploaded."""

        def batch_end(next_offset: int) -> int:
            # A local segment that was once compacted may end in a gap, and a remote one cannot.
            self._check()
            found = self._log.read(next_offset - 1, 1, remote.end_offset)
            return found.next_offset if found.data else remote.end_offset

        segments, files = [], self._log.files
        for each in await when_cached(files, partial(self._local_segments, offset)):
            if offset < (end := min(each.next_offset, remote.end_offset)):
                end = await when_cached(files, partial(batch_end, end))
                size, directory = policy.bytes_between(self._log, offset, end), self._new_segment(remote.sequence + 1)
                # The present time keeps retention away until the upload brings the records' own.
                wall_ms = self._clock.wall_ms()
                segments.append(RemoteSegment(offset, end, size, 1, wall_ms, wall_ms, directory))
                offset = end
        return segments

    def _adopt(self, committed: Committed) -> None:
        self._search = None
        self.led.committed, self._added, self._complete_ms = committed, [], None
        self._unmarked = committed.manifest.end_offset, committed.manifest.unmarked

    async def _commit(self) -> None:
        remote, old = self._remote, self._committed
        start_offset = self.partition.tiers.start_offset
        has_outdated_start = remote.uploaded.manifest and (old.manifest.start_offset < start_offset or not old.name)
        is_too_long = tree.needs_folding(old.manifest.entries)
        if not (remote.is_enabled and (self._added or has_outdated_start or is_too_long)):
            return
        end_offset = max([old.manifest.end_offset, *(each.next_offset for each in self._added)])
        if self._added and self._log.log_start_offset > max(
            start_offset, min(each.base_offset for each in self._added)
        ):
            # The local log no longer has the epochs of these uploads.
            self._adopt(old)
            raise LogChanged
        spans = self._log.epochs.spans(max(old.manifest.end_offset, self._log.log_start_offset), end_offset)
        complete_ms = remote.uploaded.complete_ms if self._complete_ms is None else self._complete_ms
        writer, added = new_pages(self._services, self._directory, old.sequence + 1), self._added
        entries = await self._pages.resolve(partial(writer.merged, old.manifest.entries, added, start_offset))
        manifest = policy.next_manifest(old.manifest, start_offset, entries, spans, complete_ms)
        manifest = manifest._replace(unmarked=self._unmarked[1] if manifest.entries else ())
        await self._publish(old.sequence + 1, manifest, writer)
        for segment in added:
            if segment.next_offset <= old.manifest.end_offset:
                self.scan.on_replaced(segment)

    async def _publish(self, sequence: int, manifest: RemoteManifest, writer: tree.PageWriter) -> None:
        services = self._services
        new = await write_manifest(services, self._directory, sequence, manifest, writer)
        self._check()
        manifest = new.manifest
        item = alteration(self.partition, manifest.start_offset, manifest.summary(new.name), sequence)
        services.cache.add_manifest(new.name, manifest)
        await services.commits.commit(item)
        if self._remote.uploaded.manifest != new.name:
            raise LogChanged
        await services.bucket.write_manifest(new.name + names.COMMITTED_SUFFIX, manifest)
        self._adopt(new)

    def _new_segment(self, sequence: int) -> str:
        return f"{self._directory}{names.SEGMENTS}{names.new_stem(sequence, self._services.rng.uuid())}/"

    async def _check_objects(self) -> None:
        """Replace the pages that the scan has missed, and the segments that the local log still has."""
        if self.scan.lost_pages():
            entries, lost = self._committed.manifest.entries, list[Page]()
            known = await all_segments(self._services.bucket, entries, self._remote.start_offset, lost)
            if lost:
                await self._rebuild(self._remote, f"a page in {lost[0].place.name} is missing or corrupt", known)
            self.scan.make_due()
        for segment in self.scan.incomplete():
            self._check()
            if self._is_round_full:
                self.is_behind = True
                return
            if max(segment.base_offset, self.partition.tiers.start_offset) >= self._log.log_start_offset:
                await self._upload_again(segment)

    # Uploading.

    def _stable_offset(self) -> int:
        return self._log.last_stable_offset(self.partition.high_watermark)

    def upload_end(self) -> int:
        """Return the offset up to which uploads are due: the end of the full segments, or all stable records."""
        return self._due_below(self._stable_offset())

    def backlog_end(self) -> int:
        """Like `upload_end`, but with the records that only an open transaction holds back."""
        return self._due_below(self.partition.high_watermark)

    def _due_below(self, limit_offset: int) -> int:
        remote, config, wall_ms = self._remote, self._log.config, self._clock.wall_ms()
        if not remote.is_enabled or config.remote_copy_disable or limit_offset <= remote.end_offset:
            return 0
        lag_ms = self._services.properties.integer("blumfeld.remote.upload.max.lag.ms")
        is_idle = 0 <= config.local_retention_ms < self._idle_ms()
        bytes_max = self._services.pending_bytes_max()
        needs_space = (
            bytes_max is not None and policy.bytes_between(self._log, remote.end_offset, limit_offset) >= bytes_max
        )
        if is_idle or needs_space or abs(wall_ms - remote.uploaded.complete_ms) >= lag_ms:
            return limit_offset
        full_offset = self._log.segments.floor(limit_offset).base_offset
        wanted_offset = self.wanted.end_offset if self.wanted and self.wanted.end_offset <= limit_offset else 0
        return max(wanted_offset, min(full_offset, policy.delayed_from(self._log, remote.end_offset, wall_ms)))

    def _idle_ms(self) -> int:
        """Return the time since the last append. The records' timestamps do not tell, as they may be years old."""
        if self._seen_end[0] != self._log.log_end_offset:
            self._seen_end = self._log.log_end_offset, self._clock.now_ms()
        return self._clock.now_ms() - self._seen_end[1]

    async def _upload(self) -> None:
        began_ms, end_offset = self._clock.wall_ms(), self.upload_end()
        is_complete = end_offset == self._stable_offset()
        offset = max([self._remote.end_offset, self._log.log_start_offset, *(each.next_offset for each in self._added)])
        if offset >= end_offset:
            self._absent_since_ms = None
            return
        if not self._log.knows_producers:
            raise _Blocked("the open transactions are unknown until the local log is repaired")
        if not self._is_store_shared():
            return
        wanted, limits = self.wanted, {each.next_offset for each in self._log.segments.from_offset(offset)}
        if wanted is not None and wanted.stable_offset > offset:
            # A restore of the point downloads the records from the last end of a segment below the open transactions.
            limits.add(wanted.stable_offset)
        for limit in sorted({min(each, end_offset) for each in limits}):
            if self._is_round_full:
                self.is_behind = True
                return
            if (segment := await self._upload_range(range(offset, limit))) is not None:
                offset = segment.next_offset
        if is_complete:
            self._complete_ms = began_ms
        elif wanted is not None and wanted.end_offset <= end_offset:
            self._complete_ms = max(wanted.cut_ms, self._remote.uploaded.complete_ms)

    @property
    def _is_round_full(self) -> bool:
        return len(self._added) >= ROUND_SEGMENTS or sum(each.size for each in self._added) >= ROUND_BYTES

    async def _upload_range(self, offsets: range) -> RemoteSegment | None:
        if not self._added:
            await self._services.marks.check()
        directory = self._new_segment(self._committed.sequence + 1)
        end_offset, unmarked = self._unmarked
        # A marker may be among offsets that were deleted before their upload.
        unmarked = unmarked if offsets.start == end_offset else ()
        if (
            result := await self._services.uploader.upload(self._log, offsets, directory, self._check, unmarked)
        ) is None:
            return None
        segment, unmarked = result
        self._added.append(segment)
        if segment.next_offset > end_offset:
            self._unmarked = segment.next_offset, unmarked
        return segment

    def _is_store_shared(self) -> bool:
        """Return whether every replica that could lead next uses this store. Raises _Blocked after a while."""
        absent, now_ms = self._services.watch.absent(self.led.role.isr.isr), self._clock.now_ms()
        if not absent:
            self._absent_since_ms = None
        elif self._services.watch.problem:
            raise _Blocked(self._services.watch.problem)
        elif self._absent_since_ms is None:
            self._absent_since_ms = now_ms
        elif now_ms - self._absent_since_ms > ABSENT_MS:
            raise _Blocked(
                f"broker {absent[0]} has not written to this object store: give all brokers the same "
                "blumfeld.remote.storage.url and working keys; a directory must be shared between the machines"
            )
        return not absent

    # Deleting.

    async def _apply_retention(self) -> None:
        if not self._remote.is_enabled or self._clock.now_ms() < self._retention_ms:
            return
        if (time := self._services.witnesses.time_for(self.partition.image)) is None:
            return
        pending = await when_cached(self._log.files, self._pending_segments)
        start_offset = self.partition.tiers.start_offset
        uploaded, config = self._committed.manifest.entries, self._log.config
        due_offset = await self._pages.resolve(
            partial(policy.retention_start, uploaded, start_offset, pending, config, time, self._log.stored_ms)
        )
        self._check()
        if start_offset < (due_offset := min(due_offset, self.partition.high_watermark)) and config is self._log.config:
            if due_offset > self._remote.end_offset:
                # Records that have expired when they arrive would otherwise cause a commit in every round.
                pause_ms = self._services.properties.integer("log.retention.check.interval.ms")
                self._retention_ms = self._clock.now_ms() + pause_ms
            await self._services.commits.commit(alteration(self.partition, due_offset))
            log.info("%s: retention moves the log start offset to %d", self._log.partition, due_offset)

    def _pending_segments(self) -> list[SegmentInfo]:
        """Describe the local segments without their uploaded batches."""
        offset = self._remote.end_offset
        first, *others = self._local_segments(offset)
        if offset > first.base_offset and first.size:
            found = None if offset >= first.next_offset else self._log.segments.floor(offset).locate(offset)
            first = first._replace(size=0 if found is None else first.size - found[0])
        return [first, *others]

    def _local_segments(self, offset: int) -> list[SegmentInfo]:
        self._check()
        return [
            SegmentInfo(each.base_offset, each.next_offset, 0 if each.is_lost else each.size, each.max_timestamp)
            for each in self._log.segments.from_offset(offset)
        ]

    async def _evict(self) -> None:
        """Also evict corrupt offsets that no replica has, so that the store's copy is served in their place."""
        log, committed = self._log, self._committed
        local = await when_cached(log.files, lambda: self._local_segments(log.log_start_offset))
        first_end = max(local[0].next_offset - 1, log.log_start_offset, committed.manifest.start_offset)
        uploaded = await self._pages.resolve(partial(tree.opened_at, committed.manifest.entries, first_end))
        self._check()
        due_offset = policy.eviction_end(local, uploaded, log.config, self._clock.wall_ms())
        lost_ends = self._services.lost_ends(self.partition) if log.damage() else []
        due_offset = max([due_offset, *(end for end in lost_ends if end <= committed.manifest.end_offset)])
        if self._is_short_of_space:
            due_offset = committed.manifest.end_offset
        try:
            eviction = await evict(
                self.partition, committed.manifest, due_offset, self._services.uploader, self._services.marks
            )
        except (ObjectMissing, ObjectCorrupt):
            # Both copies of the manifest are lost. The next round finds them again.
            await self.led.repair_manifest()
            raise
        self.is_behind |= eviction.has_more
        if eviction.corrupt is not None:
            self._check()
            await self._upload_again(eviction.corrupt)

    @property
    def _is_short_of_space(self) -> bool:
        return self._services.pending_bytes_max() is not None

    async def _upload_again(self, segment: RemoteSegment) -> None:
        first_offset = max(segment.base_offset, self.partition.tiers.start_offset)
        offsets = offsets_text(first_offset, segment.next_offset)
        if first_offset < self._log.log_start_offset:
            raise _Blocked(f"{offsets} have missing or corrupt objects in {segment.directory}")
        if all(each.next_offset != segment.next_offset for each in self._added):
            log.warning("%s: %s have missing or corrupt objects, and are uploaded again", self._log.partition, offsets)
            await self._upload_range(range(first_offset, segment.next_offset))
