"""One attempt to repair one log, with what the other replicas have now.

A copy that is exactly what the damaged bytes were is written in place. Otherwise the segment is written anew from its
intact batches and the copies. If tombstones were removed here and there at different times, copies must not be mixed
with this log's batches, and all segments up to that point are taken from one replica.
"""

import logging
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from typing import NamedTuple

from broker.log import names
from broker.log.catalog.entry import Damage, Purge
from broker.log.lost_markers import LostMarkers
from broker.log.partition_log import PartitionLog
from broker.log.producers.replay import Replay
from broker.log.storage.damage import COPY_BYTES, Copy, fits_in_place
from broker.log.storage.segment import RELATIVE_MAX, Segment, SegmentState
from broker.log.storage.steps import Batch, SyncDue, read_batches
from broker.log.storage.writer import SegmentWriter
from broker.maintenance.repair.sources import GivenUp, Sources, Unavailable, given_up_in
from broker.maintenance.step_runner import LogChanged, StepRunner
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches, parse_header
from cluster.records.record import build_empty_batch
from cluster.seams import Buffer

log = logging.getLogger(__name__)


class DamagedRange(NamedTuple):
    """Offsets that this replica cannot serve. `next_offset` is exclusive."""

    partition: TopicPartition
    first_offset: int
    next_offset: int
    #: Whether all other replicas have responded that they have no intact copy either.
    is_lost: bool


def offsets_text(first_offset: int, next_offset: int) -> str:
    return f"offsets {first_offset} to {next_offset - 1}"


class RepairAttempt:
    """`runner_for` returns a runner for work on some segments of the log."""

    def __init__(
        self, partition_log: PartitionLog, sources: Sources, runner_for: Callable[[Sequence[Segment]], StepRunner]
    ) -> None:
        self._log = partition_log
        self._sources = sources
        self._runner_for = runner_for
        #: The offsets of which no copy was found, and the sizes of the copies that were written.
        self.without_copy: list[DamagedRange] = []
        self.copied: list[int] = []

    async def run(self) -> None:
        """Raises LogChanged and OSError."""
        to_remove = self._log.to_remove
        spans = given_up_in(self._log, to_remove)
        for segment in tuple(self._log.segments):
            must_rewrite = segment.state is SegmentState.UNLINKED or any(
                _has_intact_offsets(segment, span.first_offset, span.next_offset) for span in spans
            )
            if (must_rewrite or segment.damage) and self._log.segments.has(segment):
                await self._repair(segment, must_rewrite=must_rewrite)
        if to_remove:
            self._log.on_removed(to_remove)

    async def _repair(self, segment: Segment, *, must_rewrite: bool) -> None:
        runner, sources = self._runner_for([segment]), self._sources
        for damage in self._damage_in(segment):
            await self._repair_in_place(segment, damage, runner)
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
                return
            batches, offset = batches + piece.batches, piece.next_offset
        given_up = given_up_in(self._log, self._log.given_up)
        is_given_up = any(span.first_offset < offset and damage.first_offset < span.next_offset for span in given_up)
        if damage in segment.damage and not is_given_up and fits_in_place(segment, self._log.epochs, damage, batches):
            segment.overwrite(damage, batches)
            self._on_copied(damage.first_offset, damage.next_offset, len(batches))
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
            end_offset = max(history.purge.offset, self._log.purge.offset, damaged.next_offset)
            segments = [each for each in self._log.segments if each.base_offset < min(end_offset, each.next_offset)]
            is_candidate = broker not in self._sources.compatible(damage.first_offset)
            if (
                is_candidate
                and await self._missing_of(damage, [broker], runner) is None
                and await self._rewrite(segments, broker)
            ):
                self.without_copy.clear()
                return True
        return False

    async def _rewrite(self, old: list[Segment], only_from: int | None) -> list[Segment]:
        """Replace `old` and return the new segments. With `only_from`, return none unless that replica has all."""
        partition_log = self._log
        # The markers for offsets that are given up depend on the whole log.
        runner = self._runner_for(tuple(partition_log.segments) if partition_log.given_up else old)
        self._runner_for(old).check()
        partition_log.seal(old[-1])
        rewrite = _Rewrite(partition_log, self._sources, runner, only_from)
        with ExitStack() as stack:
            writers = []
            for segment in old:
                writers.append(stack.enter_context(closing(partition_log.stage_segment(segment.base_offset))))
                if not await rewrite.write(segment, writers[-1]):
                    return []
            if not await self._sources.are_unchanged(rewrite.senders, old[0].base_offset):
                raise LogChanged
            runner.check()
            purge = partition_log.purge
            if only_from is not None:
                offset, stamp = self._sources.histories[only_from].purge
                purge = Purge(min(offset, old[-1].next_offset), stamp)
            await self._install(old, writers, purge, has_given_up=bool(rewrite.given_up))
        for first_offset, next_offset, size in rewrite.copied:
            self._on_copied(first_offset, next_offset, size)
        for line in rewrite.given_up:
            log.warning("%s: %s", partition_log.partition, line)
        self._runner_for([writer.segment for writer in writers]).check()
        return [writer.segment for writer in writers]

    async def _install(
        self, old: list[Segment], writers: list[SegmentWriter], purge: Purge, *, has_given_up: bool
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
        await partition_log.replace_segments(old, new, purge).wait()

    def _on_copied(self, first_offset: int, next_offset: int, size: int) -> None:
        self.copied.append(size)
        log.warning(
            "%s: %s are repaired from another replica", self._log.partition, offsets_text(first_offset, next_offset)
        )


class _Rewrite:
    """Writes segments anew. With `only_from`, none of their own batches is used."""

    def __init__(
        self, partition_log: PartitionLog, sources: Sources, runner: StepRunner, only_from: int | None
    ) -> None:
        self._log = partition_log
        self._sources = sources
        self._runner = runner
        self._only_from = only_from
        self._spans = given_up_in(partition_log, partition_log.given_up)
        #: The producer state after the batches written so far. It is kept only in segments with offsets to give up.
        self._replay: Replay | None = None
        #: The replicas whose copies are used, the offsets and size of each copied range, and what was given up.
        self.senders: set[int] = set()
        self.copied: list[tuple[int, int, int]] = []
        self.given_up: list[str] = []

    async def write(self, old: Segment, writer: SegmentWriter) -> bool:
        partition_log, end_offset, self._replay = self._log, old.next_offset, None
        if any(span.first_offset < end_offset and old.base_offset < span.next_offset for span in self._spans):
            self._replay = partition_log.replay_towards(old.base_offset)
            await self._runner.run(self._replay.run(old.base_offset))
        whole = [Damage(0, old.size, old.base_offset, end_offset)]
        for item in read_batches(old, partition_log.epochs) if self._only_from is None else whole:
            if isinstance(item, Batch):
                await self._add(writer, item.data)
            elif not isinstance(item, Damage):
                await self._runner.step(item)
            elif not await self._fill(writer, item):
                return False
        if writer.next_offset < end_offset == partition_log.log_end_offset:
            # Readers reach the log end offset only through a batch that ends there.
            writer.add(
                build_empty_batch(end_offset - 1, end_offset, max(partition_log.epochs.epoch_of(end_offset - 1), 0))
            )
        # The markers in a hole are known from the old index alone, which holds if compaction has not thinned it out.
        aborted = old.txn_index.entries()
        if writer.segment.holes and aborted is not None and not old.gap_index.checksum.size:
            writer.segment.txn_index.rewrite(aborted)
        elif writer.has_transactions or writer.segment.holes:
            writer.segment.txn_index.invalidate()
        await self._runner.run(writer.finish(end_offset))
        return True

    async def _fill(self, writer: SegmentWriter, damage: Damage) -> bool:
        offset = damage.first_offset
        brokers = self._sources.compatible(offset) if self._only_from is None else [self._only_from]
        while (first_offset := max(offset, self._log.log_start_offset)) < damage.next_offset:
            piece, sender = await self._sources.piece(offset, damage.next_offset, brokers)
            self._runner.check()
            if isinstance(piece, Copy) and piece.batches:
                first_offset = min(first_offset, parse_header(piece.batches).base_offset)
                if max(writer.size + len(piece.batches), piece.next_offset - writer.segment.base_offset) > RELATIVE_MAX:
                    piece = Unavailable(damage.next_offset, False)
            # As a gap, deleted offsets would not end the transactions before them.
            writer.add_hole(offset, first_offset)
            if isinstance(piece, Copy) and sender is not None:
                size_before = writer.size
                for position, header in iterate_batches(piece.batches):
                    await self._add(writer, memoryview(piece.batches)[position : position + header.size])
                    await self._runner.step(None)
                self._note_copy(sender, first_offset, piece.next_offset, writer.size - size_before)
            elif self._only_from is not None:
                return False
            elif isinstance(piece, GivenUp):
                await self._give_up(writer, first_offset, piece.next_offset)
            else:
                writer.add_hole(first_offset, piece.next_offset)
            offset = piece.next_offset
        writer.add_hole(offset, damage.next_offset)
        return True

    def _note_copy(self, sender: int, first_offset: int, next_offset: int, size: int) -> None:
        self.senders.add(sender)
        if self.copied and self.copied[-1][1] == first_offset:
            first_offset, _, earlier_size = self.copied.pop()
            size += earlier_size
        if size:
            self.copied.append((first_offset, next_offset, size))

    async def _give_up(self, writer: SegmentWriter, first_offset: int, next_offset: int) -> None:
        if self._replay is None:
            # The offsets were given up after this rewrite had begun.
            raise LogChanged
        markers = LostMarkers(self._log, self._replay.states, first_offset, next_offset)
        await self._runner.run(markers.steps())
        for batch in markers.batches:
            await self._add(writer, batch)
        self.given_up.append(f"{offsets_text(first_offset, next_offset)} are given up, as the operator requested")
        self.given_up += [
            f"the outcome of the transaction of producer {producer} at offset {first_offset} is lost with them"
            for producer in markers.unknown
        ]

    async def _add(self, writer: SegmentWriter, batch: Buffer) -> None:
        if self._replay is not None:
            header = parse_header(batch)
            is_given_up = any(span.first_offset <= header.last_offset < span.next_offset for span in self._spans)
            if is_given_up and not header.is_control:
                return
            self._replay.apply(header, batch)
        if (due := writer.add(batch)) is not None:
            await self._runner.step(due)


def _has_intact_offsets(segment: Segment, first_offset: int, next_offset: int) -> bool:
    first_offset, next_offset = max(first_offset, segment.base_offset), min(next_offset, segment.next_offset)
    is_damaged = any(each.first_offset <= first_offset and next_offset <= each.next_offset for each in segment.damage)
    return first_offset < next_offset and not is_damaged
