"""Finds the schema ids in a topic's records. A dead-letter topic has the ids of other topics, and no subject."""

from typing import Final, NamedTuple

from client.offsets import EARLIEST, LATEST
from client.schemas.records.wire import split_id
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.image import TopicImage
from cluster.records.batch import BatchHeader, iterate_batches
from cluster.records.record import decode_records
from cluster.seams import Buffer
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import whole_batches

_SAMPLE_BYTES: Final = 64 * 1024
_LAST_OFFSETS: Final = 100
#: A 64-bit number from 2^24 on begins like a schema id. Among many numbers, one would match by chance.
_LONG_BYTES: Final = 8


class IdUse(NamedTuple):
    id: str
    #: The bytes after the id if the key or value may also be a 64-bit number, and otherwise None.
    doubtful_payload: bytes | None


class UsedIds:
    def __init__(self, admin: BackupAdmin) -> None:
        self._admin = admin
        self._sampled: dict[Uuid, dict[TopicPartition, set[str]]] = {}

    async def sample(self, topic: TopicImage) -> set[str]:
        """Sample both ends of each partition, once it has records. Raises BackupError and KafkaError."""
        sampled = self._sampled.setdefault(topic.topic_id, {})
        keys = sorted({TopicPartition(topic.name, number) for number in range(len(topic.partitions))} - sampled.keys())
        if keys:
            starts, ends = await self._admin.offsets_at(keys, EARLIEST), await self._admin.offsets_at(keys, LATEST)
            for key in keys:
                if (start := starts[key].offset) < (end := ends[key].offset):
                    offsets = {start, max(start, end - _LAST_OFFSETS)}
                    sampled[key] = {each for at in offsets for each in await self._ids_at(key, topic.topic_id, at)}
        return set().union(*sampled.values())

    async def _ids_at(self, key: TopicPartition, topic_id: Uuid, offset: int) -> set[str]:
        batches = whole_batches(key, await self._admin.fetch_batches(key, topic_id, offset, -1, _SAMPLE_BYTES))
        return {each for position, header in iterate_batches(batches) for each in ids_in(batches, header, position)}


def ids_in(batches: Buffer, header: BatchHeader, position: int) -> set[str]:
    return {each.id for each in uses_in(batches, header, position)}


def uses_in(batches: Buffer, header: BatchHeader, position: int) -> set[IdUse]:
    if header.is_control or not header.record_count:
        return set()
    return {
        IdUse(str(parts[0]), parts[1] if len(data) == _LONG_BYTES > len(parts[1]) else None)
        for record in decode_records(batches, header, position)
        for field, data in (("key", record.key), ("value", record.value))
        if data is not None and (parts := split_id(data, field, record.headers))
    }
