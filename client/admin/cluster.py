"""Administration of brokers and replicas: disks, elections, reassignments.

Owns the part of `Admin` that concerns the cluster itself. Source: KIP-113 and KIP-827 (log dirs), KIP-183 and KIP-460
(elections), KIP-455 (reassignments), KIP-700.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum

from client.admin.calls import AdminCalls, error_or_none
from client.errors import failure
from client.group.protocol import by_topic
from client.network.metadata import ClusterDescription as ClusterDescription
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.cluster_admin import (
    AlterPartitionReassignmentsRequest,
    ElectLeadersRequest,
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
    ReassignablePartition,
    ReassignableTopic,
    TopicPartitions,
    UnregisterBrokerRequest,
)
from cluster.wire.messages.log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse


class ElectionType(IntEnum):
    """Which leader to elect. The numbers are those of the protocol."""

    #: The first replica of the assignment, if it is in sync.
    PREFERRED = 0
    #: Any replica, where there is none in sync: acknowledged records may be lost.
    UNCLEAN = 1


@dataclass(frozen=True, slots=True)
class ReplicaSize:
    """A replica on a disk. `offset_lag` is how far it is behind the high watermark, in offsets."""

    size_bytes: int
    offset_lag: int
    is_future: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class LogDir:
    """A log directory of a broker. Sizes of the disk are -1 where the broker does not tell."""

    path: str
    error: KafkaError | None
    total_bytes: int
    usable_bytes: int
    replicas: Mapping[TopicPartition, ReplicaSize]
    #: Folders of logs that the broker keeps although the metadata does not know them; only Blumfeld tells.
    strays: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Reassignment:
    """Replicas on their way to other brokers."""

    replicas: tuple[int, ...]
    adding: tuple[int, ...]
    removing: tuple[int, ...]


class ClusterAdmin(AdminCalls):
    """The calls of `Admin` about brokers and replicas."""

    async def describe_cluster(self, *, timeout_ms: int | None = None) -> ClusterDescription:
        deadline = self._cluster.deadline(timeout_ms)
        return await self._cluster.retrying(lambda: self._cluster.describe(deadline), deadline)

    async def unregister_broker(self, node_id: int, *, timeout_ms: int | None = None) -> None:
        """Make the cluster forget a broker. Its replicas stay assigned to it, and a running broker registers again."""
        deadline = self._cluster.deadline(timeout_ms)

        async def attempt() -> None:
            response = await self._ask_controller(UnregisterBrokerRequest(broker_id=node_id), deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, f"broker {node_id}", response.error_message)

        await self._cluster.retrying(attempt, deadline)

    async def describe_log_dirs(
        self, node_ids: Collection[int] | None = None, *, timeout_ms: int | None = None
    ) -> dict[int, list[LogDir] | KafkaError]:
        """The log directories of brokers, by default of all that are in service, with what is in them."""
        deadline = self._cluster.deadline(timeout_ms)
        if node_ids is None:
            cluster = await self.describe_cluster(timeout_ms=timeout_ms)
            node_ids = [broker.node_id for broker in cluster.brokers]
        request = DescribeLogDirsRequest(topics=None, include_strays=True)

        async def ask(node_id: int) -> list[LogDir]:
            return _log_dirs(await self._ask(node_id, request, deadline), node_id)

        return await self._of_brokers(node_ids, ask, deadline)

    async def elect_leaders(
        self,
        kind: ElectionType,
        partitions: Collection[TopicPartition] | None = None,
        *,
        timeout_ms: int | None = None,
    ) -> dict[TopicPartition, KafkaError | None]:
        """Elect leaders of `partitions`, or wherever one is due; ELECTION_NOT_NEEDED where it leads already."""
        deadline = self._cluster.deadline(timeout_ms)
        request = ElectLeadersRequest(
            election_type=kind,
            topic_partitions=None
            if partitions is None
            else [TopicPartitions(topic=topic, partitions=numbers) for topic, numbers in by_topic(partitions)],
            timeout_ms=self._broker_timeout_ms(deadline),
        )

        async def attempt() -> dict[TopicPartition, KafkaError | None]:
            response = await self._ask_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "election")
            return {
                TopicPartition(topic.topic, answer.partition_id): error_or_none(
                    answer.error_code, f"{topic.topic}/{answer.partition_id}", answer.error_message
                )
                for topic in response.replica_election_results
                for answer in topic.partition_result
            }

        return await self._cluster.retrying(attempt, deadline)

    async def alter_partition_reassignments(
        self, targets: Mapping[TopicPartition, Sequence[int] | None], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, KafkaError | None]:
        """Move replicas to these brokers, the first of them preferred; None cancels a move that is under way."""
        deadline = self._cluster.deadline(timeout_ms)
        request = AlterPartitionReassignmentsRequest(
            timeout_ms=self._broker_timeout_ms(deadline),
            topics=[
                ReassignableTopic(
                    name=topic,
                    partitions=[
                        ReassignablePartition(partition_index=number, replicas=_replicas(targets, topic, number))
                        for number in numbers
                    ],
                )
                for topic, numbers in by_topic(targets)
            ],
        )

        async def attempt() -> dict[TopicPartition, KafkaError | None]:
            response = await self._ask_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "reassignment", response.error_message)
            return {
                TopicPartition(topic.name, answer.partition_index): error_or_none(
                    answer.error_code, f"{topic.name}/{answer.partition_index}", answer.error_message
                )
                for topic in response.responses
                for answer in topic.partitions
            }

        return await self._cluster.retrying(attempt, deadline)

    async def list_partition_reassignments(
        self, partitions: Collection[TopicPartition] | None = None, *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, Reassignment]:
        """Moves that are under way, of `partitions` or of all."""
        deadline = self._cluster.deadline(timeout_ms)
        request = ListPartitionReassignmentsRequest(
            timeout_ms=self._broker_timeout_ms(deadline),
            topics=None
            if partitions is None
            else [
                ListPartitionReassignmentsTopics(name=topic, partition_indexes=numbers)
                for topic, numbers in by_topic(partitions)
            ],
        )

        async def attempt() -> dict[TopicPartition, Reassignment]:
            response = await self._ask_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "reassignment", response.error_message)
            return {
                TopicPartition(topic.name, answer.partition_index): Reassignment(
                    tuple(answer.replicas), tuple(answer.adding_replicas), tuple(answer.removing_replicas)
                )
                for topic in response.topics
                for answer in topic.partitions
            }

        return await self._cluster.retrying(attempt, deadline)


def _replicas(targets: Mapping[TopicPartition, Sequence[int] | None], topic: str, number: int) -> list[int] | None:
    replicas = targets[TopicPartition(topic, number)]
    return None if replicas is None else list(replicas)


def _log_dirs(response: DescribeLogDirsResponse, node_id: int) -> list[LogDir]:
    """Raises KafkaError."""
    if response.error_code != ErrorCode.NONE:
        raise failure(response.error_code, f"broker {node_id}")
    return [
        LogDir(
            path=result.log_dir,
            error=error_or_none(result.error_code, f"broker {node_id} {result.log_dir}"),
            total_bytes=result.total_bytes,
            usable_bytes=result.usable_bytes,
            replicas={
                TopicPartition(topic.name, replica.partition_index): ReplicaSize(
                    replica.partition_size, replica.offset_lag, replica.is_future_key
                )
                for topic in result.topics
                for replica in topic.partitions
            },
            strays=tuple(result.strays),
        )
        for result in response.results
    ]
