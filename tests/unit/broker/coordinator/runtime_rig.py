"""A coordinator on real partitions with real logs, and the handlers in front of it."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from broker.api.discovery.find_coordinator import CoordinatorsApi
from broker.api.groups.classic_groups import GroupsApi
from broker.api.groups.committed_offsets import CommittedOffsetsApi
from broker.api.produce.verification_queue import VerificationQueue
from broker.api.transactions.txn_offsets import TxnOffsetsApi
from broker.coordinator.groups.coordinator import GroupCoordinator, group_coordinator
from broker.coordinator.groups.group import GroupConfig
from broker.log.append.validator import AppendOrigin
from broker.log.config import CleanupPolicy, LogConfig
from broker.replication.leadership import ACKS_ALL
from broker.replication.partition import Partition
from broker.requests.registry import ApiTable
from broker.requests.responses import DeferredResponse, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
)
from cluster.wire.schema import Request, Response
from tests.fakes.clocks import ManualClock
from tests.sim.simulator.host import SimRng
from tests.unit.broker import unprotected
from tests.unit.broker.api.rig import (
    Awaited,
    FakeTxnVerifier,
    LoopSpawner,
    Replicas,
    ScriptedController,
    cluster_image,
    commit,
    partition_image,
    turn,
)

OFFSETS = "__consumer_offsets"
COMMIT_TIMEOUT_MS = 5000


class CoordinatorReplicas(Replicas):
    def __init__(self, directory: Path, controller: ScriptedController) -> None:
        super().__init__(directory, controller)
        #: The error code with which appends fail, or None if they succeed.
        self.refusal: ErrorCode | None = None

    def update_and_get(self, key: TopicIdPartition) -> Partition | None:
        return next((partition for partition in self.found.values() if partition.key == key), None)

    def append_as_coordinator(self, partition, batches, wall_ms):
        return partition.leading().append(batches, ACKS_ALL, wall_ms, origin=AppendOrigin.COORDINATOR)

    def check_append(self, partition: Partition) -> None:
        if self.refusal is not None:
            raise KafkaError(self.refusal)
        partition.leading().check_append()


class Rig:
    """One broker that by default leads the only partition of the offsets topic."""

    def __init__(
        self, directory: Path, *, replicas: tuple[int, ...] = (1, 2, 3), config: GroupConfig | None = None
    ) -> None:
        self.clock = ManualClock()
        self.spawner = LoopSpawner()
        self.topics: dict[str, Sequence[PartitionImage]] = {
            OFFSETS: [partition_image(replicas=replicas)],
            "orders": [partition_image()] * 2,
        }
        self.controller = ScriptedController(cluster_image(self.topics))
        self.replicas = CoordinatorReplicas(directory, self.controller)
        log_config = LogConfig(cleanup_policy=frozenset((CleanupPolicy.COMPACT,)), max_message_bytes=2000)
        self.partition = self.replicas.add(OFFSETS, 0, log_config, min_isr=min(len(replicas), 2))
        self.context = unprotected.group_context(config or GroupConfig(initial_rebalance_delay_ms=0), SimRng(0))
        self.groups = self._coordinator()
        self.created: list[str] = []
        self.txn_verifier = FakeTxnVerifier()
        self.handlers = (
            CoordinatorsApi(
                images=self.controller, create={OFFSETS: self._create}, find_replica=self.replicas.update_and_get
            ),
            CommittedOffsetsApi(groups=self.groups),
            TxnOffsetsApi(
                groups=self.groups, verification=VerificationQueue(self.txn_verifier, self.replicas, self.clock)
            ),
            GroupsApi(groups=self.groups),
        )
        self.table = ApiTable(self.handlers)

    def _coordinator(self) -> GroupCoordinator:
        return group_coordinator(
            topic=OFFSETS,
            replicas=self.replicas,
            clock=self.clock,
            spawner=self.spawner,
            context=self.context,
            commit_timeout_ms=COMMIT_TIMEOUT_MS,
        )

    async def _create(self) -> None:
        self.created.append(OFFSETS)
        self.controller.image = cluster_image(self.topics)

    # Events.

    async def start(self) -> "Rig":
        """Become the leader, load the partition and start serving."""
        self.show(self.controller.image)
        await self.loaded()
        self.committed()
        return self

    def show(self, image: MetadataImage) -> None:
        """Apply a metadata image to the replicas and then to the coordinator."""
        self.controller.image = image
        topic = image.topic(OFFSETS)
        if topic is not None:
            self.partition.on_image(topic.partitions[0], self.clock.now_ms())
        self.groups.on_image(image)

    def lead(self, *, leader: int = 1, epoch: int) -> None:
        old = self.topics[OFFSETS][0]
        self.topics[OFFSETS] = [replace(old, leader=leader, leader_epoch=epoch)]
        self.show(cluster_image(self.topics))

    async def loaded(self) -> None:
        await self.spawner.join()

    def committed(self, *, behind: int = 0) -> None:
        """Advance every follower to `behind` records before the log end, and run the callbacks that this triggers."""
        if len(self.topics[OFFSETS][0].replicas) > 1:
            commit(self.partition, behind=behind)
        self.clock.advance(0)

    async def pass_time(self, by_ms: int, step_ms: int = 100) -> None:
        """Advance the time in small steps, as in an event loop that does not stall."""
        for _ in range(by_ms // step_ms):
            self.clock.advance(step_ms)
            await turn()

    # Requests.

    def call(self, request: Request[Any], version: int) -> Any:
        route = self.table[request.api.key]
        assert version in route.versions
        return route.handle(request, RequestContext(version, "test", "PLAINTEXT", "10.0.0.9:5000"))

    def ask(self, request: Request[Any], version: int) -> Any:
        """Return the response of a handler that responds immediately."""
        response = self.call(request, version)
        assert isinstance(response, Response)
        return response

    def ask_later(self, request: Request[Any], version: int) -> Awaited:
        response = self.call(request, version)
        assert isinstance(response, DeferredResponse)
        return Awaited(response)


def commit_of(
    offset: int, *, group_id: str = "readers", metadata: str = "", topic: str = "orders"
) -> OffsetCommitRequest:
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=offset, committed_metadata=metadata)
    return OffsetCommitRequest(group_id=group_id, topics=[OffsetCommitRequestTopic(name=topic, partitions=[partition])])


def fetch_of(group_id: str = "readers") -> OffsetFetchRequest:
    return OffsetFetchRequest(group_id=group_id, topics=[OffsetFetchRequestTopic(name="orders", partition_indexes=[0])])


def code_of(response: Any) -> ErrorCode:
    """Return the first partition's error code in an OffsetCommit response."""
    return ErrorCode(response.topics[0].partitions[0].error_code)


def offset_of(response: Any) -> int:
    """Return the first partition's offset in an OffsetFetch response before version 8."""
    assert response.error_code == ErrorCode.NONE
    offset: int = response.topics[0].partitions[0].committed_offset
    return offset
