"""Finds out how a topic's producers hash keys. Java's client and librdkafka choose different partitions for a key."""

from collections.abc import Iterable, Sequence
from typing import Final

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.producer.partitioner import partition_by_name
from cluster.ids import TopicPartition
from tools.search.scan import Scan

#: The default partitioners of Java's client and of librdkafka.
JAVA: Final = "murmur2_random"
LIBRDKAFKA: Final = "consistent_random"
_OFFSETS_READ: Final = 200
_READ_TIMEOUT_MS: Final = 5000


async def newest_keyed_records(consumer: Consumer, partitions: Sequence[TopicPartition]) -> list[ConsumerRecord]:
    """Return a sample without its values. Raises KafkaError."""
    beginnings, ends = await consumer.beginning_offsets(list(partitions)), await consumer.end_offsets(list(partitions))
    scan = Scan(consumer, {key: max(beginnings[key], end - _OFFSETS_READ) for key, end in ends.items()}, ends)
    batches = scan.batches(_READ_TIMEOUT_MS)
    return [each._replace(value=None) async for records in batches for each in records if each.key]


def partitioner_of(records: Iterable[ConsumerRecord], partition_count: int) -> str | None:
    """Return the partitioner that explains where all records are, by preference Java's, or None if neither does."""
    places = {(each.key, each.partition) for each in records if each.key}
    for name in (JAVA, LIBRDKAFKA):
        if all(partition_by_name(name, key, partition_count) == partition for key, partition in places):
            return name
    return None
