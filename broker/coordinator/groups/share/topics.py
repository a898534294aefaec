"""The partitions for which a share group has state in the share coordinator. No I/O.

The two coordinators cannot write atomically. So the group first records its intent (initializing or deleting), then
the share coordinator is asked, and then the group records the outcome. After a failure the intent is still known.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.wire.messages.share_records import ShareGroupStatePartitionMetadataValue, TopicInfo, TopicPartitionsInfo
from cluster.wire.messages.share_state import NO_START_OFFSET

Partitions = frozenset[TopicIdPartition]


class GroupTopics(NamedTuple):
    """An immutable value. Only `initialized` partitions are assigned to members."""

    initializing: Partitions = frozenset()
    initialized: Partitions = frozenset()
    deleting: frozenset[Uuid] = frozenset()
    #: The initializing partitions that are newer than the group's subscription, or whose state was lost.
    added: Partitions = frozenset()

    @property
    def is_settled(self) -> bool:
        """Whether the share coordinator has nothing left to do."""
        return not self.initializing and not self.deleting

    def topic_ids(self) -> set[Uuid]:
        return {key.topic_id for key in self.initializing | self.initialized} | self.deleting

    def start_offsets(self) -> dict[TopicIdPartition, int]:
        """Return the start offset of each initializing partition.

        All records of an added partition are newer than the subscription, so `latest` must not skip any (KAFKA-20742).
        """
        return {key: 0 if key in self.added else NO_START_OFFSET for key in sorted(self.initializing)}

    def begin_initializing(self, keys: Iterable[TopicIdPartition], subscribed: Iterable[Uuid] = ()) -> "GroupTopics":
        """Add new partitions. Those of a topic that is being deleted must wait for the deletion.

        `subscribed` has the topics whose names the group had subscribed to before, even if they did not exist then.
        """
        known = self.initializing | self.initialized
        new = {key for key in keys if key not in known and key.topic_id not in self.deleting}
        awaited = self.topic_ids().union(subscribed)
        added = {key for key in new if key.topic_id in awaited}
        return self._replace(initializing=self.initializing | new, added=self.added | added)

    def finish_initializing(self, keys: Iterable[TopicIdPartition]) -> "GroupTopics":
        done = self.initializing.intersection(keys)
        return GroupTopics(self.initializing - done, self.initialized | done, self.deleting, self.added - done)

    def initialize_again(self, keys: Iterable[TopicIdPartition]) -> "GroupTopics":
        """The progress of the group in a partition whose state is lost is unknown, so no record may be skipped."""
        lost = self.initialized.intersection(keys)
        return GroupTopics(self.initializing | lost, self.initialized - lost, self.deleting, self.added | lost)

    def begin_deleting(self, topic_ids: Collection[Uuid]) -> "GroupTopics":
        known = self.topic_ids().intersection(topic_ids)
        return self.without(known)._replace(deleting=self.deleting | known)

    def finish_deleting(self, topic_ids: Collection[Uuid]) -> "GroupTopics":
        return self._replace(deleting=self.deleting.difference(topic_ids))

    def without(self, topic_ids: Collection[Uuid]) -> "GroupTopics":
        return GroupTopics(
            frozenset(key for key in self.initializing if key.topic_id not in topic_ids),
            frozenset(key for key in self.initialized if key.topic_id not in topic_ids),
            self.deleting.difference(topic_ids),
            frozenset(key for key in self.added if key.topic_id not in topic_ids),
        )

    def to_record(self, image: MetadataImage) -> ShareGroupStatePartitionMetadataValue:
        def name_of(topic_id: Uuid) -> str:
            return image.topics[topic_id].name if topic_id in image.topics else ""

        def rows(keys: Partitions) -> list[TopicPartitionsInfo]:
            return [
                TopicPartitionsInfo(topic_id=topic_id, topic_name=name_of(topic_id), partitions=numbers)
                for topic_id, numbers in by_topic(keys).items()
            ]

        return ShareGroupStatePartitionMetadataValue(
            initializing_topics=rows(self.initializing),
            initialized_topics=rows(self.initialized),
            deleting_topics=[TopicInfo(topic_id=each, topic_name=name_of(each)) for each in sorted(self.deleting)],
            added_topics=rows(self.added),
        )


def topics_from_record(value: ShareGroupStatePartitionMetadataValue) -> GroupTopics:
    def keys(rows: Iterable[TopicPartitionsInfo]) -> Partitions:
        return frozenset(TopicIdPartition(row.topic_id, number) for row in rows for number in row.partitions)

    deleting = frozenset(row.topic_id for row in value.deleting_topics)
    return GroupTopics(
        keys(value.initializing_topics), keys(value.initialized_topics), deleting, keys(value.added_topics)
    )


def by_topic(keys: Iterable[TopicIdPartition]) -> Mapping[Uuid, list[int]]:
    """Return the partition numbers of each topic, both sorted."""
    numbers: dict[Uuid, list[int]] = {}
    for topic_id, number in sorted(keys):
        numbers.setdefault(topic_id, []).append(number)
    return numbers


def partitions_of(topic_ids: Iterable[Uuid], image: MetadataImage) -> list[TopicIdPartition]:
    """Return all partitions of the topics that exist, sorted."""
    return [
        TopicIdPartition(topic_id, number)
        for topic_id in sorted(topic_ids)
        if topic_id in image.topics
        for number in range(len(image.topics[topic_id].partitions))
    ]
