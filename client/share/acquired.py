"""Decodes the records that a ShareFetch response has acquired in one partition. No I/O."""

from bisect import bisect_left
from collections.abc import Iterator
from typing import NamedTuple

from client.consumer.record_reader import ConsumerRecord, read_records
from client.errors import failure
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import checksum_matches, iterate_batches
from cluster.wire.codec import records_view
from cluster.wire.messages.share_fetch import AcknowledgeType, FetchedSharePartition


class Acquired(NamedTuple):
    #: Each record with its delivery count.
    records: list[tuple[ConsumerRecord, int]]
    #: The acquired offsets that have no record, each with the acknowledgement that it needs.
    unusable: dict[int, AcknowledgeType]
    error: KafkaError | None


def read_acquired(partition: TopicPartition, fetched: FetchedSharePartition, *, check_crcs: bool) -> Acquired:
    """An offset without a record is a gap. If a batch is unreadable, it and the later ones are released."""
    ranges = fetched.acquired_records
    last_offsets = [each.last_offset for each in ranges]
    records: list[tuple[ConsumerRecord, int]] = []
    error = None
    try:
        for record in _decode(partition, fetched, check_crcs=check_crcs):
            index = bisect_left(last_offsets, record.offset)
            if index < len(ranges) and ranges[index].first_offset <= record.offset:
                records.append((record, ranges[index].delivery_count))
    except KafkaError as cause:
        error = failure(cause.code, f"{partition.topic}/{partition.partition}", cause.message)
    unusable: dict[int, AcknowledgeType] = {}
    if len(records) < sum(each.last_offset - each.first_offset + 1 for each in ranges):
        found = {record.offset for record, _ in records}
        offsets = (offset for each in ranges for offset in range(each.first_offset, each.last_offset + 1))
        kind = AcknowledgeType.GAP if error is None else AcknowledgeType.RELEASE
        unusable = {offset: kind for offset in offsets if offset not in found}
    return Acquired(records, unusable, error)


def _decode(partition: TopicPartition, fetched: FetchedSharePartition, *, check_crcs: bool) -> Iterator[ConsumerRecord]:
    data = records_view(fetched.records) or b""
    for position, header in iterate_batches(data):
        if check_crcs and not checksum_matches(data, header, position):
            raise KafkaError(
                ErrorCode.CORRUPT_MESSAGE, f"the batch at offset {header.base_offset} has a wrong checksum"
            )
        if not header.is_control:
            yield from read_records(partition, data, header, position)
