"""Loads a coordinator's log by folding it into the latest record of each key. No I/O.

Keys and values are opaque here, and are decoded by the shard's `replay`. Memory is bounded by the resulting state, not
by the length of the log. Transactional records take effect at their commit marker, and are dropped on abort.

A log may hold a million commits, and no request is served while it loads. So each record is visited once, and only its
key and value are extracted.
"""

from collections.abc import Iterable, Iterator
from itertools import islice

from broker.coordinator.open_transactions import OpenTransactions, Producer
from broker.coordinator.shard import Shard
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import HEADER_SIZE, BatchHeader, iterate_batches
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType, decode_records, read_end_txn_marker, records_payload
from cluster.records.varint import decode_varint
from cluster.seams import Buffer


class CompactedLog:
    """The records that compacting the log would keep, without tombstones."""

    def __init__(self) -> None:
        #: Ordered by each key's latest record.
        self._latest: dict[bytes, bytes] = {}
        #: The records of open transactions. None is a tombstone.
        self.open: OpenTransactions[bytes, bytes | None] = OpenTransactions()
        #: The number of records read.
        self.record_count = 0

    def add(self, batches: bytes) -> None:
        """Add whole batches, in log order. Raises KafkaError for invalid batches."""
        for position, header in iterate_batches(batches):
            if header.is_control:
                # Compaction keeps the markers of emptied transactions for a day, and those are slow to decode.
                if self.open.has_writes_of(header.producer_id):
                    self._end_transaction(batches, position, header)
                continue
            try:
                self._add_batch(batches, position, header)
            except IndexError:
                raise _corrupt_batch(header, "a record is truncated") from None
            self.record_count += header.record_count

    def _end_transaction(self, batches: bytes, position: int, header: BatchHeader) -> None:
        ended = _ended_transaction(batches, position, header)
        if ended is None:
            return
        producer, committed = ended
        for key, value in self.open.end(producer, committed=committed):
            self._put(key, value)

    def _add_batch(self, batches: bytes, position: int, header: BatchHeader) -> None:
        """Add the records of one batch. Raises KafkaError, and IndexError if a record extends past `batches`."""
        if header.compression == CompressionType.NONE:
            # Parse in place. Most batches hold one short record, for which a copy would dominate.
            end = self._add_records(batches, position + HEADER_SIZE, header)
            expected = position + header.size
        else:
            payload = records_payload(batches, header, position)
            end = self._add_records(payload, 0, header)
            expected = len(payload)
        if end != expected:
            raise _corrupt_batch(header, f"its records end at byte {end}, not {expected}")

    def _add_records(self, payload: Buffer, position: int, header: BatchHeader) -> int:
        """Add the records and return the position after the last. Raises KafkaError and IndexError."""
        transaction = _producer_of(header) if header.is_transactional else None
        has_open_transactions = bool(self.open)
        for _ in range(header.record_count):
            length, position = decode_varint(payload, position)
            end = position + length
            # Skip the attributes, the timestamp delta and the offset delta.
            _, position = decode_varint(payload, position + 1)
            _, position = decode_varint(payload, position)
            key_length, key_at = decode_varint(payload, position)
            value_length, value_at = decode_varint(payload, key_at + max(key_length, 0))
            if key_length < 0 or value_at + max(value_length, 0) > end:
                raise _corrupt_batch(header, "a record has no key, or its fields exceed its length")
            key = bytes(payload[key_at : key_at + key_length])
            value = None if value_length < 0 else bytes(payload[value_at : value_at + value_length])
            if transaction is not None:
                self.open.write(transaction, key, value)
            else:
                if has_open_transactions:
                    self.open.supersede(key)
                self._put(key, value)
            position = end
        return position

    def _put(self, key: bytes, value: bytes | None) -> None:
        # Move the key to the end, so that records are replayed in the order of their last write.
        self._latest.pop(key, None)
        if value is not None:
            self._latest[key] = value

    def slices(self, size: int) -> Iterator[Iterable[tuple[bytes, bytes]]]:
        """Yield the remaining records in slices of at most `size`. Consume each slice fully before the next."""
        items = iter(self._latest.items())
        for _ in range(0, len(self._latest), size):
            yield islice(items, size)


def replay(batches: bytes, shard: Shard) -> None:
    """Replay whole batches into `shard`, record by record. Raises KafkaError, and the shard's DecodeError."""
    for position, header in iterate_batches(batches):
        if header.is_control:
            ended = _ended_transaction(batches, position, header)
            if ended is not None:
                shard.end_transaction(ended[0], committed=ended[1])
            continue
        transaction = _producer_of(header) if header.is_transactional else None
        for record in decode_records(batches, header, position):
            if record.key is None:
                raise _corrupt_batch(header, "a record has no key")
            shard.replay(record.key, record.value, transaction)


def _producer_of(header: BatchHeader) -> Producer:
    return Producer(header.producer_id, header.producer_epoch)


def _ended_transaction(batches: bytes, position: int, header: BatchHeader) -> tuple[Producer, bool] | None:
    """Return the producer whose transaction the control batch at `position` ends, and whether it commits.

    Returns None for other control batches. Raises KafkaError if the batch is damaged.
    """
    marker = read_end_txn_marker(batches, header, position)
    return None if marker is None else (_producer_of(header), marker.control_type is ControlType.COMMIT)


def _corrupt_batch(header: BatchHeader, reason: str) -> KafkaError:
    return KafkaError(ErrorCode.CORRUPT_MESSAGE, f"the batch at offset {header.base_offset} is corrupt: {reason}")
