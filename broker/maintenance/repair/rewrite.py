"""Writes the segments of a repair: from intact batches, copies of other replicas, gaps and holes."""

from collections.abc import Iterator
from typing import NamedTuple

from broker.log.catalog.entry import Damage, Span
from broker.log.lost_markers import LostMarkers
from broker.log.partition_log import PartitionLog
from broker.log.producers.replay import Replay
from broker.log.storage.damage import Copy
from broker.log.storage.segment import RELATIVE_MAX, Segment
from broker.log.storage.steps import Batch, Step, read_batches
from broker.log.storage.writer import SegmentWriter
from broker.maintenance.repair.ranges import offsets_text
from broker.maintenance.repair.sources import GivenUp, Sources, Unavailable, given_up_in
from broker.maintenance.step_runner import LogChanged, StepRunner
from cluster.records.batch import iterate_batches, parse_header
from cluster.records.record import build_empty_batch
from cluster.seams import Buffer


class SoleSource(NamedTuple):
    """The replica from which all offsets below `own_tail_start` are copied."""

    broker: int
    own_tail_start: int


class Rewrite:
    """Writes segments anew. With `only_from`, their own batches are used only for a tail that it lacks."""

    def __init__(
        self, partition_log: PartitionLog, sources: Sources, runner: StepRunner, only_from: SoleSource | None
    ) -> None:
        self._log = partition_log
        self._sources = sources
        self._runner = runner
        self._only_from = only_from
        #: The offsets that are left out.
        self.spans = given_up_in(partition_log, partition_log.given_up)
        #: The producer state after the batches written so far. It is kept only in segments with offsets to give up.
        self._replay: Replay | None = None
        #: The replicas whose copies are used, the offsets and size of each copied range, and what was given up.
        self.senders: set[int] = set()
        self.copied: list[tuple[int, int, int]] = []
        self.given_up: list[str] = []
        self.has_given_up = False

    async def write(self, old: Segment, writer: SegmentWriter) -> bool:
        partition_log, end_offset, self._replay = self._log, old.next_offset, None
        if any(span.first_offset < end_offset and old.base_offset < span.next_offset for span in self.spans):
            self.has_given_up = True
            self._replay = partition_log.replay_towards(old.base_offset)
            await self._runner.run(self._replay.run(old.base_offset))
            self._replay.aborted.clear()
        own_start = old.base_offset
        if self._only_from is not None:
            own_start = min(end_offset, self._only_from.own_tail_start)
            if not await self._fill(writer, Damage(0, 0, old.base_offset, own_start)):
                return False
        if own_start < end_offset:
            for item in self._kept_batches(old, own_start):
                if isinstance(item, Batch):
                    await self._add(writer, item.data)
                elif not isinstance(item, Damage):
                    await self._runner.step(item)
                elif self._only_from is None:
                    await self._fill(writer, item)
                else:
                    writer.add_hole(item.first_offset, item.next_offset)
        if writer.next_offset < end_offset == partition_log.log_end_offset:
            # Readers reach the log end offset only through a batch that ends there.
            writer.add(
                build_empty_batch(end_offset - 1, end_offset, max(partition_log.epochs.epoch_of(end_offset - 1), 0))
            )
        # The markers in a hole are known from the old index alone, which holds if compaction has not thinned it out.
        aborted = old.txn_index.entries() if own_start == old.base_offset else None
        written = self._replay.aborted if self._replay is not None else []
        if any(_span_with(self.spans, each.last_offset) for each in (*(aborted or ()), *written)):
            # Such a marker is gone or has moved. A consumer that waits for it would skip committed records.
            aborted = None
        if writer.segment.holes and aborted is not None and not old.gap_index.checksum.size:
            writer.segment.txn_index.rewrite(aborted)
        elif writer.has_transactions or writer.segment.holes or self._replay is not None:
            writer.segment.txn_index.invalidate()
        await self._runner.run(writer.finish(end_offset))
        return True

    def _kept_batches(self, old: Segment, first_offset: int) -> Iterator[Batch | Damage | Step]:
        """Like `read_batches`, with the offsets to remove as damage: other replicas have ended their transactions."""
        to_remove, offset = given_up_in(self._log, self._log.to_remove), first_offset
        for item in read_batches(old, self._log.epochs):
            if isinstance(item, Batch):
                if item.header.base_offset < first_offset:
                    continue
                span = _span_with(to_remove, item.header.last_offset)
                if span is None:
                    yield item
                elif offset < (next_offset := min(span.next_offset, old.next_offset)):
                    yield Damage(0, 0, max(offset, span.first_offset), next_offset)
                    offset = next_offset
                offset = max(offset, item.header.next_offset)
            elif isinstance(item, Damage):
                yield item._replace(first_offset=max(offset, item.first_offset))
                offset = max(offset, item.next_offset)
            else:
                yield item

    async def _fill(self, writer: SegmentWriter, damage: Damage) -> bool:
        offset = damage.first_offset
        brokers = self._sources.compatible(offset) if self._only_from is None else [self._only_from.broker]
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
            if _span_with(self.spans, header.last_offset) is not None and not header.is_control:
                return
            self._replay.apply(header, batch)
        if (due := writer.add(batch)) is not None:
            await self._runner.step(due)


def _span_with(spans: list[Span], offset: int) -> Span | None:
    return next((span for span in spans if span.first_offset <= offset < span.next_offset), None)
