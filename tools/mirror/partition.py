"""Keeps one mirrored partition a prefix of its source, or stops and says why it cannot."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple

from client.errors import failure
from client.offsets import LATEST, READ_COMMITTED
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.remote_log import is_compacted
from cluster.records.batch import parse_header
from cluster.records.record import decode_records
from cluster.seams import Buffer
from cluster.wire.messages.fetch import PartitionData
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import checked_batches, from_offset, has_diverged, whole_batches
from tools.copying.log_survey import LogSurvey
from tools.mirror.checkpoints import Checkpoint
from tools.mirror.errors import MirrorError, SourceError, at_source
from tools.mirror.live_keys import count_differing_keys

#: While nothing fails, the time between two reads counts as a pause only if it is longer than this.
_STEADY_MS: Final = 60_000
_COPY_AGAIN: Final = "delete the topic at the destination, so that the mirror copies it again"


class Bounds(NamedTuple):
    start_offset: int
    end_offset: int


class PartitionMirror:
    """Call `locate`, then `on_fetched` for each fetch at `position`.

    Both raise KafkaError, after which `locate` is due again, and MirrorError or BackupError, which are final.
    `record_gap` is called before a gap is copied that may hide a tombstone, with an offset beyond that gap.
    """

    def __init__(
        self,
        source: BackupAdmin,
        destination: BackupAdmin,
        key: TopicPartition,
        *,
        source_id: Uuid,
        copy_id: Uuid,
        note: Callable[[str], None],
        record_gap: Callable[[int], Awaitable[None]],
    ) -> None:
        self._source = source
        self._destination = destination
        self._note = note
        self._record_gap = record_gap
        self.key = key
        self.name = f"{key.topic}/{key.partition}"
        self.source_id = source_id
        self.copy_id = copy_id
        self.is_located = False
        #: The destination's log start and end offsets, and the source's leader epoch of the last batch or -1.
        self.start_offset, self.position, self.epoch = 0, 0, -1
        self.source_end_offset = 0
        #: Whether `locate` found the last mirrored batch at the source. Compaction or retention may have removed it.
        self.is_last_batch_compared = False
        #: Why the partition has stopped for good, and why the last attempt failed; else "".
        self.problem, self.error = "", ""
        #: How long the source keeps tombstones and markers, or None if it does not compact.
        self._delete_retention_ms: int | None = None
        #: When the source was last read, and when the mirrored partition was last empty or complete. 0 is unknown.
        self._read_ms, self._current_ms = 0, 0
        #: Whether a pause may have outlasted a tombstone or a marker. `_read_ms` stands still meanwhile.
        self._was_paused = False
        #: Gaps below this offset were recorded, or lie in records that are older than the mirrored partition.
        self._gaps_known_below = 0
        self._has_recorded_gap = False
        self._found_checkpoint: Checkpoint | None = None

    @property
    def lag(self) -> int:
        return max(0, self.source_end_offset - self.position)

    @property
    def checkpoint(self) -> Checkpoint:
        if self.problem and self.epoch < 0 and self._found_checkpoint is not None:
            # Its leader epoch lets the next run find the divergence again.
            return self._found_checkpoint._replace(problem=self.problem)
        return Checkpoint(self.position, self.epoch, self.source_end_offset, self._read_ms, self.problem or self.error)

    def on_config(self, config: Mapping[str, str]) -> None:
        self._delete_retention_ms = int(config["delete.retention.ms"]) if is_compacted(config) else None

    async def locate(self, copy: Bounds, source: Bounds, checkpoint: Checkpoint | None) -> None:
        """Go on after the last mirrored batch, if the source still has that log. `copy` must be older than `source`."""
        self.start_offset, self.position = copy
        self.source_end_offset, self.epoch = source.end_offset, -1
        self._found_checkpoint, self.is_last_batch_compared = checkpoint, False
        if checkpoint is not None:
            self._read_ms = max(self._read_ms, checkpoint.read_ms)
            self._current_ms = self._current_ms or checkpoint.read_ms
            if checkpoint.offset == self.position:
                self.epoch = checkpoint.source_epoch
        if source.end_offset < self.position:
            raise self._diverged()
        if max(source.start_offset, copy.start_offset) < self.position:
            await self._compare_last_batch(source, checkpoint)
        else:
            self.epoch = -1
        await self._follow_start(source.start_offset)
        self._gaps_known_below = source.end_offset if self.position == self.start_offset else 0
        # Another run may have copied during this run's pause, which the checkpoint tells.
        self._was_paused = self._has_recorded_gap = False
        self._on_read(pause_ms_min=0)
        self.is_located = True

    async def on_fetched(self, data: PartitionData, *, is_response_empty: bool) -> int:
        """Append what the source has sent, and return its size."""
        try:
            return await self._on_fetched(data, is_response_empty)
        except (KafkaError, MirrorError) as error:
            if isinstance(error, KafkaError) and error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                raise
            if (await self._destination.offsets_at([self.key], LATEST))[self.key].offset > self.position:
                # Another run is ahead, with batches that compaction has changed since.
                self.is_located = False
                return 0
            if isinstance(error, MirrorError):
                raise
            # The usual advice for this code is for consumers.
            raise KafkaError(error.code, f"{self.name} has changed while it was copied") from None

    async def compare_keys(self, offset: int) -> bool:
        """Check that the gaps below `offset` hid nothing. Return False if the destination is not yet stable there."""
        stable = (await self._destination.offsets_at([self.key], LATEST, READ_COMMITTED))[self.key].offset
        if stable < offset:
            return False
        self._note(f"the source has compacted {self.key.topic} ahead of the mirror, so the keys are compared")
        differing = await count_differing_keys(
            self._source, self._destination, self.key, source_id=self.source_id, copy_id=self.copy_id, below=stable
        )
        if differing:
            raise MirrorError(
                f"the mirrored partition {self.name} has missed tombstones or transaction markers, and differs from "
                f"its source in {count(differing, 'key')} -> {_COPY_AGAIN}"
            )
        return True

    async def _on_fetched(self, data: PartitionData, is_response_empty: bool) -> int:
        if data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            # `locate` tells whether retention has overtaken the mirrored partition or the source has lost records.
            self.is_located = False
            return 0
        if data.error_code:
            raise SourceError(failure(data.error_code, self.name))
        if has_diverged(data):
            raise self._diverged()
        self.source_end_offset = max(self.source_end_offset, data.high_watermark)
        records = whole_batches(self.key, data)
        if records:
            self._on_read(_STEADY_MS)
            await self._append(records, data.log_start_offset)
        elif is_response_empty and self.position < data.high_watermark and self._delete_retention_ms is not None:
            await self._fill_gap_at_end()
        await self._follow_start(data.log_start_offset)
        if self.position >= self.source_end_offset:
            self._on_current()
        self.error = ""
        return len(records)

    async def _append(self, records: Buffer, log_start_offset: int) -> None:
        is_empty = self.position == self.start_offset
        first = last = parse_header(records)
        gap_end = 0
        with at_source():
            for header, has_gap in checked_batches(self.key, records, self.position, 2**63, may_begin_earlier=is_empty):
                last = header
                if has_gap and not is_empty:
                    gap_end = header.next_offset
        if gap_end:
            await self._on_gap(gap_end)
        if first.base_offset < self.position:
            records = from_offset(bytes(records), 0, first, self.position)
        await self._write(records, log_start_offset)
        self.position, self.epoch = last.next_offset, last.leader_epoch

    async def _write(self, records: Buffer, log_start_offset: int) -> None:
        await self._destination.restore_batches(
            self.key,
            self.copy_id,
            records,
            previous_end_offset=self.position,
            log_start_offset=max(0, log_start_offset),
            is_mirror=True,
        )

    async def _follow_start(self, offset: int) -> None:
        if offset <= self.start_offset:
            return
        await self._write(b"", offset)
        if offset > self.position:
            if self.position:
                self._note(
                    f"the source deleted offsets {self.position} to {offset - 1} of {self.name} before they were "
                    f"copied; the mirrored partition now starts at {offset}, like the source"
                )
            self.position, self.epoch = offset, -1
        self.start_offset = offset

    async def _fill_gap_at_end(self) -> None:
        """Kafka's compaction can remove the last batches of a log. An empty batch then stands for them."""
        data = await self._fetch_original(self.position, self.epoch)
        if data.records or has_diverged(data) or data.high_watermark <= self.position:
            return
        self._on_read(_STEADY_MS)
        if self.position > self.start_offset:
            await self._on_gap(data.high_watermark)
        filler = LogSurvey(end_offset=self.position).closing_batches(data.high_watermark, self._wall_ms())
        await self._write(filler, self.start_offset)
        self.position, self.epoch = data.high_watermark, -1

    # Divergence.

    async def _compare_last_batch(self, source: Bounds, checkpoint: Checkpoint | None) -> None:
        last_offset = self.position - 1
        data = await self._destination.fetch_batches(self.key, self.copy_id, last_offset, -1, max_bytes=1)
        copied = whole_batches(self.key, data)
        original = whole_batches(self.key, await self._fetch_original(last_offset, -1))
        if not copied:
            raise failure(ErrorCode.OFFSET_NOT_AVAILABLE, self.name)
        if original and parse_header(original).base_offset < self.position:
            if not is_same_batch(copied, original):
                raise self._diverged()
            self.epoch, self.is_last_batch_compared = parse_header(original).leader_epoch, True
        elif checkpoint and checkpoint.source_epoch >= 0 and source.start_offset < checkpoint.offset <= self.position:
            # Compaction has removed that batch, so only the leader epochs can tell.
            data = await self._fetch_original(checkpoint.offset, checkpoint.source_epoch)
            if has_diverged(data):
                raise self._diverged()

    async def _fetch_original(self, offset: int, last_epoch: int) -> PartitionData:
        """Fetch one batch from the source."""
        with at_source():
            return await self._source.fetch_batches(self.key, self.source_id, offset, last_epoch, max_bytes=1)

    def _diverged(self) -> MirrorError:
        return MirrorError(
            f"the source has lost records of {self.name} below offset {self.position}, which were mirrored -> save "
            f"the records that you need; then {_COPY_AGAIN}"
        )

    # Compaction at the source.

    def _wall_ms(self) -> int:
        return self._source.cluster.clock.wall_ms()

    def _on_current(self) -> None:
        self._read_ms = self._current_ms = self._wall_ms()
        self._was_paused = False

    def _on_read(self, pause_ms_min: int) -> None:
        now_ms, retention_ms = self._wall_ms(), self._delete_retention_ms
        if self.position == self.start_offset:
            self._on_current()
        elif retention_ms is not None and now_ms - self._read_ms > max(retention_ms, pause_ms_min):
            self._was_paused = True
        elif not self._was_paused:
            self._read_ms = now_ms

    async def _on_gap(self, end_offset: int) -> None:
        """Compaction has removed records. A tombstone or a marker among them may apply to mirrored records."""
        retention_ms = self._delete_retention_ms
        if self._was_paused:
            raise MirrorError(
                f"mirroring {self.name} paused for longer than delete.retention.ms={retention_ms}, and may have "
                f"missed tombstones or transaction markers -> {_COPY_AGAIN}"
            )
        has_lagged = retention_ms is not None and self._wall_ms() - self._current_ms > retention_ms
        if end_offset > self._gaps_known_below or (has_lagged and not self._has_recorded_gap):
            await self._record_gap(self.source_end_offset)
            self._gaps_known_below, self._has_recorded_gap = self.source_end_offset, True


def is_same_batch(copied: Buffer, original: Buffer) -> bool:
    """Return whether the first batches of the two were once equal. Compaction may have removed records from either."""
    ours, theirs = parse_header(copied), parse_header(original)
    if (ours.base_offset, ours.crc) == (theirs.base_offset, theirs.crc):
        return True
    if (ours.next_offset, ours.producer_id, ours.is_control) != (
        theirs.next_offset,
        theirs.producer_id,
        theirs.is_control,
    ):
        return False
    kept = {each.offset: each for each in decode_records(copied, ours)} if ours.record_count else {}
    return not theirs.record_count or all(
        kept.get(each.offset, each) == each for each in decode_records(original, theirs)
    )
