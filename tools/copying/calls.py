"""The requests of backup, restore and mirror that `Admin` does not have. All methods raise KafkaError."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple, TypeVar

from client.admin.admin import Admin, ResourceType
from client.admin.cluster import DamagedOffsets
from client.admin.health import unreadable_offsets
from client.errors import failure
from client.group.coordinator import find_coordinators
from client.network.client import Cluster
from client.network.retry import TRANSIENT, TRANSIENT_OR_UNKNOWN_TOPIC, Deadline
from client.offsets import READ_UNCOMMITTED, OffsetAndMetadata, OffsetAndTimestamp
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint, TopicPartition, Uuid
from cluster.metadata.commands import AlterScramCredentials, UserCredential
from cluster.metadata.image import MetadataImage
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot, image_of
from cluster.seams import Buffer
from cluster.wire.messages.backup import (
    ExportMetadataRequest,
    HoldCommitsRequest,
    RestoreBatchesRequest,
    RestoreBatchesResponse,
    RestoreMetadataRequest,
    RestoreRemoteLogRequest,
    RestoreRemoteLogResponse,
)
from cluster.wire.messages.configs import DescribeConfigsRequest, DescribeConfigsResource
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from cluster.wire.messages.log_dirs import DescribeLogDirsRequest
from cluster.wire.messages.offsets import OffsetFetchRequest, OffsetFetchRequestGroup
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.share_groups import DescribeShareGroupOffsetsRequest, ShareOffsetsQuery
from cluster.wire.schema import Request
from tools.admin_calls import checked
from tools.configured_groups import configured_groups
from tools.copying.contents import GroupOffsets
from tools.copying.errors import NoBackupApis

WrittenT = TypeVar("WrittenT", RestoreBatchesResponse, RestoreRemoteLogResponse)

#: Batches are fetched, read and restored in chunks of about this size. A larger batch is a chunk of its own.
CHUNK_BYTES: Final = 2 * 2**20
GROUPS_PER_PAGE: Final = 500
_LAST_FETCH_VERSION_WITH_NAMES: Final = 9
#: The source of a config that is set on its group, in DescribeConfigs.
_GROUP_CONFIG_SOURCE: Final = 8
_READ_RETRIABLE: Final = TRANSIENT | {ErrorCode.REQUEST_TIMED_OUT}
#: Sending a restore request twice does no harm, so an unknown outcome is retried too.
_WRITE_RETRIABLE: Final = TRANSIENT_OR_UNKNOWN_TOPIC | {
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
}

#: Reads some groups from their coordinator.
_ReadGroups = Callable[[int, list[str], Deadline], Awaitable[dict[str, GroupOffsets]]]


class ServingLeader(NamedTuple):
    """The leader that has responded to a fetch. Kafka before 2.1 reports no epoch, so only the endpoint differs."""

    endpoint: Endpoint
    leader_epoch: int


class BackupAdmin(Admin):
    """`Admin` with the private APIs for backups, and with Fetch for whole batches."""

    @property
    def cluster(self) -> Cluster:
        return self._cluster

    async def export_metadata(self, node_id: int | None = None) -> tuple[str, MetadataImage]:
        """Return the cluster's fingerprint, and its metadata without brokers."""
        deadline = self._cluster.deadline()
        return await self._cluster.retrying(lambda: self._export(node_id, deadline), deadline)

    async def _export(self, node_id: int | None, deadline: Deadline) -> tuple[str, MetadataImage]:
        try:
            response = await self._cluster.request(node_id, ExportMetadataRequest(), deadline)
        except KafkaError as error:
            if error.code is ErrorCode.UNSUPPORTED_VERSION:
                broker = "a broker" if node_id is None else f"broker {node_id}"
                raise NoBackupApis(
                    f"{broker} lacks Blumfeld's APIs for restores -> use a cluster of Blumfeld"
                ) from None
            raise
        if response.error_code:
            subject = "backup and restore need Alter and ClusterAction on the cluster"
            raise failure(response.error_code, subject, response.error_message)
        try:
            return response.fingerprint, image_of(codec(MetadataSnapshot).decode(bytes(response.snapshot)))
        except ValueError as error:
            raise failure(ErrorCode.CORRUPT_MESSAGE, "the cluster's metadata", str(error)) from None

    async def hold_commits(
        self, node_ids: Collection[int], hold_id: Uuid, duration_ms: int, timeout_ms: int
    ) -> dict[int, int]:
        """Begin a hold on these brokers, or end it if `duration_ms` is 0. All are asked even if one fails.

        Return the offset of each broker's metadata.
        """
        deadline, offsets = self._cluster.deadline(timeout_ms), dict[int, int]()

        async def hold(node_id: int) -> None:
            response = await self._cluster.request(
                node_id, HoldCommitsRequest(hold_id=hold_id, duration_ms=duration_ms), deadline
            )
            if response.error_code:
                raise failure(response.error_code, f"broker {node_id}", response.error_message)
            offsets[node_id] = response.metadata_offset

        for result in await asyncio.gather(*map(hold, node_ids), return_exceptions=True):
            if result is not None:
                raise result
        return offsets

    async def offsets_at(
        self, partitions: Iterable[TopicPartition], timestamp: int, isolation_level: int = READ_UNCOMMITTED
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        """Like `list_offsets`, but raise the first error."""
        found = await self.list_offsets(dict.fromkeys(partitions, timestamp), isolation_level=isolation_level)
        return {key: checked(result) for key, result in found.items()}

    async def has_store(self) -> bool:
        """Return whether the brokers have an object store. Raises KafkaError if none responds."""
        reports = (
            await self.describe_log_dirs([each.node_id for each in (await self.describe_cluster()).brokers])
        ).values()
        errors = [each for each in reports if isinstance(each, KafkaError)]
        if errors and len(errors) == len(reports):
            raise errors[0]
        return any(each.store_url for dirs in reports if not isinstance(dirs, KafkaError) for each in dirs)

    async def damage_of(self, key: TopicPartition) -> DamagedOffsets | None:
        """Return a range of offsets that the partition's leader cannot serve, or None if it reports none."""
        topic = await self._cluster.topic(key.topic, self._cluster.deadline())
        log_dirs = await self.describe_log_dirs([self._cluster.leader_of(topic, key.partition)])
        return next((each for each in unreadable_offsets([topic], log_dirs) if each.partition == key), None)

    async def given_up_offsets(self) -> list[DamagedOffsets]:
        """Return what `topic give-up` has removed. Apache Kafka reports nothing."""
        deadline, request = self._cluster.deadline(), DescribeLogDirsRequest(topics=None, include_strays=True)

        async def attempt() -> list[DamagedOffsets]:
            brokers = (await self.describe_cluster()).brokers
            responses = [await self._cluster.request(broker.node_id, request, deadline) for broker in brokers]
            return [
                DamagedOffsets(
                    partition=TopicPartition(each.topic, each.partition_index),
                    first_offset=each.first_offset,
                    last_offset=each.last_offset,
                    is_lost=True,
                )
                for response in responses
                for result in response.results
                for each in result.given_up
            ]

        return await self._cluster.retrying(attempt, deadline, _READ_RETRIABLE)

    async def group_configs(self, is_selected: Callable[[str], bool]) -> dict[str, dict[str, str] | None]:
        """Return what is set on each selected group, or None if that is denied. Kafka lists these groups since 4.1."""
        deadline = self._cluster.deadline()

        async def attempt() -> dict[str, dict[str, str] | None]:
            resources = [
                DescribeConfigsResource(resource_type=ResourceType.GROUP, resource_name=name, configuration_keys=None)
                for name in await configured_groups(self._cluster, deadline)
                if is_selected(name)
            ]
            configs: dict[str, dict[str, str] | None] = {}
            response = await self._cluster.request(None, DescribeConfigsRequest(resources=resources), deadline)
            for result in response.results:
                if result.error_code not in (ErrorCode.NONE, ErrorCode.GROUP_AUTHORIZATION_FAILED):
                    raise failure(result.error_code, result.resource_name)
                own = {it.name: it.value or "" for it in result.configs if it.config_source == _GROUP_CONFIG_SOURCE}
                configs[result.resource_name] = None if result.error_code else own
            return configs

        return await self._cluster.retrying(attempt, deadline, _READ_RETRIABLE)

    async def all_group_offsets(
        self,
        *,
        skip_offline: bool = False,
        with_unstarted: bool = False,
        is_selected: Callable[[str], bool] = lambda _: True,
    ) -> Mapping[str, GroupOffsets]:
        """Return the offsets of every selected group that has some.

        With `skip_offline`, the partitions of a share group whose start offset is unavailable are left out. With
        `with_unstarted`, a share group is returned also if it has only partitions without a start offset.
        """
        listed = [each for each in await self.list_groups() if is_selected(each.group_id)]
        groups = await self.offsets_of_groups([each.group_id for each in listed if each.type.lower() != "share"])
        share_ids = [each.group_id for each in listed if each.type.lower() == "share"]
        groups |= await self._in_pages(share_ids, partial(self._start_offsets, skip_offline))
        return {name: group for name, group in groups.items() if group.offsets or (with_unstarted and group.unstarted)}

    async def offsets_of_groups(self, group_ids: Collection[str]) -> dict[str, GroupOffsets]:
        """Return the committed offsets of these groups, none of which is a share group."""
        return await self._in_pages(sorted(group_ids), self._committed_offsets)

    async def _in_pages(self, group_ids: Sequence[str], read: _ReadGroups) -> dict[str, GroupOffsets]:
        """Call `read` for the groups of each coordinator, a page at a time. Each page is retried by itself."""

        async def attempt(page: Sequence[str], deadline: Deadline) -> dict[str, GroupOffsets]:
            by_coordinator: dict[int, list[str]] = {}
            for name, coordinator in (await find_coordinators(self._cluster, page, deadline)).items():
                by_coordinator.setdefault(checked(coordinator), []).append(name)
            found: dict[str, GroupOffsets] = {}
            calls = (read(node_id, names, deadline) for node_id, names in by_coordinator.items())
            for result in await asyncio.gather(*calls, return_exceptions=True):
                if isinstance(result, BaseException):
                    raise result
                found |= result
            return found

        groups: dict[str, GroupOffsets] = {}
        for start in range(0, len(group_ids), GROUPS_PER_PAGE):
            page, deadline = group_ids[start : start + GROUPS_PER_PAGE], self._cluster.deadline()
            groups |= await self._retrying(partial(attempt, page, deadline), deadline)
        return groups

    async def _committed_offsets(self, node_id: int, names: list[str], deadline: Deadline) -> dict[str, GroupOffsets]:
        request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=name, topics=None) for name in names])
        connection = await self._cluster.connection(node_id)
        response = await connection.call(
            request, timeout_ms=self._cluster.request_timeout_ms(deadline), version_max=_LAST_FETCH_VERSION_WITH_NAMES
        )
        groups = {}
        for group in response.groups:
            _check_group(group.error_code, group.group_id)
            offsets = {}
            for topic in group.topics:
                for item in topic.partitions:
                    _check_group(item.error_code, group.group_id)
                    if item.committed_offset >= 0:
                        committed = OffsetAndMetadata(item.committed_offset, item.metadata or "")
                        offsets[TopicPartition(topic.name, item.partition_index)] = committed
            groups[group.group_id] = GroupOffsets(is_share=False, offsets=offsets)
        return groups

    async def _start_offsets(
        self, skip_offline: bool, node_id: int, names: list[str], deadline: Deadline
    ) -> dict[str, GroupOffsets]:
        request = DescribeShareGroupOffsetsRequest(groups=[ShareOffsetsQuery(group_id=name) for name in names])
        groups = {}
        for group in (await self._cluster.request(node_id, request, deadline)).groups:
            _check_group(group.error_code, group.group_id)
            offsets, unstarted = {}, set()
            for topic in group.topics:
                for item in topic.partitions:
                    if item.error_code in _READ_RETRIABLE and not skip_offline:
                        raise failure(item.error_code, group.group_id)
                    key = TopicPartition(topic.topic_name, item.partition_index)
                    if item.start_offset >= 0 and not item.error_code:
                        offsets[key] = OffsetAndMetadata(item.start_offset)
                    elif not item.error_code:
                        unstarted.add(key)
            groups[group.group_id] = GroupOffsets(is_share=True, offsets=offsets, unstarted=frozenset(unstarted))
        return groups

    async def fetch_batches(
        self,
        key: TopicPartition,
        topic_id: Uuid,
        offset: int,
        last_epoch: int,
        max_bytes: int | None = None,
        isolation_level: int = READ_UNCOMMITTED,
    ) -> PartitionData:
        """Fetch from the leader. Unless `last_epoch` is -1, it checks that its log has not diverged below `offset`."""
        data, _ = await self.fetch_with_leader(key, topic_id, offset, last_epoch, max_bytes, isolation_level)
        return data

    async def fetch_with_leader(
        self,
        key: TopicPartition,
        topic_id: Uuid,
        offset: int,
        last_epoch: int,
        max_bytes: int | None = None,
        isolation_level: int = READ_UNCOMMITTED,
    ) -> tuple[PartitionData, ServingLeader]:
        """Like `fetch_batches`, but also return which leader has responded."""
        deadline = self._cluster.deadline()

        async def attempt() -> tuple[PartitionData, ServingLeader]:
            connection, leader_epoch = await self._cluster.leader_connection(key, deadline)
            wanted = FetchPartition(
                partition=key.partition,
                current_leader_epoch=leader_epoch,
                fetch_offset=offset,
                last_fetched_epoch=last_epoch,
                partition_max_bytes=max_bytes or CHUNK_BYTES,
            )
            topics = [FetchTopic(topic=key.topic, topic_id=topic_id, partitions=[wanted])]
            request = FetchRequest(isolation_level=isolation_level, topics=topics)
            response = await connection.call(request, timeout_ms=self._cluster.request_timeout_ms(deadline))
            data = next((each for topic in response.responses for each in topic.partitions), None)
            if data is None and response.throttle_time_ms:
                # Kafka responds without partitions while the client is over its quota.
                raise failure(ErrorCode.THROTTLING_QUOTA_EXCEEDED, f"{key.topic}/{key.partition}")
            if data is None or data.error_code:
                code = response.error_code or ErrorCode.UNKNOWN_SERVER_ERROR if data is None else data.error_code
                raise failure(code, f"{key.topic}/{key.partition} at offset {offset}")
            return data, ServingLeader(connection.endpoint, leader_epoch)

        return await self._cluster.retrying(attempt, deadline, _READ_RETRIABLE)

    async def fetch_many(
        self, wanted: Sequence[tuple[TopicPartition, Uuid, int, int]], max_bytes: int
    ) -> dict[TopicPartition, PartitionData]:
        """Fetch once from the leader of the first partition. Each item has the arguments of `fetch_batches`.

        A partition may have an error, or be missing because it has another leader or the client is over its quota.
        """
        deadline = self._cluster.deadline()
        by_topic: dict[tuple[str, Uuid], list[FetchPartition]] = {}
        connection, _ = await self._cluster.leader_connection(wanted[0][0], deadline)
        for key, topic_id, offset, last_epoch in wanted:
            # A follower would respond too, and a lagging one would report a divergence.
            leader, leader_epoch = await self._cluster.leader_connection(key, deadline)
            if leader is not connection:
                continue
            item = FetchPartition(
                partition=key.partition,
                current_leader_epoch=leader_epoch,
                fetch_offset=offset,
                last_fetched_epoch=last_epoch,
                partition_max_bytes=min(max_bytes, CHUNK_BYTES),
            )
            by_topic.setdefault((key.topic, topic_id), []).append(item)
        topics = [
            FetchTopic(topic=name, topic_id=topic_id, partitions=items) for (name, topic_id), items in by_topic.items()
        ]
        request = FetchRequest(max_bytes=max_bytes, topics=topics)
        response = await connection.call(request, timeout_ms=self._cluster.request_timeout_ms(deadline))
        if response.error_code:
            raise failure(response.error_code, "fetch")
        names = {topic.topic_id: topic.topic for topic in topics}
        return {
            TopicPartition(topic.topic or names[topic.topic_id], data.partition_index): data
            for topic in response.responses
            for data in topic.partitions
        }

    async def append_batch(self, key: TopicPartition, topic_id: Uuid, batch: Buffer) -> None:
        """Produce a batch with acks=all. A retry may store it twice."""
        deadline = self._cluster.deadline()
        partition = PartitionProduceData(index=key.partition, records=batch)
        topic = TopicProduceData(name=key.topic, topic_id=topic_id, partition_data=[partition])
        request = ProduceRequest(
            transactional_id=None, acks=-1, timeout_ms=self._cluster.broker_timeout_ms(deadline), topic_data=[topic]
        )

        async def attempt() -> None:
            connection, _ = await self._cluster.leader_connection(key, deadline)
            response = await connection.call(request, timeout_ms=self._cluster.request_timeout_ms(deadline))
            result = response.responses[0].partition_responses[0]
            if result.error_code:
                raise failure(result.error_code, f"{key.topic}/{key.partition}", result.error_message)

        await self._cluster.retrying(attempt, deadline, _WRITE_RETRIABLE)

    async def restore_metadata(self, *, next_producer_id: int = -1, credentials: Sequence[UserCredential] = ()) -> None:
        deadline = self._cluster.deadline()
        request = RestoreMetadataRequest(
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
            next_producer_id=next_producer_id,
            credentials=codec(AlterScramCredentials).encode(AlterScramCredentials(credentials=tuple(credentials))),
        )

        async def attempt() -> None:
            response = await self._call_controller(request, deadline)
            if response.error_code:
                raise failure(response.error_code, "restore", response.error_message)

        await self._cluster.retrying(attempt, deadline, _WRITE_RETRIABLE)

    async def restore_batches(
        self,
        key: TopicPartition,
        topic_id: Uuid,
        batches: Buffer,
        *,
        previous_end_offset: int,
        log_start_offset: int,
        is_mirror: bool = False,
    ) -> None:
        """Append batches at their offsets, and wait until the in-sync replicas have them."""
        deadline = self._cluster.deadline()
        request = RestoreBatchesRequest(
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
            topic_id=topic_id,
            partition=key.partition,
            log_start_offset=log_start_offset,
            previous_end_offset=previous_end_offset,
            records=batches,
            is_mirror=is_mirror,
        )
        await self._write_at_leader(key, request, deadline)

    async def check_remote_log(self, node_id: int, manifest: str) -> None:
        """Check that a broker finds `manifest` in its object store."""
        request = RestoreRemoteLogRequest(manifest=manifest, validate_only=True)
        response = await self._cluster.request(node_id, request, self._cluster.deadline())
        if response.error_code:
            raise KafkaError(ErrorCode(response.error_code), f"broker {node_id}: {response.error_message}")

    async def restore_remote_log(self, key: TopicPartition, topic_id: Uuid, manifest: str, end_offset: int) -> None:
        """Make an empty partition continue the one that `manifest` describes, from the segment at `end_offset` on."""
        deadline = self._cluster.deadline()
        request = RestoreRemoteLogRequest(
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
            topic_id=topic_id,
            partition=key.partition,
            manifest=manifest,
            end_offset=end_offset,
        )
        await self._write_at_leader(key, request, deadline)

    async def _write_at_leader(self, key: TopicPartition, request: Request[WrittenT], deadline: Deadline) -> None:
        async def attempt() -> None:
            connection, _ = await self._cluster.leader_connection(key, deadline)
            response = await connection.call(request, timeout_ms=self._cluster.request_timeout_ms(deadline))
            if response.error_code:
                raise failure(response.error_code, f"{key.topic}/{key.partition}", response.error_message)

        await self._cluster.retrying(attempt, deadline, _WRITE_RETRIABLE)


def _check_group(code: int, group_id: str) -> None:
    """Raise a coordinator's error, unless the group was deleted after it was listed."""
    if code not in (ErrorCode.NONE, ErrorCode.GROUP_ID_NOT_FOUND):
        raise failure(code, group_id)
