"""Checks that batches continue a log: by producer epoch and sequence on a leader, by offset and epoch on a follower.

`validator` has the checks that need no log. No I/O, and nothing is appended here.
"""

from broker.log.append.validator import AppendOrigin
from broker.log.producers.state import SEQUENCE_MASK, ProducerBatch, ProducerStates
from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import Batches
from cluster.records.record import read_end_txn_marker


def check_producer(
    producers: ProducerStates,
    buffer: bytearray | memoryview,
    checked: Batches,
    origin: AppendOrigin,
    transaction_verified: bool,
) -> ProducerBatch | None:
    """Check the producer's epoch and sequence. Return the original batch for a duplicate. Raises KafkaError."""
    if origin is AppendOrigin.CLIENT:
        header = checked[0][1]
        duplicate = producers.find_duplicate(header)
        if duplicate is None:
            producers.check(header, transaction_verified=transaction_verified)
        return duplicate
    if origin is AppendOrigin.BURST:
        _check_burst_sequences(producers, checked)
        return None
    for position, header in checked:
        if header.is_control:
            marker = read_end_txn_marker(buffer, header, position)
            if marker is not None:
                producers.check_marker(header.producer_id, header.producer_epoch, marker.coordinator_epoch)
        elif header.producer_id >= 0:
            producers.check_epoch(header.producer_id, header.producer_epoch)
    return None


def check_follower_batches(
    batches: bytearray | memoryview | bytes, log_end_offset: int, latest_epoch: int
) -> tuple[Batches, int]:
    """Return the validated batches and the offset after the last one. They may have gaps.

    Raises KafkaError.
    """
    size = len(batches)
    assert size, "an append needs at least one batch"
    checked, intact_size = batch.intact_batches(batches, size)
    if intact_size != size:
        raise _corrupt(batch.parse_header(batches, intact_size).base_offset)
    expected, epoch = log_end_offset, latest_epoch
    for _, header in checked:
        base_offset, delta = header.base_offset, header.last_offset_delta
        if delta < 0:
            raise _corrupt(base_offset)
        if base_offset < expected or header.leader_epoch < epoch:
            raise KafkaError(
                ErrorCode.OFFSET_OUT_OF_RANGE,
                f"a batch at offset {base_offset} of epoch {header.leader_epoch} "
                f"does not follow offset {expected} of epoch {epoch}",
            )
        expected, epoch = base_offset + delta + 1, header.leader_epoch
    return checked, expected


def _corrupt(base_offset: int) -> KafkaError:
    return KafkaError(ErrorCode.CORRUPT_MESSAGE, f"the batch at offset {base_offset} is corrupt")


def _check_burst_sequences(producers: ProducerStates, checked: Batches) -> None:
    """Reject a burst unless each batch continues the sequence of one known producer, or none has a producer id.

    Retries, gaps and new producers are handled when the batches are then appended one by one.
    """
    first = checked[0][1]
    producer_id, epoch = first.producer_id, first.producer_epoch
    assert all(header.producer_id == producer_id for _, header in checked), "a burst must come from one producer"
    if producer_id < 0:
        return
    expected = producers.next_sequence(producer_id, epoch)
    for _, header in checked:
        if (header.producer_epoch, header.base_sequence) != (epoch, expected):
            raise KafkaError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, "a burst must continue a known sequence")
        expected = (header.last_sequence + 1) & SEQUENCE_MASK
    producers.check(first, transaction_verified=False)
