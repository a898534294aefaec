"""The admin calls for the offsets of share groups (KIP-932). `groups` lists, describes and deletes these groups."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from client.admin.calls import AdminCalls, error_or_none
from client.errors import failure
from client.group.coordinator import Coordinator
from client.group.protocol import by_topic
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.share_groups import (
    AlterShareGroupOffsetsRequest,
    AlterShareOffsetsPartition,
    AlterShareOffsetsTopic,
    DeleteShareGroupOffsetsRequest,
    DeleteShareOffsetsTopic,
    DescribeShareGroupOffsetsRequest,
    ShareOffsetsPartition,
    ShareOffsetsQuery,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ShareProgress:
    """A share group's progress in one partition. A number is None if it is unknown.

    All are unknown before the first fetch. Apache Kafka does not report `held`, `given_up` and `delayed`.
    """

    partition: TopicPartition
    #: All records below this offset are accepted or given up.
    start_offset: int | None
    #: The offsets up to the high watermark that are neither accepted nor given up.
    lag: int | None
    #: The records that members have acquired and not yet acknowledged.
    held: int | None
    #: The records that were rejected or reached the delivery limit, since the start offset was last set.
    given_up: int | None
    #: The part of `waiting` whose retry delay has not ended.
    delayed: int | None = None

    @property
    def waiting(self) -> int | None:
        """The part of the lag that no member holds."""
        return None if self.lag is None or self.held is None else max(0, self.lag - self.held)


class ShareGroupAdmin(AdminCalls):
    """Reads and changes the start offsets of share groups."""

    async def list_share_group_offsets(self, group_id: str, *, timeout_ms: int | None = None) -> list[ShareProgress]:
        """Return a share group's start offset, lag, and held and given-up records in each partition, sorted."""
        deadline, coordinator = self._cluster.deadline(timeout_ms), Coordinator(self._cluster, group_id)
        request = DescribeShareGroupOffsetsRequest(groups=[ShareOffsetsQuery(group_id=group_id)], include_counts=True)

        async def attempt() -> list[ShareProgress]:
            progress = []
            for group in (await self._call_coordinator(coordinator, request, deadline)).groups:
                self._check(group.error_code, group_id, coordinator, group.error_message)
                progress += [_progress(topic.topic_name, part) for topic in group.topics for part in topic.partitions]
            return sorted(progress, key=lambda each: each.partition)

        return await self._retrying(attempt, deadline)

    async def alter_share_group_offsets(
        self, group_id: str, offsets: Mapping[TopicPartition, int], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, KafkaError | None]:
        """Set the start offsets of an empty share group, which is created if it does not exist.

        All records from there on are delivered again, with their delivery counts reset.
        """
        deadline, coordinator = self._cluster.deadline(timeout_ms), Coordinator(self._cluster, group_id)
        topics = [
            AlterShareOffsetsTopic(
                topic_name=topic,
                partitions=[
                    AlterShareOffsetsPartition(
                        partition_index=number, start_offset=offsets[TopicPartition(topic, number)]
                    )
                    for number in numbers
                ],
            )
            for topic, numbers in by_topic(offsets)
        ]
        request = AlterShareGroupOffsetsRequest(group_id=group_id, topics=topics)

        async def attempt() -> dict[TopicPartition, KafkaError | None]:
            response = await self._call_coordinator(coordinator, request, deadline)
            self._check(response.error_code, group_id, coordinator, response.error_message)
            return {
                TopicPartition(topic.topic_name, part.partition_index): error_or_none(
                    part.error_code, f"{topic.topic_name}/{part.partition_index}", part.error_message
                )
                for topic in response.responses
                for part in topic.partitions
            }

        return await self._retrying(attempt, deadline)

    async def delete_share_group_offsets(
        self, group_id: str, topics: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, KafkaError | None]:
        """Make an empty share group forget its progress in these topics."""
        deadline, coordinator = self._cluster.deadline(timeout_ms), Coordinator(self._cluster, group_id)
        request = DeleteShareGroupOffsetsRequest(
            group_id=group_id, topics=[DeleteShareOffsetsTopic(topic_name=name) for name in topics]
        )

        async def attempt() -> dict[str, KafkaError | None]:
            response = await self._call_coordinator(coordinator, request, deadline)
            self._check(response.error_code, group_id, coordinator, response.error_message)
            return {
                each.topic_name: error_or_none(each.error_code, each.topic_name, each.error_message)
                for each in response.responses
            }

        return await self._retrying(attempt, deadline)


def _progress(topic: str, part: ShareOffsetsPartition) -> ShareProgress:
    if part.error_code:
        raise failure(part.error_code, f"{topic}/{part.partition_index}", part.error_message)
    return ShareProgress(
        partition=TopicPartition(topic, part.partition_index),
        start_offset=part.start_offset if part.start_offset >= 0 else None,
        lag=part.lag if part.lag >= 0 else None,
        held=None if part.counts is None else part.counts.held,
        given_up=None if part.counts is None else part.counts.given_up,
        delayed=None if part.counts is None else part.counts.delayed,
    )
