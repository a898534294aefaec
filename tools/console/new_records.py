"""Keeps a record from the page in line with its topic: with the topic's schemas, and with the partition of its key."""

import asyncio
from collections.abc import Iterable
from typing import Final

from client.config import Setting
from client.consumer.consumer import Consumer
from client.producer.partitioner import partition_by_name
from client.schemas.records.wire import split_id
from client.schemas.registry import SchemaRegistryError
from client.wording import without_advice
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.record import Headers
from tools.http.arguments import Arguments, BadRequest
from tools.registry_target import RegistryTarget
from tools.search.key_hashes import JAVA, LIBRDKAFKA, Placement, find_placement, newest_keyed_records, partitioner_of

_UNENCODED: Final = 'tick "Send without encoding"'


class SchemaGuard:
    """Refuses unencoded data for a field that has a schema, or that may have one, unless the request has `unencoded`.

    Every route that writes the user's records to a topic uses it.
    """

    def __init__(self, registry: RegistryTarget, topic: str, arguments: Arguments) -> None:
        self._registry, self._topic = registry, topic
        self._without_schema = {"key", "value"} if arguments.flag("unencoded") else set()

    async def check_all(self, records: Iterable[tuple[bytes | None, bytes | None, Headers]]) -> None:
        """Take the key, the value and the headers of each record. Raises BadRequest."""

        def check_each() -> None:
            for key, value, headers in records:
                self.check("key", key, headers)
                self.check("value", value, headers)

        try:
            await asyncio.to_thread(check_each)
        except ValueError as error:
            raise BadRequest(str(error)) from None

    def check(self, field: str, data: bytes | None, headers: Headers = ()) -> None:
        """Asks the registry, and blocks. Raises ValueError."""
        if data is None or field in self._without_schema or split_id(data, field, headers) is not None:
            return
        subject = f"{self._topic}-{field}"
        try:
            if self._registry.address() is not None:
                self._registry.open().versions(subject)
                raise ValueError(
                    f"the {field} is not encoded with the schema of {subject} -> encode it, or {_UNENCODED}"
                )
        except SchemaRegistryError as error:
            if error.status != 404:
                cause = without_advice(error)
                raise ValueError(
                    f"whether {subject} has a schema is unknown: {cause} -> try again, or {_UNENCODED}"
                ) from None
        self._without_schema.add(field)


async def partition_of_key(
    config: dict[str, Setting], topic: str, key: bytes, partition_count: int, *, is_compacted: bool
) -> int:
    """Return the partition to which the topic's producers send `key`. Raises BadRequest if that is unknown."""
    java, librdkafka = (partition_by_name(name, key, partition_count) or 0 for name in (JAVA, LIBRDKAFKA))
    if java == librdkafka and (partition_count == 1 or not is_compacted):
        return java
    try:
        async with Consumer(config) as consumer:
            if not is_compacted:
                records = await newest_keyed_records(consumer, [TopicPartition(topic, it) for it in (java, librdkafka)])
                with_key = [each for each in records if each.key == key]
                if (name := partitioner_of(with_key or records, partition_count)) is not None:
                    return java if name == JAVA else librdkafka
            placement = await find_placement(consumer, topic, is_compacted=is_compacted)
    except KafkaError as error:
        cause = f"the topic cannot be read ({error.code.name})"
    else:
        if placement.is_known:
            return placement.moved.get(key, java if placement.partitioner == JAVA else librdkafka)
        cause = "the topic's newest records follow neither rule alone"
    raise BadRequest(
        f"this key belongs in partition {java} for Java's client and in {librdkafka} for librdkafka, and {cause} -> "
        "fill in the partition"
    )


async def placement_of_topic(config: dict[str, Setting], topic: str, *, is_compacted: bool) -> Placement:
    """If the topic cannot be read, the placement is not known."""
    try:
        async with Consumer(config) as consumer:
            return await find_placement(consumer, topic, is_compacted=is_compacted)
    except KafkaError:
        return Placement(partitioner=JAVA, is_known=False)
