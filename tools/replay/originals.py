"""Reads the record that a dead letter without a copy names."""

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid
from tools.replay.dead_letters import DeadLetter
from tools.search.scan import Scan


class NoOriginal(Exception):
    """The original cannot be read, or the record at its offset may be another. `is_gone` says that it is deleted."""

    def __init__(self, letter: DeadLetter, problem: str, *, is_gone: bool = False, is_denied: bool = False) -> None:
        topic, number = letter.origin
        super().__init__(f"the dead letter has no copy, and {topic}/{number} at offset {letter.offset} {problem}")
        self.is_gone, self.is_denied = is_gone, is_denied


async def deleted_below(consumer: Consumer, origin: TopicPartition) -> int:
    """Return the offset below which the origin has no records, or 0 if that cannot be read."""
    try:
        if origin.partition in (await consumer.partitions_for(origin.topic)).partitions:
            return (await consumer.beginning_offsets([origin]))[origin]
    except KafkaError as error:
        if error.code not in (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
            raise
    return 0


async def with_original(
    consumer: Consumer, record: ConsumerRecord, letter: DeadLetter, cluster_id: str | None, timeout_ms: int
) -> ConsumerRecord:
    """Return the dead letter `record` with its original's key, value and headers. Raises NoOriginal and KafkaError."""
    try:
        topic = await consumer.partitions_for(letter.origin.topic)
        exists = letter.origin.partition in topic.partitions
        found = await _record_at(consumer, letter.origin, letter.offset, timeout_ms) if exists else None
    except KafkaError as error:
        if error.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            raise NoOriginal(
                letter, "cannot be read by this user -> allow Read on that topic", is_denied=True
            ) from None
        if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise
        found = None
    if found is None:
        raise NoOriginal(letter, "no longer exists", is_gone=True)
    cure = "if that record is the original, send it with Send again in the console"
    # A mirror or a backup gives a topic another id, and its records other epochs.
    if (log := letter.log) is not None and log.cluster_id == cluster_id:
        if log.topic_id != format_uuid(topic.topic_id):
            raise NoOriginal(letter, f"is in a topic that was created after the dead letter -> {cure}")
        if found.leader_epoch > log.leader_epoch:
            raise NoOriginal(letter, "no longer exists: the partition lost it, and used its offset again", is_gone=True)
    elif found.timestamp > record.timestamp:
        doubt = "has a later timestamp: its producer's clock was ahead, or it is another record"
        raise NoOriginal(letter, f"{doubt} -> {cure}")
    # The copy of a record without key and value already has that record's headers.
    marks = (header for header in record.headers if header[0].startswith(letter.header_prefixes))
    return record._replace(key=found.key, value=found.value, headers=(*marks, *letter.own_headers(found)))


async def _record_at(
    consumer: Consumer, partition: TopicPartition, offset: int, timeout_ms: int
) -> ConsumerRecord | None:
    starts, ends = await consumer.beginning_offsets([partition]), await consumer.end_offsets([partition])
    if not starts[partition] <= offset < ends[partition]:
        return None
    scan = Scan(consumer, {partition: offset}, {partition: offset + 1})
    # Compaction leaves gaps.
    return next(iter([record async for records in scan.batches(timeout_ms) for record in records]), None)
