"""DescribeShareGroupOffsets (90), AlterShareGroupOffsets (91), DeleteShareGroupOffsets (92): a group's start offsets.

Version 1 of the description adds the lag: the offsets from the start offset to the high watermark that are neither
acknowledged nor archived (KIP-1226). A Blumfeld-specific tagged field requests the numbers of held, delayed and
given-up records. Offsets can be altered and deleted only while the group has no members.
"""

from collections.abc import Sequence

from broker.api.share.feature import check_enabled
from broker.api.share.groups import NAME_BYTES_MAX
from broker.api.share.state_sync import ShareStateSync
from broker.coordinator.groups.share.topics import by_topic
from broker.coordinator.share_state.client import ShareStateClient
from broker.metadata.cluster_view import Images
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, TopicIdPartition
from cluster.wire.messages.share_groups import (
    ALTER_SHARE_GROUP_OFFSETS,
    DELETE_SHARE_GROUP_OFFSETS,
    DESCRIBE_SHARE_GROUP_OFFSETS,
    AlteredSharePartition,
    AlteredShareTopic,
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
    DeletedShareTopic,
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
    ShareCounts,
    ShareOffsetsGroup,
    ShareOffsetsPartition,
    ShareOffsetsQuery,
    ShareOffsetsQueryTopic,
    ShareOffsetsTopic,
)
from cluster.wire.messages.share_state import NO_START_OFFSET, LeaderResult, SummaryResult


class ShareOffsetsApi:
    def __init__(self, *, sync: ShareStateSync, state: ShareStateClient, images: Images) -> None:
        self._sync = sync
        self._state = state
        self._images = images

    @serves(DESCRIBE_SHARE_GROUP_OFFSETS, "0-1")
    async def describe(
        self, request: DescribeShareGroupOffsetsRequest, context: RequestContext
    ) -> DescribeShareGroupOffsetsResponse:
        groups = []
        for query in request.groups:
            group = ShareOffsetsGroup(group_id=query.group_id)
            try:
                group.topics = await self._describe_group(query, include_counts=request.include_counts)
            except KafkaError as error:
                group.error_code, group.error_message = error.code, error.message or None
            groups.append(group)
        return DescribeShareGroupOffsetsResponse(groups=groups)

    async def _describe_group(self, query: ShareOffsetsQuery, *, include_counts: bool) -> list[ShareOffsetsTopic]:
        self._check_group_id(query.group_id)
        topics = await self._all_topics(query.group_id) if query.topics is None else query.topics
        image = self._images.image
        requested = [(topic, image.topic_ids.get(topic.topic_name, ZERO_UUID)) for topic in topics]
        keys = [
            TopicIdPartition(topic_id, number)
            for topic, topic_id in requested
            for number in topic.partitions
            if image.partition(topic_id, number) is not None
        ]
        summaries = await self._state.summarize(query.group_id, keys)
        started = {key: it.written_epoch for key, it in summaries.items() if not it.error_code and it.start_offset >= 0}
        leaders = await self._state.ask_leaders(query.group_id, started)
        return [
            ShareOffsetsTopic(
                topic_name=topic.topic_name,
                topic_id=topic_id,
                partitions=[
                    _described_partition(
                        key.partition, summaries.get(key), leaders.get(key), include_counts=include_counts
                    )
                    for key in (TopicIdPartition(topic_id, number) for number in topic.partitions)
                ],
            )
            for topic, topic_id in requested
        ]

    async def _all_topics(self, group_id: str) -> Sequence[ShareOffsetsQueryTopic]:
        """Return the partitions that have state. As in Kafka, an unknown group has none."""
        try:
            snapshot = await self._sync.topics(group_id)
        except KafkaError as error:
            if error.code is ErrorCode.GROUP_ID_NOT_FOUND:
                return ()
            raise
        if snapshot.needs_comparison:
            self._sync.compare_soon(group_id)
        topics = self._images.image.topics
        return [
            ShareOffsetsQueryTopic(topic_name=topics[topic_id].name, partitions=numbers)
            for topic_id, numbers in by_topic(snapshot.topics.initialized).items()
            if topic_id in topics
        ]

    @serves(ALTER_SHARE_GROUP_OFFSETS, "0")
    async def alter(
        self, request: AlterShareGroupOffsetsRequest, context: RequestContext
    ) -> AlterShareGroupOffsetsResponse:
        image = self._images.image
        requested = [(topic, image.topic_ids.get(topic.topic_name, ZERO_UUID)) for topic in request.topics]
        offsets = {
            TopicIdPartition(topic_id, part.partition_index): part.start_offset
            for topic, topic_id in requested
            for part in topic.partitions
            if image.partition(topic_id, part.partition_index) is not None
        }
        # Differs from Kafka, which stores a negative offset, so that the partition cannot be read or is reset.
        codes = {key: ErrorCode.INVALID_REQUEST for key, offset in offsets.items() if offset < 0}
        try:
            self._check_group_id(request.group_id)
            valid = {key: offset for key, offset in offsets.items() if key not in codes}
            codes |= await self._sync.set_start_offsets(request.group_id, valid)
        except KafkaError as error:
            return AlterShareGroupOffsetsResponse(error_code=error.code, error_message=error.message or None)
        return AlterShareGroupOffsetsResponse(
            responses=[
                AlteredShareTopic(
                    topic_name=topic.topic_name,
                    topic_id=topic_id,
                    partitions=[
                        AlteredSharePartition(
                            partition_index=part.partition_index,
                            error_code=codes.get(
                                TopicIdPartition(topic_id, part.partition_index), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                            ),
                        )
                        for part in topic.partitions
                    ],
                )
                for topic, topic_id in requested
            ]
        )

    @serves(DELETE_SHARE_GROUP_OFFSETS, "0")
    async def delete(
        self, request: DeleteShareGroupOffsetsRequest, context: RequestContext
    ) -> DeleteShareGroupOffsetsResponse:
        known = self._images.image.topic_ids
        topic_ids = {topic.topic_name: known.get(topic.topic_name, ZERO_UUID) for topic in request.topics}
        try:
            self._check_group_id(request.group_id)
            codes = await self._sync.delete_topics(request.group_id, set(topic_ids.values())) if topic_ids else {}
        except KafkaError as error:
            return DeleteShareGroupOffsetsResponse(error_code=error.code, error_message=error.message or None)
        return DeleteShareGroupOffsetsResponse(
            responses=[
                DeletedShareTopic(topic_name=name, topic_id=topic_id, error_code=codes[topic_id])
                if topic_id in codes
                else DeletedShareTopic(
                    topic_name=name,
                    error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                    error_message="The group has no offsets for this topic.",
                )
                for name, topic_id in topic_ids.items()
            ]
        )

    def _check_group_id(self, group_id: str) -> None:
        check_enabled(self._images.image)
        if not group_id or len(group_id.encode()) > NAME_BYTES_MAX:
            raise KafkaError(ErrorCode.INVALID_GROUP_ID, f"The group id must have 1 to {NAME_BYTES_MAX} bytes.")


def _described_partition(
    number: int, summary: SummaryResult | None, leader: LeaderResult | None, *, include_counts: bool
) -> ShareOffsetsPartition:
    """Describe a partition. It has no `summary` if it does not exist. Without its `leader`, its lag is unknown."""
    if summary is None or summary.error_code:
        code = ErrorCode.NONE if summary is None else summary.error_code
        return ShareOffsetsPartition(partition_index=number, start_offset=NO_START_OFFSET, error_code=code)
    described = ShareOffsetsPartition(
        partition_index=number, start_offset=summary.start_offset, leader_epoch=summary.leader_epoch
    )
    if leader is not None and not leader.error_code:
        incomplete = leader.high_watermark - summary.start_offset - max(summary.delivery_complete_count, 0)
        # After a truncation, the stored state counts offsets that now have other records.
        incomplete = max(incomplete, leader.newer_count)
        described.lag = max(min(incomplete, leader.high_watermark - leader.log_start_offset), 0)
        if include_counts:
            described.counts = ShareCounts(
                held=leader.held_count,
                given_up=summary.given_up_count,
                delayed=summary.delayed_count,
                expired=summary.expired_count,
            )
    return described
