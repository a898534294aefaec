"""What a copy of a cluster has, and what it leaves out. No I/O."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final

from client.offsets import OffsetAndMetadata
from client.wording import some_of
from cluster.config.keys import FILE_DEFAULTS
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.balancing import DRAINED_BROKERS, JOINED_BROKERS
from cluster.metadata.cluster_state import without_state
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.mirroring import MIRROR_PARTITIONS, MIRROR_SOURCE, MIRROR_SWITCH
from cluster.metadata.remote_log import COPIES_MARK, UNFINISHED_RESTORE
from cluster.metadata.topic_names import INTERNAL_TOPICS

#: New producer ids begin this far above those of the backup. Producers that got their id after the backup may still be
#: running, and must not share it with a new one either.
PRODUCER_ID_MARGIN: Final = 10**9
#: These configs name brokers or mirrors of the old cluster, or are its state, and are not restored.
_LOCAL_KEYS: Final = (
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
    DRAINED_BROKERS,
    JOINED_BROKERS,
    FILE_DEFAULTS,
    MIRROR_PARTITIONS,
    MIRROR_SOURCE,
    MIRROR_SWITCH,
    COPIES_MARK,
    UNFINISHED_RESTORE,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupOffsets:
    """The committed offsets of a group, or the start offsets of a share group."""

    is_share: bool
    offsets: Mapping[TopicPartition, OffsetAndMetadata]
    #: The partitions that a share group has been assigned, but in which it has no start offset yet. Not stored.
    unstarted: frozenset[TopicPartition] = frozenset()


def user_topics(metadata: MetadataImage) -> list[TopicImage]:
    """Return the topics that a backup holds: all but those of the coordinators."""
    return [metadata.topics[topic_id] for name, topic_id in metadata.topic_ids.items() if name not in INTERNAL_TOPICS]


def user_partitions(metadata: MetadataImage) -> Iterator[tuple[TopicIdPartition, TopicPartition]]:
    """Yield each partition of `user_topics`, by id and by name."""
    for topic in user_topics(metadata):
        for number in range(len(topic.partitions)):
            yield TopicIdPartition(topic.topic_id, number), TopicPartition(topic.name, number)


def only_partitions(groups: Mapping[str, GroupOffsets], keys: Collection[TopicPartition]) -> dict[str, GroupOffsets]:
    """Return the groups that have offsets in these partitions, with only those offsets."""
    return {
        group_id: replace(group, offsets=offsets)
        for group_id, group in groups.items()
        if (offsets := {key: at for key, at in group.offsets.items() if key in keys})
    }


def redelivery_notes(groups: Mapping[str, GroupOffsets], ends: Mapping[TopicPartition, int]) -> list[str]:
    """No request sets a share group's state above its start offset, so no copy has that state."""
    unfinished = {
        name
        for name, group in groups.items()
        if group.is_share and any(at.offset < ends.get(key, 0) for key, at in group.offsets.items())
    }
    note = "these share groups get all records from their start offsets on, also any that they have acknowledged"
    return [f"{note}: {some_of(unfinished)}"] if unfinished else []


def without_local_keys(configs: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in without_state(configs).items() if key not in _LOCAL_KEYS}
