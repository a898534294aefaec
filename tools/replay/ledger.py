"""Remembers which records a replay has sent, in a compacted topic that is written in the same transactions.

A group's offset cannot do that: after a filtered run it would either hide the other records or repeat the sent ones,
and it expires. A record of the ledger has one bit for each offset of a block:

    key    SOURCE/SOURCE ID/DESTINATION ID/PARTITION/BLOCK    the destination is empty for the dead letters' origins
    value  the bits, little-endian
"""

from collections.abc import AsyncIterator, Iterable
from typing import Final

from client.admin.admin import Admin, NewTopic
from client.admin.topic_defaults import with_safe_min_isr
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.network.metadata import TopicMetadata
from client.offsets import LATEST
from client.producer.producer import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid
from tools.search.scan import Scan

LEDGER_TOPIC: Final = "_blumfeld_replays"
#: The consumer group with this prefix and a share group's name has the progress of `group redrive`.
REDRIVE_GROUP_PREFIX: Final = "blumfeld-redrive."

_PARTITION: Final = TopicPartition(LEDGER_TOPIC, 0)
_BLOCK_OFFSETS: Final = 4096
_SEGMENT_BYTES: Final = 16 * 2**20


class Ledger:
    """The records of `source` that were sent to `destination`, or to their origins. Methods raise KafkaError."""

    def __init__(self, source: TopicMetadata, destination: TopicMetadata | None = None) -> None:
        to = "" if destination is None else format_uuid(destination.topic_id)
        self._prefix = f"{source.name}/{format_uuid(source.topic_id)}/{to}/".encode()
        self._blocks: dict[bytes, int] = {}

    def has(self, record: ConsumerRecord) -> bool:
        return bool(self._blocks.get(self._key(record), 0) >> record.offset % _BLOCK_OFFSETS & 1)

    async def load(self, admin: Admin, consumer: Consumer, timeout_ms: int, *, waits: bool) -> AsyncIterator[None]:
        """Read the ledger in steps, with a consumer of committed records.

        An open transaction of another replay hides the entries behind it. With `waits`, its end is awaited.
        """
        described = (await admin.describe_topics([LEDGER_TOPIC]))[LEDGER_TOPIC]
        if isinstance(described, KafkaError):
            if described.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and not waits:
                return
            raise described
        starts, ends = await consumer.beginning_offsets([_PARTITION]), await consumer.end_offsets([_PARTITION])
        if waits:
            if isinstance(found := (await admin.list_offsets({_PARTITION: LATEST}))[_PARTITION], KafkaError):
                raise found
            ends = {_PARTITION: found.offset}
        async for records in Scan(consumer, starts, ends).batches(timeout_ms):
            for record in records:
                if record.key is not None and record.key.startswith(self._prefix):
                    self._blocks[record.key] = int.from_bytes(record.value or b"", "little")
            yield

    async def add(self, producer: Producer, records: Iterable[ConsumerRecord]) -> None:
        """Write the entries in the producer's open transaction. If that is aborted, load a new ledger."""
        changed = set()
        for record in records:
            changed.add(key := self._key(record))
            self._blocks[key] = self._blocks.get(key, 0) | 1 << record.offset % _BLOCK_OFFSETS
        for key in sorted(changed):
            bits = self._blocks[key].to_bytes((self._blocks[key].bit_length() + 7) // 8, "little")
            await producer.send(LEDGER_TOPIC, bits, key=key, partition=_PARTITION.partition)

    def _key(self, record: ConsumerRecord) -> bytes:
        return b"%s%d/%d" % (self._prefix, record.partition, record.offset // _BLOCK_OFFSETS)


async def create_ledger(admin: Admin) -> None:
    """Create the topic unless it exists. Raises KafkaError."""
    if isinstance((await admin.describe_topics([LEDGER_TOPIC]))[LEDGER_TOPIC], KafkaError):
        replicas = min(3, len((await admin.describe_cluster()).brokers))
        configs = {"cleanup.policy": "compact", "segment.bytes": str(_SEGMENT_BYTES)}
        topic = NewTopic(name=LEDGER_TOPIC, partitions=1, replication_factor=replicas, configs=configs)
        try:
            await admin.create_topic(await with_safe_min_isr(admin, topic))
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
        await admin.wait_for_topic(LEDGER_TOPIC)
