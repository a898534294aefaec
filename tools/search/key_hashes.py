"""Finds out where a topic's producers put keys. Java's client and librdkafka choose different partitions for a key."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError
from client.producer.partitioner import partition_by_name
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from tools.search.scan import Scan

#: The default partitioners of Java's client and of librdkafka.
JAVA: Final = "murmur2_random"
LIBRDKAFKA: Final = "consistent_random"
_OFFSETS_READ: Final = 200
_PARTITIONS_SAMPLED: Final = 16
_READ_TIMEOUT_MS: Final = 5000
_MOVED_KEYS_MAX: Final = 1_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Placement:
    """Where the keys of a topic belong. `choose` is a `Partitioner`."""

    partitioner: str
    #: False if no partitioner explains where the records are, and `moved` was not searched either.
    is_known: bool = True
    #: The keys of a compacted topic whose newest record is not where `partitioner` would put it.
    moved: Mapping[bytes, int] = field(default_factory=dict)

    def choose(
        self, topic: str, key: bytes | None, partitions: Sequence[int], with_leader: Sequence[int]
    ) -> int | None:
        if key is not None and key in self.moved:
            return self.moved[key]
        return partition_by_name(self.partitioner, key, len(partitions))


async def find_placement(consumer: Consumer, topic: str, *, is_compacted: bool, preferred: str = JAVA) -> Placement:
    """`preferred` is for a topic that either partitioner explains. Raises KafkaError.

    In a compacted topic a key in a second partition would keep its old value, so that topic is read whole if no
    partitioner explains a sample.
    """
    partitions = [TopicPartition(topic, number) for number in (await consumer.partitions_for(topic)).partitions]
    sample = await newest_keyed_records(consumer, partitions[:_PARTITIONS_SAMPLED])
    if name := partitioner_of(sample, len(partitions), preferred):
        return Placement(partitioner=name)
    name = partitioner_before_growth(sample, len(partitions), preferred)
    if not is_compacted:
        return Placement(partitioner=name or preferred, is_known=name is not None)
    return Placement(partitioner=name or preferred, moved=await _moved_keys(consumer, partitions, name or preferred))


async def newest_keyed_records(consumer: Consumer, partitions: Sequence[TopicPartition]) -> list[ConsumerRecord]:
    """Return a sample without its values. Raises KafkaError."""
    beginnings, ends = await consumer.beginning_offsets(list(partitions)), await consumer.end_offsets(list(partitions))
    scan = Scan(consumer, {key: max(beginnings[key], end - _OFFSETS_READ) for key, end in ends.items()}, ends)
    batches = scan.batches(_READ_TIMEOUT_MS)
    return [each._replace(value=None) async for records in batches for each in records if each.key]


def partitioner_of(records: Sequence[ConsumerRecord], partition_count: int, preferred: str = JAVA) -> str | None:
    """Return the partitioner that explains where all records are, or None if neither does."""
    names = _in_order(preferred)
    return next((name for name in names if all(_explains(name, partition_count, each) for each in records)), None)


def partitioner_before_growth(
    records: Sequence[ConsumerRecord], partition_count: int, preferred: str = JAVA
) -> str | None:
    """Like `partitioner_of`, if the topic had fewer partitions when its older records were written."""
    newest_first = sorted(records, key=lambda each: -each.timestamp)

    def fits(name: str) -> bool:
        count = partition_count
        for record in newest_first:
            while count > record.partition and not _explains(name, count, record):
                count -= 1
            if count <= record.partition:
                return False
        return True

    return next(filter(fits, _in_order(preferred)), None)


def _in_order(preferred: str) -> list[str]:
    return sorted((JAVA, LIBRDKAFKA), key=lambda name: name != preferred)


def _explains(name: str, partition_count: int, record: ConsumerRecord) -> bool:
    return partition_by_name(name, record.key, partition_count) == record.partition


async def _moved_keys(consumer: Consumer, partitions: list[TopicPartition], name: str) -> dict[bytes, int]:
    starts, ends = await consumer.beginning_offsets(partitions), await consumer.end_offsets(partitions)
    newest: dict[bytes, tuple[int, int]] = {}
    async for records in Scan(consumer, starts, ends).batches(_READ_TIMEOUT_MS):
        for each in records:
            if each.key:
                place = each.timestamp, each.partition
                newest[each.key] = max(place, newest.get(each.key, place))
        if len(newest) > _MOVED_KEYS_MAX:
            problem = f"no partitioner explains where the keys are, and there are more than {_MOVED_KEYS_MAX:,}"
            raise ClientError(ErrorCode.INVALID_REQUEST, problem, subject=partitions[0].topic)
    return {key: at for key, (_, at) in newest.items() if partition_by_name(name, key, len(partitions)) != at}
