"""The work of one leader on its tiered partition.

`upload → read back → write the manifest → commit → write its copy → verify the objects → evict`. Objects are deleted
only after a committed manifest has ceased to list them, and the log start offset has moved before that.
"""

import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from broker.log.retention import NO_TIME, SegmentInfo
from broker.maintenance.peer_clocks import PeerClocks
from broker.maintenance.repair.ranges import offsets_text
from broker.maintenance.step_runner import LogChanged
from broker.replication.cached_reads import when_cached
from broker.replication.partition import Partition
from broker.tiering import policy
from broker.tiering.cache import ObjectCache
from broker.tiering.commits import Commits, alteration
from broker.tiering.eviction import evict
from broker.tiering.marks import StoreMarks
from broker.tiering.rebuild import SegmentSearch
from broker.tiering.scan import Scan
from broker.tiering.store_watch import StoreWatch
from broker.tiering.upload import Uploader
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import RemoteManifest, RemoteSegment, render_manifest
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.remote_log import RemoteLog
from cluster.seams import Clock, ObjectMissing, Rng, StoreError

log = logging.getLogger(__name__)

#: A round ends with a commit once it has uploaded this much, so that other partitions get their turn.
ROUND_BYTES: Final = 256 * 2**20
ROUND_SEGMENTS: Final = 32
#: The longest time between two rounds, and between two searches for garbage.
CHECK_MS_MAX: Final = 30_000
COLLECT_MS_MAX = 3_600_000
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
    commits: Commits
    peer_clocks: PeerClocks
    clock: Clock
    rng: Rng
    properties: BrokerProperties
    #: Returns the ends of a partition's corrupt ranges of which no replica has a copy.
    lost_ends: Callable[[Partition], list[int]]
    #: Returns the `policy.pending_bytes_max` of this broker's disk.
    pending_bytes_max: Callable[[], int | None]
    on_storage_error: Callable[[OSError], None]


class _Blocked(Exception):
    """The work cannot go on for the reason given."""


class _Committed(NamedTuple):
    sequence: int
    #: Empty if there is no manifest, or if all its segments are deleted.
    name: str
    manifest: RemoteManifest


class TieredLeader:
    """For one leader epoch of a partition that is tiered or was. `directory` is the partition's in the store."""

    def __init__(self, partition: Partition, directory: str, services: TieringServices) -> None:
        self.partition = partition
        self.role = partition.leader_role()
        self._log = partition.log
        self._generation = partition.log.generation
        self._directory = directory
        self._services = services
        self._clock = services.clock
        self._committed = _Committed(-1, "", RemoteManifest())
        #: The segments that wait for the next commit, and the new `complete_ms` that they bring.
        self._added: list[RemoteSegment] = []
        self._complete_ms: int | None = None
        #: The commit whose garbage is deleted at `_collect_ms`. Readers of earlier ones have had their time by then.
        self._to_collect = self._committed
        self._garbage_since_ms = self._collect_ms = 0
        self._collected_sequence = -1
        #: What the last round began with, and when the next one is due even if that stays the same.
        self._inputs: object = None
        self._check_ms = self._retry_ms = self._backoff_ms = 0
        self._absent_since_ms: int | None = None
        #: Whether the last round has left work for the next one.
        self.is_behind = False
        #: Why the steps of the last round have failed, and why nothing may be deleted.
        self._failures: list[str] = []
        self._conflict = ""
        scan_ms = services.properties.integer("blumfeld.remote.scan.interval.ms")
        self._scan = Scan(directory, services.bucket, services.marks, services.clock, scan_ms)
        self._search: SegmentSearch | None = None

    @property
    def is_current(self) -> bool:
        return self.partition.role is self.role and self._log.generation == self._generation

    def problems(self) -> list[str]:
        start_offset = self.partition.tiers.start_offset
        holes = policy.holes(self._committed.manifest, start_offset, self._log.log_start_offset)
        lost = [
            f"{offsets_text(hole.start, hole.stop)} are neither local nor in the object store"
            for hole in (holes if self._committed.sequence == self._remote.sequence else ())
        ]
        if incomplete := self._incomplete_segments():
            first, last = incomplete[0], incomplete[-1]
            offsets = offsets_text(max(first.base_offset, start_offset), first.next_offset)
            more = f", as have {len(incomplete) - 1} more segments below offset {last.next_offset}"
            lost.append(f"{offsets} have missing or truncated objects in {first.directory}{more * (first != last)}")
        return [*self._failures, *filter(None, [self._conflict]), *lost]

    def is_due(self) -> bool:
        now_ms = self._clock.now_ms()
        is_time = now_ms >= self._check_ms or self._scan.is_due
        return now_ms >= self._retry_ms and (is_time or self._inputs != self._current_inputs())

    async def run_round(self) -> None:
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
                self._collect,
            ):
                if (failure := await self._run_step(step)) and failure not in failures:
                    failures.append(failure)
                if self._committed.sequence != self._remote.sequence:
                    break
        except LogChanged:
            self._inputs = None
            return
        self._end_round(failures)

    async def _run_step(self, step: Callable[[], Awaitable[None]]) -> str:
        self._check()
        try:
            await step()
        except StoreError as error:
            self._services.watch.check_soon()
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
            log.info("%s: tiered storage goes on", self._log.partition)
        self._failures, now_ms, config = failures, self._clock.now_ms(), self._log.config
        self._backoff_ms = min(max(2 * self._backoff_ms, BACKOFF_MS[0]), BACKOFF_MS[1]) if failures else 0
        self._retry_ms = now_ms + self._backoff_ms
        limits_ms = [each // 2 for each in (config.local_retention_ms, config.retention_ms) if each >= 0]
        is_waiting = bool(failures or self._added) or self.is_behind or self._absent_since_ms is not None
        self._check_ms = now_ms if is_waiting else min(self._collect_ms, now_ms + min([CHECK_MS_MAX, *limits_ms]))

    def _check(self) -> None:
        if not self.is_current:
            raise LogChanged

    @property
    def _remote(self) -> RemoteLog:
        image = self.partition.image
        assert image is not None and image.remote is not None, "a remote log stays as long as its partition"  # noqa: PT018
        return image.remote

    def _current_inputs(self) -> object:
        return self._remote, self._log.config, self.upload_end(), self._is_short_of_space

    # The committed manifest.

    async def _load(self) -> None:
        """Read the committed manifest, and write its copy, which tells a restore that it is committed."""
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
            await bucket.write(name + names.COMMITTED_SUFFIX, render_manifest(manifest))
        self._adopt(_Committed(remote.sequence, name, manifest))

    async def _rebuild(self, remote: RemoteLog, reason: str) -> None:
        """Replace a lost manifest. One that lacked evicted offsets would turn their remaining objects into garbage."""
        await self._services.marks.check()
        self._search = self._search or SegmentSearch(self._services.bucket, self._directory, self._check)
        found = await self._search.find(remote, self._clock.wall_ms())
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
        self._scan.make_due()
        uploaded = remote.uploaded
        manifest = RemoteManifest(remote.start_offset, uploaded.complete_ms, uploaded.epochs, tuple(segments))
        await self._publish(remote.sequence + 1, manifest)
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

    async def _repair_manifest(self) -> None:
        """Write those copies of the committed manifest again that are missing or corrupt."""
        bucket, committed = self._services.bucket, self._committed
        await self._services.marks.check()
        documents = dict.fromkeys(names.manifest_copies(committed.name), committed.manifest)
        # A rebuild would not find the segments of other clusters in any listing.
        if foreign := [each for each in committed.manifest.segments if not each.directory.startswith(self._directory)]:
            documents[self._directory + names.RESTORED] = RemoteManifest(segments=tuple(foreign))
        for name, manifest in documents.items():
            try:
                await bucket.read(name)
            except (ObjectMissing, ObjectCorrupt) as error:
                self._check()
                await bucket.write(name, render_manifest(manifest))
                log.warning("%s: %s, and is written again", self._log.partition, error)

    def _adopt(self, committed: _Committed) -> None:
        self._search = None
        self._committed, self._added, self._complete_ms = committed, [], None

    async def _commit(self) -> None:
        remote, old = self._remote, self._committed
        start_offset = self.partition.tiers.start_offset
        has_outdated_start = remote.uploaded.manifest and (old.manifest.start_offset < start_offset or not old.name)
        if not (remote.is_enabled and (self._added or has_outdated_start)):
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
        manifest = policy.next_manifest(old.manifest, start_offset, self._added, spans, complete_ms)
        await self._publish(old.sequence + 1, manifest)

    async def _publish(self, sequence: int, manifest: RemoteManifest) -> None:
        services = self._services
        mark = await services.marks.claim()
        self._check()
        new = _Committed(sequence, names.new_manifest(self._directory, sequence, services.rng.uuid(), mark), manifest)
        item = alteration(self.partition, manifest.start_offset, manifest.summary(new.name), sequence)
        body = render_manifest(manifest)
        await services.bucket.write(new.name + names.MANIFEST_SUFFIX, body)
        services.cache.add_manifest(new.name, manifest)
        await services.commits.commit(item)
        if self._remote.uploaded.manifest != new.name:
            raise LogChanged
        await services.bucket.write(new.name + names.COMMITTED_SUFFIX, body)
        self._adopt(new)

    def _new_segment(self, sequence: int) -> str:
        return f"{self._directory}{names.SEGMENTS}{names.new_stem(sequence, self._services.rng.uuid())}/"

    # Scanning.

    def _incomplete_segments(self) -> list[RemoteSegment]:
        return self._scan.incomplete(self._committed.manifest.segments, self.partition.tiers.start_offset)

    async def _check_objects(self) -> None:
        """Scan when that is due, and upload again what the store has lost and the local log still has."""
        committed = self._committed
        for segment in self._incomplete_segments()[:1]:
            await self._scan.recheck(segment)
        if self._scan.is_due or self._services.cache.is_damaged(committed.name):
            if committed.name:
                await self._repair_manifest()
            await self._scan.run(committed.manifest.segments)
        for segment in self._incomplete_segments():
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
        active, lag_ms = (
            self._log.segments.active,
            self._services.properties.integer("blumfeld.remote.upload.max.lag.ms"),
        )
        is_idle = active.max_timestamp >= 0 and 0 <= config.local_retention_ms < wall_ms - active.max_timestamp
        bytes_max = self._services.pending_bytes_max()
        needs_space = (
            bytes_max is not None and policy.bytes_between(self._log, remote.end_offset, limit_offset) >= bytes_max
        )
        if is_idle or needs_space or abs(wall_ms - remote.uploaded.complete_ms) >= lag_ms:
            return limit_offset
        full_offset = self._log.segments.floor(limit_offset).base_offset
        return min(full_offset, policy.delayed_from(self._log, remote.end_offset, wall_ms))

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
        segments = self._log.segments.from_offset(offset)
        for limit in [min(each.next_offset, end_offset) for each in segments if each.base_offset < end_offset]:
            if self._is_round_full:
                self.is_behind = True
                return
            if (segment := await self._upload_range(range(offset, limit))) is not None:
                offset = segment.next_offset
        if is_complete:
            self._complete_ms = began_ms

    @property
    def _is_round_full(self) -> bool:
        return len(self._added) >= ROUND_SEGMENTS or sum(each.size for each in self._added) >= ROUND_BYTES

    async def _upload_range(self, offsets: range) -> RemoteSegment | None:
        if not self._added:
            await self._services.marks.check()
        directory = self._new_segment(self._committed.sequence + 1)
        segment = await self._services.uploader.upload(self._log, offsets, directory, self._check)
        if segment is not None:
            self._added.append(segment)
        return segment

    def _is_store_shared(self) -> bool:
        """Return whether every replica that could lead next uses this store. Raises _Blocked after a while."""
        absent, now_ms = self._services.watch.absent(self.role.isr.isr), self._clock.now_ms()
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
        if not self._remote.is_enabled:
            return
        time = await self._services.peer_clocks.agreed_time(self.partition) or NO_TIME
        pending = await when_cached(self._log.files, self._pending_segments)
        start_offset = self.partition.tiers.start_offset
        uploaded = [each for each in self._committed.manifest.segments if each.next_offset > start_offset]
        due_offset = policy.retention_start(uploaded, pending, self._log.config, time.earliest_ms)
        if start_offset < (due_offset := min(due_offset, self.partition.high_watermark)):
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
        due_offset = policy.eviction_end(local, committed.manifest.segments, log.config, self._clock.wall_ms())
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
            await self._repair_manifest()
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

    async def _collect(self) -> None:
        """Delete the objects that were garbage file.delete.delay.ms ago."""
        now_ms, delay_ms = self._clock.now_ms(), self._log.config.file_delete_delay_ms
        is_collected = self._to_collect.sequence == self._collected_sequence
        if is_collected and self._committed.sequence != self._collected_sequence:
            self._to_collect, self._garbage_since_ms = self._committed, now_ms
        if self._to_collect.sequence != self._collected_sequence:
            # The delay may have changed.
            self._collect_ms = self._garbage_since_ms + delay_ms
        if now_ms < self._collect_ms:
            return
        # Without a name, the manifest that is to replace a needless one is not committed yet.
        if self._committed.name == self._remote.uploaded.manifest:
            await self._delete_garbage(self._to_collect)
        pause_ms = CHECK_MS_MAX if self._conflict else COLLECT_MS_MAX
        self._collected_sequence, self._collect_ms = self._to_collect.sequence, now_ms + pause_ms
        if self._committed.sequence != self._collected_sequence:
            self._to_collect, self._garbage_since_ms, self._collect_ms = self._committed, now_ms, now_ms + delay_ms

    async def _delete_garbage(self, committed: _Committed) -> None:
        bucket, manifests = self._services.bucket, self._directory + names.MANIFESTS
        listed = await bucket.children(manifests)
        self._check()
        foreign = policy.foreign_commit(manifests, listed, self._remote.sequence, self._remote.uploaded.manifest)
        self._conflict = (
            "no object is deleted, because the store has commits that this cluster has not made: a copy of its disks "
            "uses the same store, or it went back to old snapshots. `blumfeld restore URL` may bring those commits. To "
            f"give them up, stop any copy, and delete the objects *{names.COMMITTED_SUFFIX} below "
            f"{self._directory.partition('/')[0]}"
            if foreign
            else ""
        )
        if foreign:
            return
        copies = names.manifest_copies(self._committed.name.removeprefix(manifests))
        if self._committed.name and not set(copies).issubset(listed):
            await self._repair_manifest()
        referenced = {*names.manifest_copies(committed.name), *(each.directory for each in committed.manifest.segments)}
        await bucket.delete(manifests, policy.garbage(manifests, listed, committed.sequence, referenced))
        if listed and not self._remote.is_enabled:
            await bucket.delete(self._directory, [names.RESTORED])
        segments = self._directory + names.SEGMENTS
        listed = await bucket.children(segments)
        if garbage := policy.garbage(segments, listed, committed.sequence, referenced):
            await bucket.delete(segments, garbage)
            log.info(
                "%s: %d segments that the manifest does not list are deleted from the object store",
                self._log.partition,
                len(garbage),
            )
