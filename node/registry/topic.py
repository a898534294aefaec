"""The requests to the one partition that holds the registry's state. All methods raise KafkaError, and never retry."""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from client.admin.admin import Admin, ConfigResource, NewTopic, ResourceType
from client.errors import failure
from client.network.client import Channel, Cluster
from client.network.connection import Connection
from client.network.retry import Deadline
from client.offsets import LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponseTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from node.registry.errors import Code, RegistryError
from node.registry.records import Record

log = logging.getLogger(__name__)

#: All instances write with this id, which is far above those that a cluster gives out. See docs/adr/0007.
PRODUCER_ID: Final = 2**40
_BATCH_BYTES_MAX: Final = 8 * 2**20
_REQUEST_TIMEOUT_MS: Final = 2_000
_FEW_REPLICAS: Final = (
    "%s was created with min.insync.replicas=1, because the cluster has fewer than three brokers; a lost disk can "
    "lose schemas -> when the cluster has three brokers, give the topic three replicas and min.insync.replicas=2"
)


class End(NamedTuple):
    topic_id: Uuid
    leader_id: int
    leader_epoch: int
    offset: int


class Topic:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name

    async def end(self, deadline: Deadline) -> End | None:
        """Return an offset above every record that was acknowledged before this call, or None without the topic.

        A leader that is cut off does not know that it was replaced, so half of the replicas must confirm its epoch.
        """
        try:
            topic = await self.cluster.topic(self.name, deadline)
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
            brokers = list(self.cluster.metadata.brokers)
            if any(view.partitions for view in await self._views(brokers, len(brokers))):
                raise failure(ErrorCode.LEADER_NOT_AVAILABLE, self.name) from None
            return None
        if len(topic.partitions) > 1:
            raise RegistryError(Code.STORE_FAILED, f"The topic {self.name} has several partitions: name one with one")
        leader_id, partition = self.cluster.leader_of(topic, 0), topic.partitions[0]
        followers = [node_id for node_id in partition.replicas if node_id != leader_id]
        views = await self._views(followers, len(followers) // 2)
        if len(views) < len(followers) // 2:
            raise failure(ErrorCode.LEADER_NOT_AVAILABLE, self.name, "too few replicas respond to confirm the leader")
        if any(each.leader_epoch > partition.leader_epoch for view in views for each in view.partitions):
            raise failure(ErrorCode.FENCED_LEADER_EPOCH, self.name)
        query = ListOffsetsPartition(partition_index=0, current_leader_epoch=partition.leader_epoch, timestamp=LATEST)
        request = ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name=self.name, partitions=[query])])
        response = await (await self.cluster.connection(leader_id)).call(request, timeout_ms=_REQUEST_TIMEOUT_MS)
        found = response.topics[0].partitions[0]
        if found.error_code:
            raise failure(found.error_code, self.name)
        return End(topic.topic_id, leader_id, partition.leader_epoch, found.offset)

    async def fetch(self, end: End, offset: int, last_epoch: int) -> PartitionData:
        wanted = FetchPartition(
            partition=0,
            current_leader_epoch=end.leader_epoch,
            fetch_offset=offset,
            last_fetched_epoch=last_epoch,
            partition_max_bytes=2**20,
        )
        request = FetchRequest(topics=[FetchTopic(topic=self.name, topic_id=end.topic_id, partitions=[wanted])])
        response = await (await self.cluster.connection(end.leader_id)).call(request, timeout_ms=_REQUEST_TIMEOUT_MS)
        if response.error_code:
            raise failure(response.error_code, self.name)
        if not response.responses:
            raise failure(ErrorCode.THROTTLING_QUOTA_EXCEEDED, self.name, "consumer_byte_rate is exceeded")
        return response.responses[0].partitions[0]

    async def connection_for_writes(self, end: End) -> Connection:
        """A write waits for the followers, so it must not delay reads on the main connection."""
        return await self.cluster.connection(end.leader_id, Channel.FETCH)

    async def append(self, connection: Connection, end: End, records: Sequence[Record], sequence: int) -> None:
        """Offer a batch. If another instance has used the sequence, the broker drops the batch, maybe in silence."""
        now_ms = self.cluster.clock.wall_ms()
        stamped = [NewRecord(key, value, now_ms) for key, value in records]
        batch = build_batch(stamped, producer_id=PRODUCER_ID, producer_epoch=0, base_sequence=sequence)
        partition = PartitionProduceData(index=0, records=batch)
        data = TopicProduceData(name=self.name, topic_id=end.topic_id, partition_data=[partition])
        request = ProduceRequest(transactional_id=None, acks=-1, timeout_ms=_REQUEST_TIMEOUT_MS, topic_data=[data])
        result = (await connection.call(request, timeout_ms=_REQUEST_TIMEOUT_MS)).responses[0].partition_responses[0]
        if result.error_code == ErrorCode.POLICY_VIOLATION:
            cause = result.error_message or f"{self.name} takes no writes"
            cure = "While the topic is a copy, make changes in the source cluster's registry"
            raise RegistryError(Code.NOT_PERMITTED, f"The registry is read-only: {cause}. {cure}")
        if result.error_code:
            raise failure(result.error_code, self.name, result.error_message)

    async def create(self) -> None:
        """Create the topic with up to three replicas, unless it exists. Brokers that are down get replicas too."""
        admin = Admin(cluster=self.cluster)
        with suppress(KafkaError):
            # A cluster that is starting responds to this once its brokers have joined.
            await admin.create_topic(NewTopic(name=self.name, partitions=1), validate_only=True)
        description = await self.cluster.describe(self.cluster.deadline())
        replicas = min(3, len(description.brokers) + len(description.fenced))
        configs = {
            "cleanup.policy": "compact",
            "max.message.bytes": str(_BATCH_BYTES_MAX),
            "min.insync.replicas": "2" if replicas == 3 else "1",
            "unclean.leader.election.enable": "false",
        }
        topic = NewTopic(name=self.name, partitions=1, replication_factor=replicas, configs=configs)
        try:
            await admin.create_topic(topic)
        except KafkaError as error:
            if error.code is ErrorCode.TOPIC_ALREADY_EXISTS:
                return
            raise
        if replicas < 3:
            log.warning(_FEW_REPLICAS, self.name)

    async def check_compacted(self) -> None:
        """Raise RegistryError if retention would delete schemas. Configs that cannot be read count as right."""
        resource = ConfigResource(ResourceType.TOPIC, self.name)
        entries = (await Admin(cluster=self.cluster).describe_configs([resource]))[resource]
        if isinstance(entries, KafkaError):
            return
        for entry in entries:
            if entry.name == "cleanup.policy" and entry.value != "compact":
                cure = "set cleanup.policy=compact"
                raise RegistryError(Code.STORE_FAILED, f"Retention would delete schemas from {self.name}: {cure}")

    async def _views(self, node_ids: Sequence[int], count: int) -> list[MetadataResponseTopic]:
        """Return the topic as the first `count` of these brokers to respond see it, or as fewer do."""

        async def ask(node_id: int) -> MetadataResponseTopic | None:
            request = MetadataRequest(topics=[MetadataRequestTopic(name=self.name)], allow_auto_topic_creation=False)
            with suppress(KafkaError):
                connection = await self.cluster.connection(node_id)
                return (await connection.call(request, timeout_ms=_REQUEST_TIMEOUT_MS)).topics[0]
            return None

        views: list[MetadataResponseTopic] = []
        pending = {asyncio.create_task(ask(node_id)) for node_id in node_ids if count}
        try:
            while pending and len(views) < count:
                done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                views += [view for task in done if (view := task.result()) is not None]
        finally:
            for task in pending:
                task.cancel()
        return views
