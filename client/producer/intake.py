"""Admits records to the `Sender`: finds their partitions, waits for metadata and room, and checks the transaction.

Source: KIP-480 and KIP-794 (records without a key).
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import NamedTuple

from client.arguments import INT64_MAX, check_integer, check_name
from client.config import ProducerConfig
from client.errors import closed_error, failure
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.network.retry import Deadline
from client.producer.delivery import Delivery
from client.producer.partitioner import StickyPartition, partition_by_name, partition_for_key
from client.producer.sender import Sender
from client.producer.transactions import Phase, Transactions
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord
from cluster.tasks.await_shared import await_shared

#: (topic, key, all partition numbers, partition numbers that have a leader) -> a partition, or None for the default.
Partitioner = Callable[[str, bytes | None, Sequence[int], Sequence[int]], int | None]


class _Routes(NamedTuple):
    """What follows from one version of a topic's metadata."""

    metadata: TopicMetadata
    partitions: dict[int, TopicPartition]
    with_leader: list[int]
    sticky: StickyPartition


class Intake:
    """A record goes through `route`, or else `wait_for_route`, and then through `append`."""

    def __init__(
        self,
        cluster: Cluster,
        config: ProducerConfig,
        sender: Sender,
        transactions: Transactions | None,
        partitioner: Partitioner | None,
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._sender = sender
        self._transactions = transactions
        self._partitioner = partitioner
        self._routes: dict[str, _Routes] = {}
        self._metadata_lookups: dict[str, asyncio.Task[TopicMetadata]] = {}
        self.is_closed = False
        cluster.subscribe(self._forget_routes)

    def _forget_routes(self) -> None:
        # Other threads may add routes meanwhile.
        for topic in self._routes.copy().keys() - self._cluster.metadata.topics.keys():
            del self._routes[topic]

    def check_open(self) -> int:
        """Return the number of the open transaction, or 0. Raises ValueError or KafkaError. Any thread may call it."""
        if self.is_closed:
            raise closed_error("producer")
        if self._transactions is None:
            return 0
        self._transactions.check_open()
        return self._transactions.number

    def route(
        self, topic: str, partition: int | None, key: bytes | None, size_bytes: int, reserved_bytes: int = 0
    ) -> TopicPartition | None:
        """Return the record's partition, or None if the record must wait or fail. Any thread may call it.

        `reserved_bytes` is the size of the records that are routed and not yet appended.
        """
        if partition is not None and type(partition) is not int:
            partition = check_integer("partition", partition, -INT64_MAX)
        metadata = self._cluster.metadata.topics.get(topic)
        if metadata is None or size_bytes > self._config.max_request_size:
            return None
        if not self._sender.has_room(size_bytes + reserved_bytes):
            return None
        routes = self._routes.get(topic)
        if routes is None or routes.metadata is not metadata:
            routes = self._update_routes(metadata)
        return routes.partitions.get(self._choose(routes, key, size_bytes) if partition is None else partition)

    async def wait_for_route(
        self, topic: str, partition: int | None, key: bytes | None, size_bytes: int, transaction: int
    ) -> TopicPartition:
        """Wait up to max.block.ms in total. Raises KafkaError, after which the transaction cannot be committed."""
        deadline, size_max = self._cluster.deadline(self._config.max_block_ms), self._config.max_request_size
        try:
            if size_bytes > size_max:
                detail = f"the record takes up to {size_bytes} bytes, but max.request.size is {size_max}"
                raise failure(ErrorCode.MESSAGE_TOO_LARGE, topic, detail)
            is_cached = topic in self._cluster.metadata.topics
            routes = self._update_routes(await self.topic(topic))
            number = self._choose(routes, key, size_bytes) if partition is None else partition
            if is_cached and number >= len(routes.partitions):
                # The partition may be newer than the cached metadata.
                self._cluster.request_refresh()
                routes = self._update_routes(await self._look_up(topic, deadline))
            if number not in routes.partitions:
                detail = f"the topic has {len(routes.partitions)} partitions, numbered from 0"
                raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{topic}/{number}", detail)
            if not self._sender.has_room(size_bytes):
                await self._sender.wait_for_room(size_bytes, deadline)
            return routes.partitions[number]
        except KafkaError as error:
            transactions = self._transactions
            if transactions is not None and transactions.number == transaction and transactions.phase is Phase.OPEN:
                self._sender.on_records_failed(error, were_sent=False)
            raise

    def append(
        self, partition: TopicPartition, record: NewRecord, size_bytes: int, transaction: int
    ) -> tuple[Delivery, bool]:
        """See `Sender.append`. Raises as `check_open` does, also when that transaction has ended meanwhile."""
        if self.is_closed:
            raise closed_error("producer")
        if self._transactions is not None:
            check_still_open(self._transactions, transaction)
            self._sender.add_to_transaction(partition)
        return self._sender.append(partition, record, size_bytes)

    async def topic(self, name: str) -> TopicMetadata:
        """Return a topic's metadata."""
        check_name("topic", name)
        cached = self._cluster.metadata.topics.get(name)
        return cached or await self._look_up(name, self._cluster.deadline(self._config.max_block_ms))

    async def _look_up(self, name: str, deadline: Deadline) -> TopicMetadata:
        """Concurrent callers share one lookup and resume in arrival order."""
        lookup = self._metadata_lookups.get(name)
        if lookup is None:
            lookup = asyncio.create_task(self._cluster.wait_for_topic(name, deadline), name=f"metadata of {name}")
            self._metadata_lookups[name] = lookup
            lookup.add_done_callback(lambda _: self._metadata_lookups.pop(name))
        try:
            return await await_shared(lookup)
        except asyncio.CancelledError:
            if self.is_closed and lookup.cancelled():
                raise closed_error("producer") from None
            raise

    async def close(self) -> None:
        """Admit no more records."""
        self.is_closed = True
        lookups = list(self._metadata_lookups.values())
        for lookup in lookups:
            lookup.cancel()
        await asyncio.gather(*lookups, return_exceptions=True)

    def _update_routes(self, topic: TopicMetadata) -> _Routes:
        old = self._routes.get(topic.name)
        if old is not None and old.metadata is topic:
            return old
        routes = self._routes[topic.name] = _Routes(
            topic,
            {number: TopicPartition(topic.name, number) for number in topic.partitions},
            [number for number, partition in topic.partitions.items() if partition.leader_id >= 0],
            StickyPartition(max(1, self._config.batch_size), self._cluster.rng) if old is None else old.sticky,
        )
        return routes

    def _choose(self, routes: _Routes, key: bytes | None, size_bytes: int) -> int:
        if self._partitioner is not None:
            chosen = self._partitioner(routes.metadata.name, key, list(routes.partitions), list(routes.with_leader))
            if chosen is not None:
                return check_integer("the result of partitioner", chosen, -INT64_MAX)
        if (name := self._config.partitioner) != "murmur2_random":
            if (chosen := partition_by_name(name, key, len(routes.partitions))) is not None:
                return chosen
        elif key is not None:
            return partition_for_key(key, len(routes.partitions))
        return routes.sticky.choose(routes.with_leader or list(routes.partitions), size_bytes)


def check_still_open(transactions: Transactions, number: int) -> None:
    """Raise KafkaError if transaction `number` is no longer open or cannot be committed."""
    transactions.check_open()
    if transactions.number != number:
        raise failure(ErrorCode.INVALID_TXN_STATE, detail="the transaction ended while this call was waiting")
