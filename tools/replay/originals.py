"""Reads the record that a dead letter without a copy names."""

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.search.scan import Scan


async def read_original(
    consumer: Consumer, partition: TopicPartition, offset: int, given_up_ms: int, timeout_ms: int
) -> ConsumerRecord | None:
    """Return None if the record was deleted. Raises KafkaError."""
    try:
        if partition.partition not in (await consumer.partitions_for(partition.topic)).partitions:
            return None
        starts, ends = await consumer.beginning_offsets([partition]), await consumer.end_offsets([partition])
    except KafkaError as error:
        if error.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return None
        raise
    if not starts[partition] <= offset < ends[partition]:
        return None
    scan = Scan(consumer, {partition: offset}, {partition: offset + 1})
    found = [record async for records in scan.batches(timeout_ms) for record in records]
    # Compaction leaves gaps, and a topic that was created again has newer records at the same offsets.
    return next((record for record in found if record.timestamp <= given_up_ms), None)
