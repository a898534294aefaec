"""Repairs damaged logs with copies from the other replicas, while the broker serves everything else.

Readers and the scrubber report damage here. Its extent is recorded on the segment, where it stops reads of those
offsets only. Each round asks the other replicas for the range and writes the best copy over it. A range that no replica
has stays recorded until one does, or until the operator gives it up. `MissingSegments` does the same for whole files.
"""

import logging
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from typing import Any

from broker.log import names
from broker.log.damage import (
    Copy,
    StoredLog,
    disputes_epochs,
    has_gaps,
    is_stored_alike,
    is_stored_already,
    usable_part,
)
from broker.log.log_dir import LogDir
from broker.log.rebuild import add_missing_after
from broker.log.scan import Damage, FileMissing, LogCorrupt
from broker.log.segment import Segment
from broker.log.steps import SyncDue
from broker.maintenance.checkpointer import Checkpointer
from broker.maintenance.file_watch import FileWatch
from broker.maintenance.lost_ranges import DamagedRange, LostRanges, offsets_text
from broker.maintenance.missing_segments import MissingSegments, Replica
from broker.maintenance.pacing import PAUSE_MS
from broker.maintenance.replica_copies import ReplicaCopies
from broker.maintenance.segment_access import SegmentAccess
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.records.batch import iterate_batches
from cluster.records.record import build_empty_batch
from cluster.seams import Clock, Net, Unreadable
from cluster.wakeup import Wakeup

log = logging.getLogger(__name__)

#: The backoff after a round in which some range could not be repaired.
RETRY_MS = 1000


class LogRepair:
    """`restart` hands over this broker's leaderships and starts it again, for the reason given."""

    def __init__(
        self,
        *,
        broker_id: int,
        logs: LogDir,
        replicas: ReplicaManager,
        net: Net,
        flusher: Flusher,
        checkpointer: Checkpointer,
        clock: Clock,
        restart: Callable[[str], None],
    ) -> None:
        self._broker_id = broker_id
        self._logs = logs
        self._replicas = replicas
        self._flusher = flusher
        self._checkpointer = checkpointer
        self._clock = clock
        self._restart = restart
        self._copies = ReplicaCopies(
            net=net,
            logs=logs,
            image=lambda: replicas.image,
            on_damage=self._on_damaged_offset,
            on_storage_error=replicas.on_storage_error,
        )
        self._wakeup = Wakeup()
        #: For each segment with a failed read, the position of the failure, or None if that is unknown.
        self._suspects: dict[tuple[TopicPartition, Segment], int | None] = {}
        #: The logs with recorded damage, and those with files that may have vanished.
        self._damaged: dict[TopicPartition, None] = {}
        self._vanished: dict[TopicPartition, None] = {}
        self._lost = LostRanges()
        self._missing = MissingSegments(
            logs=logs,
            replicas=replicas,
            copies=self._copies,
            lost=self._lost,
            flusher=flusher,
            checkpointer=checkpointer,
        )
        self._file_watch = FileWatch(
            logs=logs,
            flusher=flusher,
            clock=clock,
            on_vanished=self._on_vanished,
            on_shortened=lambda name, segment: self._suspect(name, segment, None),
            on_storage_error=replicas.on_storage_error,
        )
        self._repaired_ranges = self._repaired_bytes = 0
        for name in (*logs.logs, *logs.corrupt):
            self._note_missing(name)
        for name, each in logs.logs.items():
            for segment in each.segments:
                if segment.is_shortened:
                    self._suspect(name, segment, None)

    def tasks(self) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Yield each task with its name."""
        yield "repair", self._run()
        yield "file-watch", self._file_watch.run()

    @property
    def repaired_ranges(self) -> int:
        """The total since the process started, as is `repaired_bytes`."""
        return self._repaired_ranges + self._missing.restored_segments

    @property
    def repaired_bytes(self) -> int:
        return self._repaired_bytes + self._missing.restored_bytes

    # Reports.

    def on_unreadable(self, error: Unreadable) -> None:
        """Handle a read that failed because a file is damaged or missing."""
        directory, _, file_name = error.path.partition("/")
        name, parsed = names.parse_partition_directory(directory), names.parse_segment_file(file_name)
        stored = None if name is None else self._logs.stored(name)
        if isinstance(error, FileMissing):
            if name is not None and stored is not None:
                self._on_missing(name, stored, None if parsed is None else stored.segments.floor(parsed[0]))
            return
        if name is None or stored is None or parsed is None:
            self._recover_at_restart(error.path, str(error))
            return
        segment = stored.segments.floor(parsed[0])
        if parsed[1] in (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX):
            segment.remove_indexes()
        elif parsed[1] != names.LOG_SUFFIX:
            self._recover_at_restart(error.path, str(error))
        else:
            self._suspect(name, segment, error.position if isinstance(error, LogCorrupt) else None)

    def _on_missing(self, name: TopicPartition, stored: StoredLog, segment: Segment | None) -> None:
        if segment is not None and segment.is_missing:
            self._note_missing(name)
        else:
            self._on_vanished(name)

    def _on_vanished(self, name: TopicPartition) -> None:
        self._vanished[name] = None
        self._wakeup.set()

    def _note_missing(self, name: TopicPartition) -> None:
        """Begin to restore the missing segments of a log, unless that has begun."""
        stored = self._logs.stored(name)
        for segment in () if stored is None or name in self._damaged else stored.segments.missing():
            self._damaged[name] = None
            self._wakeup.set()
            path = self._logs.disk.full_path(segment.path(names.LOG_SUFFIX))
            log.error("%s: %s is missing, and its offsets are not served until it is restored", name, path)

    def _on_damaged_offset(self, name: TopicPartition, offset: int) -> None:
        stored = self._logs.stored(name)
        if stored is None or any(each.first_offset <= offset < each.next_offset for _, each in stored.damage()):
            return
        self._suspect(name, stored.segments.floor(offset), None)

    def _suspect(self, name: TopicPartition, segment: Segment, position: int | None) -> None:
        if position is None or not any(
            each.start <= position < max(each.end, each.start + 1) for each in segment.damage
        ):
            self._suspects[name, segment] = position
            self._wakeup.set()

    def on_damage(self, access: SegmentAccess, damage: Damage) -> None:
        """Record damage whose extent is known."""
        if damage in access.segment.damage:
            return
        stored = access.current()
        if stored is not None and not damage.size:
            add_missing_after(stored, access.segment, damage.first_offset, damage.next_offset)
            self._note_missing(access.name)
            self._wakeup.set()
            return
        access.segment.add_damage(damage)
        self._damaged[access.name] = None
        self._wakeup.set()
        log.error(
            "%s: %s corrupt (bytes %d to %d of %s) and not served until repaired",
            access.name,
            f"{offsets_text(damage.first_offset, damage.next_offset)} are" if damage.has_offsets else "extra bytes are",
            damage.start,
            damage.end,
            self._logs.disk.full_path(access.segment.path(names.LOG_SUFFIX)),
        )

    # For the operator.

    def damaged_ranges(self) -> list[DamagedRange]:
        """Return the offsets that are known to be damaged and are not repaired yet."""
        ranges = []
        for name in sorted({*self._damaged, *self._logs.corrupt}):
            stored, lost = self._logs.stored(name), self._lost.of(name)
            found = [
                lost.get(each.first_offset, DamagedRange(name, each.first_offset, each.next_offset, False))
                for _, each in ([] if stored is None else stored.damage())
                if each.has_offsets
            ]
            if not found and stored is not None and not stored.is_loaded:
                found = list(lost.values()) or [DamagedRange(name, 0, max(stored.end_offset, 1), False)]
            ranges += found
        return ranges

    def give_up(self, name: TopicPartition, first_offset: int, next_offset: int) -> None:
        """Remove a damaged range from the log, unless the next round finds a copy. Raises KafkaError."""
        self._lost.give_up(name, first_offset, next_offset)
        self._wakeup.set()

    # Rounds.

    async def _run(self) -> None:
        while True:
            try:
                await self._round()
            except OSError as error:
                self._replicas.on_storage_error(error)
                await self._clock.sleep_ms(RETRY_MS)
            if self._damaged or self._logs.corrupt or self._logs.replaced.directories:
                await self._wakeup.wait_at_most(self._clock, RETRY_MS)
            else:
                await self._wakeup.wait()
            await self._clock.sleep_ms(PAUSE_MS)

    async def _round(self) -> None:
        while self._vanished:
            await self._recover_vanished(self._vanished.popitem()[0])
        while self._suspects:
            (name, segment), position = self._suspects.popitem()
            await self._locate(SegmentAccess(self._logs, name, segment), position)
        for name in tuple(self._logs.corrupt):
            self._note_missing(name)
            await self._locate_load_failure(name)
        for name in tuple(self._damaged):
            await self._repair_log(name)
        for directory, key in tuple(self._logs.replaced.directories.items()):
            if self._is_replaced(key):
                self._logs.delete_replaced(directory)

    async def _recover_vanished(self, name: TopicPartition) -> None:
        if name in self._logs.corrupt:
            self._replicas.reload(name)
        elif name in self._logs.logs and not await self._file_watch.recover(name):
            self._recover_at_restart(str(name), f"{name}: an index of aborted transactions is missing")
        self._note_missing(name)

    def _is_replaced(self, key: TopicIdPartition) -> bool:
        """Return whether this broker has fetched all committed records of a partition again, or is no replica."""
        image, partition = self._replicas.image, self._replicas.find(key)
        state = image.partition(*key)
        if state is None:
            return key.topic_id in image.removed_topic_ids
        return self._broker_id not in state.replicas or (partition is not None and self._broker_id in state.isr)

    async def _repair_log(self, name: TopicPartition) -> None:
        stored, replica = self._logs.stored(name), self._replica(name)
        if stored is None or not (stored.damage() or stored.segments.missing()):
            self._damaged.pop(name, None)
            self._lost.forget(name)
            return
        if replica is None:
            return
        known = [(SegmentAccess(self._logs, name, each), damage) for each, damage in stored.damage()]
        for access, damage in known:
            if not access.segment.is_missing:
                await self._repair(replica, access, damage)
        stored = self._logs.stored(name)
        if stored is not None and stored.segments.missing() and self._replica(name) is not None:
            await self._missing.restore(replica)
            self._hand_over_if_blocked(replica)

    def _replica(self, name: TopicPartition) -> Replica | None:
        """Return None unless the metadata has the partition that the log of `name` belongs to."""
        topic = self._replicas.image.topic(name.topic)
        if topic is None or name.partition >= len(topic.partitions) or not self._logs.belongs_to(name, topic.topic_id):
            return None
        state = topic.partitions[name.partition]
        others = tuple(each for each in dict.fromkeys((*state.isr, *state.replicas)) if each != self._broker_id)
        return Replica(name, TopicIdPartition(topic.topic_id, name.partition), state, others)

    def _hand_over_if_blocked(self, replica: Replica) -> None:
        """Let another replica lead if records are lost that the followers in sync still wait for."""
        name, has_successor = replica.name, not set(replica.others).isdisjoint(replica.state.isr)
        for lost in self._lost.of(name).values():
            if has_successor and lost.is_lost and self._blocks_replication(name, lost.first_offset):
                self._restart(f"{name}: offset {lost.first_offset} was lost before it was replicated")

    async def _locate(self, access: SegmentAccess, position: int | None) -> None:
        """Record the damage at `position`, or all damage in the segment if that is None."""
        segment = access.segment
        if access.current() is None:
            return
        start, offset = (0, segment.base_offset) if position is None else segment.indexed_start_before(position)
        while (checked := await when_cached(self._logs.files, partial(access.check, start, offset))) is not None:
            stored = access.current()
            assert stored is not None
            if checked.damage is not None and (stored.is_loaded or checked.damage.first_offset < stored.end_offset):
                self.on_damage(access, checked.damage)
            start, offset = checked.position, checked.offset
            if checked.is_at_end or (position is not None and start > position):
                return
            await self._clock.sleep_ms(PAUSE_MS)

    async def _locate_load_failure(self, name: TopicPartition) -> None:
        """Record the damage that kept a log from being loaded. If there is none to repair, fetch the whole log."""
        stored, error = self._logs.stored(name), self._logs.corrupt.get(name)
        if stored is None or error is None or any(not segment.is_missing for segment, _ in stored.damage()):
            return
        for segment in tuple(stored.segments):
            if segment.path(names.LOG_SUFFIX) == error.path and not segment.is_missing:
                await self._locate(SegmentAccess(self._logs, name, segment), None)
        if not (stored.damage() or stored.segments.missing()):
            self._replicas.refetch(name)

    async def _repair(self, replica: Replica, access: SegmentAccess, damage: Damage) -> None:
        name, stored = access.name, access.current()
        if stored is None:
            return
        # The producer state of a log that is not loaded may depend on deleted records.
        offset = max(damage.first_offset, stored.start_offset if stored.is_loaded else 0)
        if offset > damage.first_offset:
            # The deleted offsets become a gap, which readers would skip if a crash lowered the log start offset again.
            await self._checkpointer.write(self._logs.log_starts)
            if (stored := access.current()) is None:
                return
        while offset < damage.next_offset:
            responses = await self._request_copies(replica, offset, damage)
            stored = access.current()
            if stored is None or damage not in access.segment.damage:
                return
            copies = [copy for copy in responses.values() if copy is not None]
            usable = [
                part for copy in copies if (part := usable_part(stored, access.segment, damage, copy)) is not None
            ]
            if usable:
                best = max(usable, key=lambda copy: _rank(copy, damage))
                if not stored.is_loaded and is_stored_already(access.segment, damage, best.batches):
                    # Without the leader epoch checkpoint, an epoch that is too high makes the next batch look damaged.
                    self._replicas.refetch(name)
                else:
                    await self._replace(access, stored, damage, best)
                return
            if disputes_epochs(stored, access.segment, damage, copies):
                self._recover_at_restart(str(name), f"{name}: {names.LEADER_EPOCH_CHECKPOINT} is corrupt")
                return
            given_up_until = self._lost.take_given_up(name, offset)
            if given_up_until is None:
                self._on_no_copy(replica, stored, damage, offset, responses)
                return
            offset = given_up_until
        access.segment.txn_index.forget(damage.first_offset, damage.next_offset)
        await self._replace(access, stored, damage, Copy(b"", damage.next_offset))

    async def _request_copies(self, replica: Replica, offset: int, damage: Damage) -> dict[int, Copy | None]:
        """Ask the other replicas, those in sync first, until one has a copy of exactly the damaged size."""
        responses: dict[int, Copy | None] = {}
        for broker_id in replica.others:
            copy = responses[broker_id] = await self._copies.request(broker_id, replica.key, offset, damage.next_offset)
            if copy is not None and _fits_exactly(copy, damage) and broker_id in replica.state.isr:
                break
        return responses

    async def _replace(self, access: SegmentAccess, stored: StoredLog, damage: Damage, copy: Copy) -> None:
        """Write `copy` in place of the damaged bytes. If it covers only their first offsets, the rest stays damaged."""
        name, segment, batches = access.name, access.segment, copy.batches
        is_complete, leaves_gaps = copy.next_offset >= damage.next_offset, has_gaps(copy, damage.first_offset)
        may_be_compacted = stored.is_loaded and not segment.dense
        if leaves_gaps:
            self._logs.allow_gaps(name)
        is_prefix = not is_complete and len(batches) < damage.size and is_stored_alike(segment, damage, batches)
        # Positions of other damage in this segment change with a splice, so the segment is then checked as a whole.
        recheck_at = None
        if _fits_exactly(copy, damage) or is_prefix:
            recheck_at = damage.start
            segment.overwrite(damage, batches)
            await self._flusher.sync(SyncDue(paths=(segment.path(names.LOG_SUFFIX),)))
        else:
            if leaves_gaps and damage.first_offset < stored.end_offset <= copy.next_offset:
                batches = _with_batch_at_end_offset(stored, batches)
            end = damage.end if is_complete else damage.start
            # Compaction removes aborted batches together with their entries in the transaction index. If the copy
            # brings such batches back, they count as committed until that index is rebuilt.
            must_rebuild = may_be_compacted and _has_transactional_records(batches)
            if must_rebuild:
                self._logs.force_full_recovery(segment.path(names.LOG_SUFFIX))
            if not await access.splice(damage.start, end, batches, self._flusher, self._clock):
                return
            if must_rebuild:
                self._go_offline_and_restart(name, f"{name}: its transaction index must be rebuilt after a repair")
        self._lost.on_repaired(name, damage)
        if copy.batches:
            self._repaired_ranges += 1
            self._repaired_bytes += len(copy.batches)
            log.warning(
                "%s: %s are repaired from another replica", name, offsets_text(damage.first_offset, copy.next_offset)
            )
        if stored.is_loaded:
            self._suspect(name, segment, recheck_at)
        elif self._logs.stored(name) is stored:
            self._replicas.reload(name)
            self._wakeup.set()

    def _on_no_copy(
        self, replica: Replica, stored: StoredLog, damage: Damage, offset: int, responses: dict[int, Copy | None]
    ) -> None:
        """Handle a round in which no replica had a usable copy of `offset`."""
        name, state = replica.name, replica.state
        undamaged = {broker for broker, copy in responses.items() if copy is not None and copy.damaged_until < 0}
        if not stored.is_loaded:
            leader_cannot_help = state.leader in undamaged or self._copies.serves_none(state.leader)
            if leader_cannot_help and self._replicas.refetch(name):
                return
        elif self._blocks_replication(name, offset) and undamaged.intersection(state.isr):
            self._restart(f"{name}: offset {offset} was corrupt before it was replicated, so another replica must lead")
            return
        self._lost.on_no_copy(name, damage, offset, responses)

    def _blocks_replication(self, name: TopicPartition, offset: int) -> bool:
        """Return whether this broker leads the partition, and `offset` is not committed yet."""
        return any(each.log.partition == name and offset >= each.high_watermark for each in self._replicas.leaders())

    def _go_offline_and_restart(self, name: TopicPartition, reason: str) -> None:
        for partition in self._replicas.partitions():
            if partition.log.partition == name:
                partition.go_offline(reason)
        self._restart(reason)

    def _recover_at_restart(self, path: str, reason: str) -> None:
        """Rebuild everything that is derived from the batches of the log that contains `path`."""
        self._logs.force_full_recovery(path)
        name = names.parse_partition_directory(path.partition("/")[0])
        if name is not None and name in self._logs.corrupt:
            self._replicas.reload(name)
        else:
            self._restart(reason)


def _fits_exactly(copy: Copy, damage: Damage) -> bool:
    return copy.next_offset >= damage.next_offset and len(copy.batches) == damage.size


def _has_transactional_records(batches: bytes) -> bool:
    return any(
        header.is_transactional and not header.is_control and header.record_count
        for _, header in iterate_batches(batches)
    )


def _rank(copy: Copy, damage: Damage) -> tuple[bool, int, int]:
    """Prefer the copy that is compacted as this replica was, then the one with more offsets, then the smaller one."""
    return _fits_exactly(copy, damage), copy.next_offset, -len(copy.batches)


def _with_batch_at_end_offset(stored: StoredLog, batches: bytes) -> bytes:
    """Return `batches` with an empty batch added if none of them has the offset before `stored.end_offset`.

    A log must not end in a gap, and recovery takes a gap across the recovery point for a corrupt base offset.
    """
    offset, position = stored.end_offset - 1, len(batches)
    for at, header in iterate_batches(batches):
        if header.last_offset >= offset:
            if header.base_offset <= offset:
                return batches
            position = at
            break
    empty = build_empty_batch(offset, offset + 1, max(stored.epochs.epoch_of(offset), 0))
    return batches[:position] + empty + batches[position:]
