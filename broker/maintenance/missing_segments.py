"""Restores missing segments from the other replicas. No record above the log start offset is removed for that.

A loaded log serves all its other offsets meanwhile. A log whose end or producer state depends on the missing segments
stays offline until they are restored, or until all replicas have responded that they lack them too.
"""

import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from broker.log.damage import Copy, StoredLog, has_gaps, usable_part
from broker.log.history import Witness, with_history
from broker.log.log_dir import LogDir
from broker.log.producer_state import ProducerStates
from broker.log.rebuild import SegmentRebuild, split_missing
from broker.log.scan import Damage
from broker.log.segment import Segment
from broker.maintenance.checkpointer import Checkpointer
from broker.maintenance.lost_ranges import LostRanges, offsets_text
from broker.maintenance.replica_copies import ReplicaCopies
from broker.maintenance.segment_access import SegmentAccess
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.image import PartitionImage
from cluster.records.batch import parse_header
from cluster.records.record import build_empty_batch

log = logging.getLogger(__name__)

Responses = Mapping[int, Copy | None]


class Replica(NamedTuple):
    """A replica of this broker, and what the metadata said about its partition when a round began."""

    name: TopicPartition
    key: TopicIdPartition
    state: PartitionImage
    #: The other replicas, those in sync first.
    others: tuple[int, ...]


class MissingSegments:
    """All methods raise OSError."""

    def __init__(
        self,
        *,
        logs: LogDir,
        replicas: ReplicaManager,
        copies: ReplicaCopies,
        lost: LostRanges,
        flusher: Flusher,
        checkpointer: Checkpointer,
    ) -> None:
        self._logs = logs
        self._replicas = replicas
        self._copies = copies
        self._lost = lost
        self._flusher = flusher
        self._checkpointer = checkpointer
        #: Totals since the process started.
        self.restored_segments = 0
        self.restored_bytes = 0

    async def restore(self, replica: Replica) -> None:
        """Restore as much as the other replicas have now."""
        name, stored = replica.name, self._logs.stored(replica.name)
        assert stored is not None
        if not stored.is_loaded and self._replicas.is_out_of_sync(name) and stored.segments.active.is_missing:
            self._follow_from_missing_end(replica, stored)
            return
        self._logs.restore_directory(name, replica.key.topic_id)
        if not await self._learn_history(replica, stored):
            return
        offset, transactions = 0, None
        while (access := self._next_missing(name, stored, offset)) is not None:
            is_adjacent = access.segment.base_offset == offset
            offset, transactions = await self._restore_start(replica, access, transactions if is_adjacent else None)
        if not stored.is_loaded:
            self._load_if_settled(replica, stored)
        elif (partition_log := self._logs.logs.get(name)) is not None:
            partition_log.delete_missing_below_start()

    def _current(self, name: TopicPartition, earlier: StoredLog) -> StoredLog | None:
        """Return the log as it is now, or None if it has been deleted, replaced or loaded since `earlier`."""
        stored = self._logs.stored(name)
        return stored if stored is not None and stored.segments is earlier.segments else None

    def _next_missing(self, name: TopicPartition, earlier: StoredLog, offset: int) -> SegmentAccess | None:
        stored = self._current(name, earlier)
        for segment, damage in () if stored is None else stored.damage():
            if segment.is_missing and segment.base_offset >= offset and damage.has_offsets:
                return SegmentAccess(self._logs, name, segment)
        return None

    # --- Logs that are not loaded

    def _follow_from_missing_end(self, replica: Replica, stored: StoredLog) -> None:
        """Let the log end where its last segments are missing. A follower that is out of sync just fetches them."""
        name, segments = replica.name, stored.segments
        if not any(segment.size for segment in segments):
            self._replicas.refetch(name)
            return
        missing = []
        while segments.active.is_missing:
            missing.append(segments.pop_last())
        end_offset = missing[-1].base_offset
        log.warning("%s: the segments from offset %d on are missing, and are fetched again", name, end_offset)
        self._logs.lower_recovery_point(name, end_offset)
        for segment in missing:
            segment.removal().run_now()
        _create_empty(missing[-1].sibling(end_offset))
        self._replicas.reload(name)

    async def _learn_history(self, replica: Replica, stored: StoredLog) -> bool:
        """Find the leader epochs of the missing segments, and the end of the log. Return False if they stay unknown."""
        name, state = replica.name, replica.state
        if stored.epochs_known_until is None:
            return True
        histories = {broker: await self._copies.request_history(broker, replica.key) for broker in replica.others}
        if self._current(name, stored) is None:
            return False
        witnesses = [
            Witness(history, broker == state.leader, broker in state.isr or broker in state.elr)
            for broker, history in histories.items()
            if history is not None
        ]
        has_all = len(witnesses) == len(histories) or self._lost.is_any_given_up(name)
        known = with_history(stored, witnesses, has_all_witnesses=has_all)
        if known is None:
            if not self._replicas.refetch(name):
                silent = {broker: None for broker, history in histories.items() if history is None}
                for segment in stored.segments.missing():
                    self._lost.on_no_copy(name, segment.damage[0], segment.base_offset, silent)
            return False
        last = known.segments.active
        if last.is_missing:
            last.mark_missing(known.end_offset)
            known.segments.is_listed = False
        self._logs.update_unloaded(name, known)
        return True

    def _load_if_settled(self, replica: Replica, earlier: StoredLog) -> None:
        """Load the log unless a replica that has not responded may still have a missing segment."""
        name, stored = replica.name, self._current(replica.name, earlier)
        if stored is None or any(not segment.is_missing for segment, _ in stored.damage()):
            return
        lost = self._lost.of(name)
        missing = [damage.first_offset for _, damage in stored.damage() if damage.has_offsets]
        if not all(offset in lost and lost[offset].is_lost for offset in missing):
            return
        last = stored.segments.active
        if last.is_missing:
            _create_empty(last.sibling(stored.end_offset))
        self._replicas.reload(name, accepts_missing=bool(stored.segments.missing()))

    # --- Copying

    async def _restore_start(
        self, replica: Replica, access: SegmentAccess, transactions: ProducerStates | None
    ) -> tuple[int, ProducerStates | None]:
        """Restore a missing segment as far as copies reach.

        Return the offset at which to go on, and the rebuild's `transactions` if that is where it has ended.
        """
        name, segment = replica.name, access.segment
        damage = segment.damage[0]
        copy, responses = await self._request_copy(replica, access, damage)
        if (stored := access.current()) is not None:
            if copy is None:
                copy = await self._handle_no_copy(replica, access, responses)
            elif damage.first_offset < (kept_from := _first_kept_offset(stored, copy)) < damage.next_offset:
                # The deleted offsets stay missing. As a gap, they would not end the transactions before them.
                split_missing(stored, segment, kept_from)
                return kept_from, None
        stored = access.current()
        if copy is None or stored is None:
            return segment.damage[0].next_offset if stored is not None else damage.next_offset, None
        rebuild = SegmentRebuild(self._logs.files, str(name), segment, transactions)
        try:
            while copy is not None and stored is not None:
                rebuild.append(stored, copy)
                if rebuild.is_full or rebuild.next_offset >= damage.next_offset:
                    break
                await self._flusher.sync(rebuild.unsynced())
                copy, _ = await self._request_copy(replica, access, damage._replace(first_offset=rebuild.next_offset))
                stored = access.current()
            if stored is None or not await self._install(access, stored, rebuild):
                return damage.next_offset, None
        finally:
            rebuild.abandon()
        self._lost.on_repaired(name, damage)
        return rebuild.next_offset, rebuild.transactions

    async def _request_copy(
        self, replica: Replica, access: SegmentAccess, wanted: Damage
    ) -> tuple[Copy | None, Responses]:
        """Return the best copy of the start of `wanted`, and all responses. A copy without gaps ends the search."""
        responses: dict[int, Copy | None] = {}
        best: Copy | None = None
        for broker_id in replica.others:
            if (stored := access.current()) is None:
                break
            offset = max(wanted.first_offset, stored.start_offset)
            copy = responses[broker_id] = await self._copies.request(broker_id, replica.key, offset, wanted.next_offset)
            stored = access.current()
            usable = None if copy is None or stored is None else usable_part(stored, access.segment, wanted, copy)
            if usable is not None and (best is None or len(usable.batches) > len(best.batches)):
                best = usable
                if not has_gaps(best, wanted.first_offset):
                    break
        return best, responses

    async def _handle_no_copy(self, replica: Replica, access: SegmentAccess, responses: Responses) -> Copy | None:
        """Return an empty copy if the first offsets of a missing segment are given up.

        If another replica has deleted them, raise the log start offset. Otherwise record them as unavailable.
        """
        name, segment = replica.name, access.segment
        deleted_until = await self._deleted_until(replica, responses)
        stored = access.current()
        if stored is None:
            return None
        damage = segment.damage[0]
        offset = max(damage.first_offset, stored.start_offset)
        if deleted_until > offset:
            await self._raise_start(replica, stored, min(deleted_until, damage.next_offset))
            return None
        if (given_up_until := self._lost.take_given_up(name, offset)) is not None:
            return Copy(b"", min(given_up_until, damage.next_offset))
        leader_copy = responses.get(replica.state.leader)
        leader_cannot_help = self._copies.serves_none(replica.state.leader) or (
            leader_copy is not None and leader_copy.damaged_until < 0
        )
        if not stored.is_loaded and leader_cannot_help and self._replicas.refetch(name):
            return None
        self._lost.on_no_copy(name, damage, offset, responses)
        unavailable_until = self._lost.of(name)[damage.first_offset].next_offset
        if unavailable_until < damage.next_offset:
            split_missing(stored, segment, unavailable_until)
        return None

    async def _deleted_until(self, replica: Replica, responses: Responses) -> int:
        """Return the highest log start offset of the other replicas, or 0 while one of them does not respond."""
        if any(copy is None for copy in responses.values()):
            return 0
        histories = [await self._copies.request_history(broker, replica.key) for broker in responses]
        return max((history.start_offset for history in histories if history is not None), default=0)

    async def _raise_start(self, replica: Replica, stored: StoredLog, offset: int) -> None:
        """Durably raise the log start offset to `offset`, unless the high watermark is still below `offset`."""
        name = replica.name
        if offset <= stored.start_offset:
            return
        if not stored.is_loaded:
            self._logs.update_unloaded(name, replace(stored, start_offset=offset))
        elif (partition := self._replicas.find(replica.key)) is not None and offset <= partition.high_watermark:
            partition.raise_log_start(offset)
        else:
            return
        log.warning("%s: the log now starts at %d, as another replica has deleted the missing offsets", name, offset)
        await self._checkpointer.write(self._logs.log_starts)

    async def _install(self, access: SegmentAccess, stored: StoredLog, rebuild: SegmentRebuild) -> bool:
        """Put the new segment into the log. Return False if the log has changed meanwhile."""
        name, segment, next_offset = access.name, access.segment, rebuild.next_offset
        size = rebuild.size
        if rebuild.batches_end_offset < next_offset == stored.end_offset:
            # A log must not end in a gap.
            epoch = max(stored.epochs.epoch_of(next_offset - 1), rebuild.leader_epoch, 0)
            rebuild.append(stored, Copy(bytes(build_empty_batch(next_offset - 1, next_offset, epoch)), next_offset))
        if rebuild.has_gaps:
            self._logs.allow_gaps(name)
        if next_offset < segment.damage[0].next_offset:
            split_missing(stored, segment, next_offset)
        await self._flusher.sync(rebuild.seal())
        # Offsets that were deleted during the rebuild are a gap, which readers would skip if a crash lowered the start.
        await self._checkpointer.write(self._logs.log_starts)
        # Otherwise the next start could take the rest of a missing segment for a gap.
        await self._checkpointer.write_manifest()
        if access.current() is None or not access.replace_file(partial(rebuild.install, stored)):
            return False
        await self._flusher.sync_directory(self._logs.files, str(name))
        if size:
            self.restored_segments += 1
            self.restored_bytes += size
            log.warning(
                "%s: %s are restored from another replica", name, offsets_text(segment.base_offset, next_offset)
            )
        return True


def _first_kept_offset(stored: StoredLog, copy: Copy) -> int:
    """Return the log start offset, or the base offset of the copy's first batch if the log starts inside that batch."""
    return min(stored.start_offset, parse_header(copy.batches).base_offset) if copy.batches else stored.start_offset


def _create_empty(segment: Segment) -> None:
    segment.remove_indexes()
    segment.create()
    segment.release()
