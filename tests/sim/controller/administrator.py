"""A simulated administrator that creates, deletes, grows and reconfigures topics, and moves their leaders.

Topics whose records the clients check are never deleted, so no acknowledged record may disappear from them. Other
topics are deleted and recreated under the same name; only the invariants check the writes to those.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from client.errors import ClientError
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.cluster_admin import ElectLeadersRequest, TopicPartitions
from cluster.wire.messages.configs import (
    IncrementalAlterableConfig,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
)
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.topics import (
    CreatePartitionsRequest,
    CreatePartitionsTopic,
    CreateTopicsRequest,
    DeleteTopicsRequest,
)
from tests.sim.scenario import TopicPlan
from tests.sim.simulator.clients import NAMES_ONLY, PRODUCE_TIMEOUT_MS, Client, creatable

TIMEOUT_MS: Final = 2000
PARTITIONS_MAX: Final = 5
_TOPIC: Final = 2
_SET: Final = 0
_DELETE_VERSION_BY_NAME: Final = 5
_ALL_PREFERRED: Final = 0


class Administrator:
    """`partitions` lists the partitions that clients check. Partitions that were certainly added are appended to it."""

    def __init__(self, client: Client, partitions: list[TopicPartition]) -> None:
        self._client = client
        self._partitions = partitions
        self._scenario = client.world.scenario

    async def run(self) -> None:
        """Run random admin operations until cancelled."""
        scenario, random = self._scenario, self._client.random
        assert scenario.chores_s is not None
        chores: tuple[Callable[[], Awaitable[object]], ...] = (
            self._create,
            self._write,
            self._write,
            self._delete,
            self._grow,
            self._elect,
            self._configure,
        )
        while True:
            await self._client.clock.sleep_ms(random.uniform(*scenario.chores_s) * 1000)
            chore = random.choice(chores)
            try:
                await chore()
            except ClientError:
                self._client.world.observer.count("chores that failed")

    def _topic(self) -> TopicPlan:
        return self._client.random.choice(self._scenario.topics)

    def _shifting(self) -> TopicPlan:
        return self._client.random.choice(self._scenario.shifting)

    def _did(self, chore: str, error_code: int) -> None:
        if error_code == ErrorCode.NONE:
            self._client.world.observer.count(f"chore {chore}")

    async def _create(self) -> None:
        request = CreateTopicsRequest(topics=(creatable(self._shifting()),), timeout_ms=TIMEOUT_MS)
        response = await self._client.ask_anybody(request)
        self._did("topic created", response.topics[0].error_code)

    async def _delete(self) -> None:
        request = DeleteTopicsRequest(topic_names=(self._shifting().name,), timeout_ms=TIMEOUT_MS)
        connection = await self._client.any_connection()
        response = await connection.call(request, version_max=_DELETE_VERSION_BY_NAME)
        self._did("topic deleted", response.responses[0].error_code)

    async def _grow(self) -> None:
        topic = self._topic()
        count = 1 + sum(partition.topic == topic.name for partition in self._partitions)
        if count > PARTITIONS_MAX:
            return
        grown = CreatePartitionsTopic(name=topic.name, count=count, assignments=None)
        response = await self._client.ask_anybody(CreatePartitionsRequest(topics=(grown,), timeout_ms=TIMEOUT_MS))
        self._did("topic grown", response.results[0].error_code)
        # An earlier attempt may have made it, whose answer was lost.
        if response.results[0].error_code in (ErrorCode.NONE, ErrorCode.INVALID_PARTITIONS):
            self._partitions.append(TopicPartition(topic.name, count - 1))

    async def _elect(self) -> None:
        topic = self._topic()
        numbers = [partition.partition for partition in self._partitions if partition.topic == topic.name]
        request = ElectLeadersRequest(
            election_type=_ALL_PREFERRED,
            topic_partitions=(TopicPartitions(topic=topic.name, partitions=numbers), *self._coordinators()),
            timeout_ms=TIMEOUT_MS,
        )
        response = await self._client.ask_anybody(request)
        for result in response.replica_election_results:
            for each in result.partition_result:
                self._did("leader elected", each.error_code)

    def _coordinators(self) -> tuple[TopicPartitions, ...]:
        """Return the coordinator partitions, if there are any, so that their leaders move too."""
        if not self._scenario.groups:
            return ()
        numbers = range(int(self._scenario.properties["offsets.topic.num.partitions"]))
        return (TopicPartitions(topic=CONSUMER_OFFSETS, partitions=list(numbers)),)

    async def _configure(self) -> None:
        topic = self._topic()
        size = self._client.random.choice((1500, 4096, 1 << 20))
        resource = IncrementalAlterConfigsResource(
            resource_type=_TOPIC,
            resource_name=topic.name,
            configs=(IncrementalAlterableConfig(name="segment.bytes", config_operation=_SET, value=str(size)),),
        )
        response = await self._client.ask_anybody(IncrementalAlterConfigsRequest(resources=(resource,)))
        self._did("configuration changed", response.responses[0].error_code)

    async def _write(self) -> None:
        """Write one batch. Only the invariants check its outcome."""
        plan = self._shifting()
        partition = TopicPartition(plan.name, self._client.random.randrange(plan.partitions))
        connection, _ = await self._client.leader(partition)
        record = NewRecord(key=None, value=bytes(50), timestamp=self._client.clock.wall_ms(), headers=())
        data = PartitionProduceData(index=partition.partition, records=build_batch([record]))
        request = ProduceRequest(
            acks=-1,
            timeout_ms=PRODUCE_TIMEOUT_MS,
            topic_data=(TopicProduceData(name=partition.topic, partition_data=(data,)),),
        )
        response = await connection.call(request, version_max=NAMES_ONLY)
        error_code = response.responses[0].partition_responses[0].error_code
        if error_code != ErrorCode.NONE:
            # A recreated topic continues from the last leader epoch of its predecessor, so refresh the metadata.
            self._client.forget_leader(partition)
        self._did("shifting topic written", error_code)
