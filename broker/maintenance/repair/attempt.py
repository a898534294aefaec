"""One attempt to repair one log, with what the other replicas have now.

A copy that is exactly what the damaged bytes were is written in place. Otherwise the segment is written anew from its
intact batches and the copies. If tombstones were removed here and there at different times, copies must not be mixed
with this log's batches, and all segments up to that point are taken from one replica.
"""

import logging
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing

from broker.log import names
from broker.log.catalog.entry import Damage, Purge
from broker.log.deletion import delete, reasons
from broker.log.partition_log import PartitionLog
from broker.log.storage.damage import COPY_BYTES, Copy, repair_in_place
from broker.log.storage.segment import Segment, SegmentState
from broker.log.storage.steps import SyncDue
from broker.log.storage.writer import SegmentWriter
from broker.maintenance.repair.ranges import DamagedRange, offsets_text
from broker.maintenance.repair.rewrite import Rewrite, SoleSource
from broker.maintenance.repair.sources import Sources, Unavailable, given_up_in
from broker.maintenance.step_runner import LogChanged, StepRunner
from cluster.seams import WouldBlock

log = logging.getLogger(__name__)


class RepairAttempt:
    """`runner_for` returns a runner for work on some segments of the log."""

    def __init__(
        self, partition_log: PartitionLog, sources: Sources, runner_for: Callable[[Sequence[Segment]], StepRunner]
    ) -> None:
        self._log = partition_log
        self._sources = sources
        self._runner_for = runner_for
        #: The offsets below this one are not damaged: this replica has deleted them before its leader.
        self._deleted_end_offset = max(
            (it.next_offset for it in partition_log.segments if it.was_deleted_early), default=0
        )
        #: The offsets of which no copy was found, and the sizes of the copies that have replaced damage.
        self.without_copy: list[DamagedRange] = []
        self.copied: list[int] = []
        #: Whether some of those offsets have a copy, on a replica that is compacted differently and incomplete too.
        self.has_unusable_copy = False

    async def run(self) -> None:
        """Raises LogChanged and OSError."""
        to_remove = self._log.to_remove
        spans = given_up_in(self._log, to_remove)
        for segment in tuple(self._log.segments):
            # Given-up batches are removed even if they are corrupt: an older copy of the file may have them intact.
            must_rewrite = segment.state is SegmentState.UNLINKED or any(
                span.first_offset < segment.next_offset and segment.base_offset < span.next_offset for span in spans
            )
            if (must_rewrite or segment.damage) and self._log.segments.has(segment):
                await self._repair(segment, must_rewrite=must_rewrite)
        if to_remove:
            self._log.on_removed(to_remove)

    async def _repair(self, segment: Segment, *, must_rewrite: bool) -> None:
        runner, sources = self._runner_for([segment]), self._sources
        tried: set[Damage] = set()
        while untried := [damage for damage in self._damage_in(segment) if damage not in tried]:
            tried.add(untried[0])
            await self._repair_in_place(segment, untried[0], runner)
        for damage in self._damage_in(segment):
            if must_rewrite or await self._missing_of(damage, sources.compatible(damage.first_offset), runner) is None:
                must_rewrite = True
                break
        if must_rewrite:
            (segment,) = await self._rewrite([segment], None)
            runner = self._runner_for([segment])
        for damage in self._damage_in(segment):
            missing = await self._missing_of(damage, list(sources.histories), runner)
            if missing is None and await self._copy_from_one_replica(segment, damage, runner):
                return
            self.has_unusable_copy |= missing is None
            first_offset = max(damage.first_offset, self._log.log_start_offset)
            self.without_copy += missing or [DamagedRange(self._log.partition, first_offset, damage.next_offset, False)]

    def _damage_in(self, segment: Segment) -> list[Damage]:
        return [damage for damage in segment.damage if damage.next_offset > self._log.log_start_offset]

    async def _repair_in_place(self, segment: Segment, damage: Damage, runner: StepRunner) -> None:
        batches, offset = b"", damage.first_offset
        while offset < damage.next_offset and len(batches) < damage.size <= COPY_BYTES:
            piece, _ = await self._sources.piece(offset, damage.next_offset, list(self._sources.histories))
            runner.check()
            if not isinstance(piece, Copy):
                break
            batches, offset = batches + piece.batches, piece.next_offset
        given_up = given_up_in(self._log, self._log.given_up)
        is_given_up = any(span.first_offset < offset and damage.first_offset < span.next_offset for span in given_up)
        if damage not in segment.damage or is_given_up:
            return
        if (repaired := repair_in_place(segment, self._log.epochs, damage, batches)) is not None:
            self._on_copied(repaired.first_offset, repaired.next_offset, repaired.size)
            await runner.step(SyncDue(paths=(segment.path(names.LOG_SUFFIX),), directories=(self._log.directory,)))

    async def _missing_of(self, damage: Damage, brokers: list[int], runner: StepRunner) -> list[DamagedRange] | None:
        """Return the offsets of `damage`, or None if a rewrite with copies from `brokers` would cure some of it."""
        missing, offset = [], damage.first_offset
        while (first_offset := max(offset, self._log.log_start_offset)) < damage.next_offset:
            piece, _ = await self._sources.piece(offset, damage.next_offset, brokers)
            runner.check()
            if not isinstance(piece, Unavailable):
                return None
            missing.append(DamagedRange(self._log.partition, first_offset, piece.next_offset, piece.is_lost))
            offset = piece.next_offset
        return missing or None

    async def _copy_from_one_replica(self, damaged: Segment, damage: Damage, runner: StepRunner) -> bool:
        for broker, history in self._sources.histories.items():
            is_compatible = broker in self._sources.compatible(damage.first_offset)
            if is_compatible or await self._missing_of(damage, [broker], runner) is not None:
                continue
            # Appends and deletions move the tail's start. The segments, their batches and the purge must agree on it.
            source = SoleSource(broker, self._sources.own_tail_start(broker))
            end_offset = max(history.purge.offset, self._log.purge.offset, damaged.next_offset)
            end_offset = min(end_offset, source.own_tail_start)
            segments = [each for each in self._log.segments if each.base_offset < min(end_offset, each.next_offset)]
            if damaged in segments and await self._rewrite(segments, source):
                self.without_copy, self.has_unusable_copy = [], False
                return True
        return False

    async def _rewrite(self, old: list[Segment], only_from: SoleSource | None) -> list[Segment]:
        """Replace `old` and return the new segments. With `only_from`, return none unless that replica has all."""
        partition_log = self._log
        # The markers for offsets that are given up depend on the whole log.
        runner = self._runner_for(tuple(partition_log.segments) if partition_log.given_up else old)
        self._runner_for(old).check()
        partition_log.seal(old[-1])
        rewrite = Rewrite(partition_log, self._sources, runner, only_from)
        with ExitStack() as stack:
            writers = []
            for segment in old:
                writers.append(stack.enter_context(closing(partition_log.stage_segment(segment.base_offset))))
                if not await rewrite.write(segment, writers[-1]):
                    return []
            reason = reasons.Repaired(rewrite.spans)
            await self._rescue(old, reason, runner)
            if not await self._sources.are_unchanged(rewrite.senders, old[0].base_offset):
                raise LogChanged
            runner.check()
            purge = partition_log.purge
            if only_from is not None:
                offset, stamp = self._sources.histories[only_from.broker].purge
                purge = Purge(min(offset, old[-1].next_offset, only_from.own_tail_start), stamp)
            await self._install(old, writers, reason, purge, has_given_up=rewrite.has_given_up)
        for first_offset, next_offset, size in rewrite.copied:
            self._on_copied(first_offset, next_offset, size)
        for line in rewrite.given_up:
            log.warning("%s: %s", partition_log.partition, line)
        self._runner_for([writer.segment for writer in writers]).check()
        return [writer.segment for writer in writers]

    async def _rescue(self, old: list[Segment], reason: reasons.Repaired, runner: StepRunner) -> None:
        while True:
            try:
                delete.prepare_repair(self._log, old, reason)
            except WouldBlock as blocked:
                await runner.step(SyncDue(jobs=(blocked.job,)))
            else:
                return

    async def _install(
        self,
        old: list[Segment],
        writers: list[SegmentWriter],
        reason: reasons.Repaired,
        purge: Purge,
        *,
        has_given_up: bool,
    ) -> None:
        partition_log, new = self._log, [writer.segment for writer in writers]
        is_changed = has_given_up or [each.size for each in old] != [each.size for each in new]
        if has_given_up or (is_changed and any(each.gap_index.checksum.size for each in (*old, *new))):
            # The copies may be less compacted, and have aborted records that later indexes no longer name.
            for segment in partition_log.segments.from_offset(old[-1].next_offset):
                if segment.txn_index.size or any(writer.has_transactions for writer in writers):
                    segment.txn_index.invalidate()
        if is_changed:
            partition_log.set_clean_end(min(partition_log.clean_end_offset, old[0].base_offset))
        await delete.by_replacement(partition_log, old, new, reason, purge).wait()

    def _on_copied(self, first_offset: int, next_offset: int, size: int) -> None:
        if next_offset > self._deleted_end_offset:
            self.copied.append(size)
        log.warning(
            "%s: %s are repaired from another replica", self._log.partition, offsets_text(first_offset, next_offset)
        )
