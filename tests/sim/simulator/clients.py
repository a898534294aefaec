"""The base of every simulated client: connections of the client library, and a cache of partition leaders.

The cache ignores metadata with an older leader epoch than it has already seen.
"""

import asyncio
import math
import random
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, TypeVar

from client.errors import ClientError
from client.network.connection import Connection, ConnectionSettings
from cluster.errors import ErrorCode
from cluster.ids import Endpoint, TopicPartition
from cluster.wire.messages.configs import (
    IncrementalAlterableConfig,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
)
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from cluster.wire.schema import Request, Response
from tests.sim.scenario import TopicPlan
from tests.sim.simulator.host import SimClock
from tests.sim.simulator.loop import Process
from tests.sim.simulator.world import World, bootstrap

ResponseT = TypeVar("ResponseT", bound=Response)

SETTINGS: Final = ConnectionSettings(
    client_id="simulated", connect_timeout_ms=1000, request_timeout_ms=3000, frame_size_max=1 << 24
)
PRODUCE_TIMEOUT_MS: Final = 2000
RETRY_S: Final = 0.05
#: The last version in which Metadata, Fetch and Produce use topic names rather than ids.
NAMES_ONLY: Final = 12


@dataclass(frozen=True, slots=True)
class Leader:
    broker_id: int
    epoch: int


class Client:
    """Connections and metadata of one client process."""

    def __init__(self, world: World, process: Process, seed: int) -> None:
        self.world = world
        self.random = random.Random(seed)
        self.clock = SimClock(world.loop)
        self.name = process.name
        self._endpoints: dict[int, Endpoint] = {}
        self._connections: dict[Endpoint, Connection] = {}
        self._leaders: dict[TopicPartition, Leader] = {}

    def now_s(self) -> float:
        return self.world.loop.time()

    async def pause(self) -> None:
        await asyncio.sleep(self.random.uniform(0.5, 1.5) * RETRY_S)

    async def leader(self, partition: TopicPartition) -> tuple[Connection, Leader]:
        """Connect to the partition's leader. Raises ClientError if the leader is unknown or unreachable."""
        leader = self._leaders.get(partition)
        if leader is None or leader.broker_id < 0:
            await self.refresh(partition.topic)
            leader = self._leaders.get(partition)
        if leader is None or leader.broker_id not in self._endpoints:
            raise ClientError(ErrorCode.LEADER_NOT_AVAILABLE, "nobody leads", subject=str(partition))
        try:
            return await self.connection(self._endpoints[leader.broker_id]), leader
        except ClientError:
            self.forget_leader(partition)
            raise

    def epoch(self, partition: TopicPartition) -> int:
        """Return the leader epoch that this client knows, or -1."""
        known = self._leaders.get(partition)
        return -1 if known is None else known.epoch

    def known_leader(self, partition: TopicPartition) -> int:
        """Return the id of the leader that this client knows, or -1."""
        known = self._leaders.get(partition)
        return -1 if known is None else known.broker_id

    def forget_leader(self, partition: TopicPartition) -> None:
        """Drop the cached leader, but keep its epoch so that stale metadata is still ignored."""
        known = self._leaders.get(partition)
        if known is not None:
            self._leaders[partition] = Leader(-1, known.epoch)

    async def connection(self, endpoint: Endpoint) -> Connection:
        known = self._connections.get(endpoint)
        if known is None or not known.is_open:
            known = self._connections[endpoint] = await Connection.open(endpoint, SETTINGS, self.clock)
        return known

    async def any_connection(self) -> Connection:
        return await self.connection(self.random.choice(bootstrap()))

    async def refresh(self, topic: str) -> None:
        """Fetch the leaders of `topic` from any broker. Raises ClientError."""
        connection = await self.any_connection()
        request = MetadataRequest(topics=(MetadataRequestTopic(name=topic),), allow_auto_topic_creation=False)
        response = await connection.call(request, version_max=NAMES_ONLY)
        for broker in response.brokers:
            self._endpoints[broker.node_id] = Endpoint(broker.host, broker.port)
        for found in response.topics:
            for each in found.partitions:
                partition = TopicPartition(topic, each.partition_index)
                known = self._leaders.get(partition)
                if known is None or each.leader_epoch >= known.epoch:
                    self._leaders[partition] = Leader(each.leader_id, each.leader_epoch)

    async def ask_anybody(self, request: Request[ResponseT]) -> ResponseT:
        """Send a request to any broker. Raises ClientError."""
        connection = await self.any_connection()
        return await connection.call(request)


async def set_config(client: Client, resource_type: int, name: str, key: str, value: str) -> bool:
    """Set one dynamic config, and return whether that is known to have succeeded."""
    configs = (IncrementalAlterableConfig(name=key, config_operation=0, value=value),)
    resource = IncrementalAlterConfigsResource(resource_type=resource_type, resource_name=name, configs=configs)
    try:
        response = await client.ask_anybody(IncrementalAlterConfigsRequest(resources=(resource,)))
    except ClientError:
        return False
    return response.responses[0].error_code == ErrorCode.NONE


async def create_topics(client: Client, topics: Sequence[TopicPlan], deadline_s: float = math.inf) -> bool:
    """Create topics, with retries, and return whether all exist by the deadline."""
    while topics and client.now_s() < deadline_s:
        with suppress(ClientError):
            request = CreateTopicsRequest(topics=tuple(map(creatable, topics)), timeout_ms=2000)
            response = await client.ask_anybody(request)
            codes = (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS)
            created = {topic.name for topic in response.topics if topic.error_code in codes}
            topics = [topic for topic in topics if topic.name not in created]
        await client.pause()
    return not topics


def creatable(topic: TopicPlan) -> CreatableTopic:
    configs = {
        "min.insync.replicas": str(topic.min_insync_replicas),
        "segment.bytes": str(topic.segment_bytes),
        "message.timestamp.after.max.ms": str((1 << 63) - 1),
    }
    configs["flush.messages"] = "1" if topic.group_commit else str((1 << 63) - 1)
    return CreatableTopic(
        name=topic.name,
        num_partitions=topic.partitions,
        replication_factor=topic.replication_factor,
        configs=tuple(CreatableTopicConfig(name=name, value=value) for name, value in configs.items()),
    )
