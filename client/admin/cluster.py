"""The `Admin` calls for brokers and replicas: log directories, leader elections and reassignments.

Source: KIP-113 and KIP-827 (log dirs), KIP-183 and KIP-460 (elections), KIP-455 (reassignments), KIP-700.
"""

import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum

from client.admin.calls import AdminCalls, error_or_none
from client.errors import failure
from client.group.protocol import by_topic
from client.network.metadata import ClusterDescription as ClusterDescription
from client.offsets import LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.log_ends import LogEnd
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
from cluster.wire.messages.list_offsets import (
    DEBUGGING_REPLICA_ID,
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from cluster.wire.messages.log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from cluster.wire.messages.topics import (
    DAMAGED_RECORDS,
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)


class ElectionType(IntEnum):
    """The type of a leader election. The values are the protocol's."""

    #: The first replica of the assignment, if it is in sync.
    PREFERRED = 0
    #: Any replica, if none is in sync. Acknowledged records may be lost.
    UNCLEAN = 1


@dataclass(frozen=True, slots=True)
class ReplicaSize:
    """The size of a replica on disk. `offset_lag` is the number of offsets by which it trails the high watermark."""

    size_bytes: int
    offset_lag: int
    is_future: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class DamagedOffsets:
    """Offsets that a replica cannot serve until they are repaired. Both are inclusive."""

    partition: TopicPartition
    first_offset: int
    last_offset: int
    #: Whether all other replicas have responded that these records are not intact there either.
    is_lost: bool

    def __str__(self) -> str:
        return f"offsets {self.first_offset} to {self.last_offset} of {self.partition.topic}/{self.partition.partition}"


@dataclass(frozen=True, slots=True, kw_only=True)
class TieredLog:
    """A tiered partition, as its leader reports it."""

    log_start_offset: int
    #: The first offset on the leader's disk.
    local_start_offset: int
    #: The first offset that is not uploaded.
    remote_end_offset: int
    remote_bytes: int
    #: About the bytes that are not uploaded, and those among them whose upload is due.
    pending_bytes: int
    due_bytes: int
    #: Why records cannot be read, uploaded or deleted.
    problems: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class LogDir:
    """A broker's log directory. The disk sizes are -1 if the broker does not report them."""

    path: str
    error: KafkaError | None
    total_bytes: int
    usable_bytes: int
    replicas: Mapping[TopicPartition, ReplicaSize]
    #: Directories of logs that the broker keeps although they are not in the metadata. Only Blumfeld reports these.
    strays: tuple[str, ...] = ()
    #: Why the broker has no log for some of its replicas. Empty if it has all, and from Apache Kafka.
    offline_problem: str = ""
    #: The size of the deleted segments that are set aside, and give way to other data. None from Apache Kafka.
    set_aside_bytes: int | None = None
    #: Only Blumfeld reports damage.
    damage: tuple[DamagedOffsets, ...] = ()
    #: The logs of partitions without a leader. Only clusters whose unclean elections compare logs report these.
    leaderless: Mapping[TopicPartition, LogEnd] = field(default_factory=dict)
    #: For those partitions, the offset at which the records in the object store end, or 0.
    remote_end_offsets: Mapping[TopicPartition, int] = field(default_factory=dict)
    #: Whether an operation on the disk has run for blumfeld.disk.timeout.ms, and still runs. Only Blumfeld reports it.
    is_hung: bool = False
    #: The broker's object store, and why it cannot use it. Empty if there is none, and from Apache Kafka.
    store_url: str = ""
    store_problem: str = ""
    #: Why the metadata, the groups' offsets or the schemas in the store are outdated, or deleted topics remain there.
    export_problem: str = ""
    #: The tiered partitions that the broker leads. Their sizes in `replicas` are those of the local logs.
    tiered: Mapping[TopicPartition, TieredLog] = field(default_factory=dict)
    #: How far the broker's clock is at least ahead of the client's; negative if behind. None if it is not reported.
    clock_offset_ms: int | None = field(default=None, compare=False)
    #: Which of the broker's certificates and their CAs expires first, and when. Only Blumfeld reports that.
    certificate: str = ""
    certificate_expiry_ms: int | None = None
    #: From when that certificate is overdue for renewal.
    certificate_warning_ms: int | None = None
    #: Settings that differ between brokers, and overdue retention or compaction: each description with its cure.
    notices: Mapping[str, str] = field(default_factory=dict)
    #: Like `notices`, for what makes the cluster unhealthy, such as a coordinator that cannot load its groups.
    problems: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Reassignment:
    """A partition reassignment in progress."""

    replicas: tuple[int, ...]
    adding: tuple[int, ...]
    removing: tuple[int, ...]


class ClusterAdmin(AdminCalls):
    """Describes and manages brokers and replicas."""

    async def describe_cluster(self, *, timeout_ms: int | None = None) -> ClusterDescription:
        deadline = self._cluster.deadline(timeout_ms)
        return await self._cluster.retrying(lambda: self._cluster.describe(deadline), deadline)

    async def unregister_broker(self, node_id: int, *, timeout_ms: int | None = None) -> None:
        """Remove a broker's registration. Its replicas stay assigned to it, and a running broker registers again."""
        deadline = self._cluster.deadline(timeout_ms)

        async def attempt() -> None:
            response = await self._call_controller(UnregisterBrokerRequest(broker_id=node_id), deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, f"broker {node_id}", response.error_message)

        await self._cluster.retrying(attempt, deadline)

    async def describe_log_dirs(
        self, node_ids: Collection[int] | None = None, *, timeout_ms: int | None = None
    ) -> dict[int, list[LogDir] | KafkaError]:
        """Return the log directories and replicas of the given brokers (default: all brokers in service)."""
        deadline = self._cluster.deadline(timeout_ms)
        if node_ids is None:
            cluster = await self.describe_cluster(timeout_ms=timeout_ms)
            node_ids = [broker.node_id for broker in cluster.brokers]
        request = DescribeLogDirsRequest(topics=None, include_strays=True)

        async def describe_on_broker(node_id: int) -> list[LogDir]:
            sent_ms = time.time_ns() // 1_000_000
            response = await self._cluster.request(node_id, request, deadline)
            return _log_dirs(response, node_id, sent_ms, time.time_ns() // 1_000_000)

        return await self._for_each_broker(node_ids, describe_on_broker, deadline)

    async def list_broker_offsets(
        self,
        node_id: int,
        partitions: Collection[TopicPartition],
        *,
        log_end: bool = False,
        timeout_ms: int | None = None,
    ) -> dict[TopicPartition, int]:
        """Return the high watermarks of the given partitions that one broker leads.

        With `log_end`, return the log end offsets of its replicas instead, whether it leads them or not. Partitions
        with an error are omitted. The request is not retried. Raises KafkaError.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = ListOffsetsRequest(
            replica_id=DEBUGGING_REPLICA_ID if log_end else -1,
            topics=[
                ListOffsetsTopic(
                    name=topic,
                    partitions=[ListOffsetsPartition(partition_index=number, timestamp=LATEST) for number in numbers],
                )
                for topic, numbers in by_topic(partitions)
            ],
        )
        if node_id not in self._cluster.metadata.brokers:
            await self._cluster.refresh(deadline)
        return {
            TopicPartition(topic.name, item.partition_index): item.offset
            for topic in (await self._cluster.request(node_id, request, deadline)).topics
            for item in topic.partitions
            if item.error_code == ErrorCode.NONE
        }

    async def give_up_damaged(self, node_id: int, damage: DamagedOffsets, *, timeout_ms: int | None = None) -> None:
        """Tell a broker to remove offsets that `describe_log_dirs` reports as damaged, unless it still finds a copy."""
        deadline = self._cluster.deadline(timeout_ms)
        item = DeleteRecordsPartition(
            partition_index=damage.partition.partition,
            offset=DAMAGED_RECORDS,
            first_damaged_offset=damage.first_offset,
            last_damaged_offset=damage.last_offset,
        )
        request = DeleteRecordsRequest(
            topics=[DeleteRecordsTopic(name=damage.partition.topic, partitions=[item])],
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
        )
        response = await self._cluster.request(node_id, request, deadline)
        for result in (result for topic in response.topics for result in topic.partitions):
            if result.error_code != ErrorCode.NONE:
                raise failure(result.error_code, f"{damage} on broker {node_id}")

    async def elect_leaders(
        self,
        kind: ElectionType,
        partitions: Collection[TopicPartition] | None = None,
        *,
        timeout_ms: int | None = None,
    ) -> dict[TopicPartition, KafkaError | None]:
        """Elect leaders for `partitions`, or for all partitions that need an election.

        The result is ELECTION_NOT_NEEDED for a partition that already has the requested leader.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = ElectLeadersRequest(
            election_type=kind,
            topic_partitions=None
            if partitions is None
            else [TopicPartitions(topic=topic, partitions=numbers) for topic, numbers in by_topic(partitions)],
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
        )

        async def attempt() -> dict[TopicPartition, KafkaError | None]:
            response = await self._call_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "election")
            return {
                TopicPartition(topic.topic, item.partition_id): error_or_none(
                    item.error_code, f"{topic.topic}/{item.partition_id}", item.error_message
                )
                for topic in response.replica_election_results
                for item in topic.partition_result
            }

        return await self._cluster.retrying(attempt, deadline)

    async def alter_partition_reassignments(
        self, targets: Mapping[TopicPartition, Sequence[int] | None], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, KafkaError | None]:
        """Move each partition to the listed brokers, with the first as preferred leader. None cancels a
        reassignment.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = AlterPartitionReassignmentsRequest(
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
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
            response = await self._call_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "reassignment", response.error_message)
            return {
                TopicPartition(topic.name, item.partition_index): error_or_none(
                    item.error_code, f"{topic.name}/{item.partition_index}", item.error_message
                )
                for topic in response.responses
                for item in topic.partitions
            }

        return await self._cluster.retrying(attempt, deadline)

    async def list_partition_reassignments(
        self, partitions: Collection[TopicPartition] | None = None, *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, Reassignment]:
        """Return the reassignments in progress for `partitions` (default: all)."""
        deadline = self._cluster.deadline(timeout_ms)
        request = ListPartitionReassignmentsRequest(
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
            topics=None
            if partitions is None
            else [
                ListPartitionReassignmentsTopics(name=topic, partition_indexes=numbers)
                for topic, numbers in by_topic(partitions)
            ],
        )

        async def attempt() -> dict[TopicPartition, Reassignment]:
            response = await self._call_controller(request, deadline)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "reassignment", response.error_message)
            return {
                TopicPartition(topic.name, item.partition_index): Reassignment(
                    tuple(item.replicas), tuple(item.adding_replicas), tuple(item.removing_replicas)
                )
                for topic in response.topics
                for item in topic.partitions
            }

        return await self._cluster.retrying(attempt, deadline)


def _replicas(targets: Mapping[TopicPartition, Sequence[int] | None], topic: str, number: int) -> list[int] | None:
    replicas = targets[TopicPartition(topic, number)]
    return None if replicas is None else list(replicas)


def _log_dirs(response: DescribeLogDirsResponse, node_id: int, sent_ms: int, received_ms: int) -> list[LogDir]:
    """Convert a DescribeLogDirs response. Raises KafkaError."""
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
            set_aside_bytes=None if result.set_aside_bytes < 0 else result.set_aside_bytes,
            is_hung=result.is_hung,
            clock_offset_ms=None if (at_ms := result.wall_ms) < 0 else at_ms - min(max(at_ms, sent_ms), received_ms),
            certificate=result.certificate,
            certificate_expiry_ms=result.certificate_expiry_ms if result.certificate else None,
            certificate_warning_ms=result.certificate_warning_ms or None,
            offline_problem=result.offline_problem,
            notices={each.text: each.cure for each in result.notices if not each.is_problem},
            problems={each.text: each.cure for each in result.notices if each.is_problem},
            strays=tuple(result.strays),
            damage=tuple(
                DamagedOffsets(
                    partition=TopicPartition(each.topic, each.partition_index),
                    first_offset=each.first_offset,
                    last_offset=each.last_offset,
                    is_lost=each.is_lost,
                )
                for each in result.damage
            ),
            leaderless={
                TopicPartition(each.topic, each.partition_index): LogEnd(
                    last_epoch=each.last_epoch, end_offset=each.end_offset
                )
                for each in result.leaderless
            },
            remote_end_offsets={
                TopicPartition(each.topic, each.partition_index): each.remote_end_offset for each in result.leaderless
            },
            store_url=result.store_url,
            store_problem=result.store_problem,
            export_problem=result.export_problem,
            tiered={
                TopicPartition(each.topic, each.partition_index): TieredLog(
                    log_start_offset=each.log_start_offset,
                    local_start_offset=each.local_start_offset,
                    remote_end_offset=each.remote_end_offset,
                    remote_bytes=each.remote_bytes,
                    pending_bytes=each.pending_bytes,
                    due_bytes=each.due_bytes,
                    problems=tuple(each.problems),
                )
                for each in result.tiered
            },
        )
        for result in response.results
    ]
