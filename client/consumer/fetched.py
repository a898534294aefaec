"""The fetched batches of one partition, decoded into records on demand.

Verifies checksums, decompresses, and skips aborted transactions. Batches are decoded one at a time and as late as
possible, so prefetched data stays compressed. No I/O.

Source: KIP-98 (aborted transactions, control batches), KIP-320 (leader epochs of records).
"""

from collections import deque
from collections.abc import Sequence
from typing import Final

from client.consumer.record_reader import ConsumerRecord, read_records_and_size
from client.errors import ClientError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import (
    LOG_OVERHEAD,
    NO_LEADER_EPOCH,
    BatchHeader,
    checksum_matches,
    parse_header,
)
from cluster.records.record import ControlType, read_end_txn_marker
from cluster.wire.messages.fetch import AbortedTransaction

#: Byte offset of the length field in a batch header.
_LENGTH_OFFSET: Final = 8


class DecodingBudget:
    """How many more bytes may be decoded, counted after decompression. The last batch may exceed the budget."""

    def __init__(self, remaining_bytes: int) -> None:
        self.remaining_bytes = remaining_bytes


class FetchedBatches:
    """One partition's batches from a fetch response, read in order.

    `data` is referenced, not copied. A trailing partial batch is ignored, because brokers may truncate a response at
    any byte. The constructor raises KafkaError for an invalid batch header.
    """

    def __init__(
        self,
        partition: TopicPartition,
        data: memoryview,
        aborted: Sequence[AbortedTransaction] | None,
        *,
        check_crcs: bool,
    ) -> None:
        """Pass `aborted=None` for read_uncommitted, which also returns the records of aborted transactions."""
        self._partition = partition
        self._data = data
        self._check_crcs = check_crcs
        self._batches = deque(_complete_batches(data))
        self._aborted = None if aborted is None else deque(sorted(aborted, key=lambda each: each.first_offset))
        self._aborted_producers: set[int] = set()
        #: The records of the current batch, and how many of them have been returned.
        self._records: list[ConsumerRecord] = []
        self._returned_count = 0
        #: The size of the current batch after decompression, or 0 once all of its records have been returned.
        self.decoded_bytes = 0
        #: The offset after the current batch.
        self._batch_end_offset = 0
        self._error: KafkaError | None = None
        #: Total size of the batches not yet decoded.
        self.size_bytes = sum(header.size for _, header in self._batches)
        last = self._batches[-1][1] if self._batches else None
        #: The offset after the last batch, or -1 if there is no complete batch.
        self.next_offset = last.next_offset if last is not None else -1
        self.last_epoch = last.leader_epoch if last is not None else NO_LEADER_EPOCH

    def take(
        self, position: int, records_max: int, budget: DecodingBudget | None = None
    ) -> tuple[list[ConsumerRecord], int]:
        """Return up to `records_max` records starting at offset `position`, and the new position.

        Returns fewer if the data or the budget runs out, or a batch is unreadable. An unreadable batch raises
        KafkaError once all records before it have been returned.
        """
        if self._error is not None:
            raise self._error
        taken: list[ConsumerRecord] = []
        while len(taken) < records_max and not self.is_empty:
            if not self._records:
                if budget is not None and budget.remaining_bytes <= 0:
                    break
                try:
                    if not self._decode_next_batch(position):
                        continue
                except KafkaError as error:
                    if not taken:
                        raise
                    self._error = error
                    break
                if budget is not None:
                    budget.remaining_bytes -= self.decoded_bytes
            end = min(len(self._records), self._returned_count + records_max - len(taken))
            is_whole = end - self._returned_count == len(self._records)
            taken += self._records if is_whole else self._records[self._returned_count : end]
            position = self._records[end - 1].offset + 1
            self._returned_count = end
            if end == len(self._records):
                # Compaction may have removed the batch's last records. Skip their offsets too.
                position = max(position, self._batch_end_offset)
                self._records, self._returned_count, self.decoded_bytes = [], 0, 0
        return taken, max(position, self.next_offset) if self.is_empty else position

    @property
    def is_empty(self) -> bool:
        """Whether all records have been returned."""
        return not self._batches and self._returned_count == len(self._records) and self._error is None

    def _decode_next_batch(self, position: int) -> bool:
        """Decode the next batch. Return False if it has no visible records."""
        start, header = self._batches[0]
        records, size_bytes = self._read(start, header) if header.next_offset > position else ([], 0)
        self._batches.popleft()
        self.size_bytes -= header.size
        if records and records[0].offset < position:
            records = [record for record in records if record.offset >= position]
        self._records, self._returned_count, self._batch_end_offset = records, 0, header.next_offset
        self.decoded_bytes = size_bytes if records else 0
        return bool(records)

    def _read(self, start: int, header: BatchHeader) -> tuple[list[ConsumerRecord], int]:
        if self._check_crcs and not checksum_matches(self._data, header, start):
            raise ClientError(
                ErrorCode.CORRUPT_MESSAGE,
                "the record batch does not match its checksum",
                subject=self._subject(header),
                advice=f"check the leader's disk; to skip the batch, seek to {header.next_offset}",
            )
        try:
            return self._visible_records(start, header)
        except KafkaError as error:
            raise ClientError(
                error.code,
                error.message,
                subject=self._subject(header),
                advice=f"the producer wrote an invalid batch; to skip the batch, seek to {header.next_offset}",
            ) from error

    def _subject(self, header: BatchHeader) -> str:
        return f"{self._partition.topic}/{self._partition.partition} at offset {header.base_offset}"

    def _visible_records(self, start: int, header: BatchHeader) -> tuple[list[ConsumerRecord], int]:
        if self._aborted is not None:
            while self._aborted and self._aborted[0].first_offset <= header.last_offset:
                self._aborted_producers.add(self._aborted.popleft().producer_id)
        if header.is_control:
            marker = read_end_txn_marker(self._data, header, start) if self._aborted_producers else None
            if marker is not None and marker.control_type is ControlType.ABORT:
                self._aborted_producers.discard(header.producer_id)
            return [], 0
        if header.is_transactional and header.producer_id in self._aborted_producers:
            return [], 0
        return read_records_and_size(self._partition, self._data, header, start)


def _complete_batches(data: memoryview) -> list[tuple[int, BatchHeader]]:
    batches: list[tuple[int, BatchHeader]] = []
    position = 0
    while (remaining := len(data) - position) >= LOG_OVERHEAD:
        batch_length = int.from_bytes(data[position + _LENGTH_OFFSET : position + LOG_OVERHEAD], "big", signed=True)
        if batch_length > remaining - LOG_OVERHEAD:
            break
        header = parse_header(data, position)
        if header.last_offset_delta < 0:
            raise KafkaError(
                ErrorCode.CORRUPT_MESSAGE, f"a batch has a last offset delta of {header.last_offset_delta}"
            )
        batches.append((position, header))
        position += header.size
    return batches
