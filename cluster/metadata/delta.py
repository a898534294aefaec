"""Compute the changes between two metadata images that concern one broker. The result drives replication. No I/O.

Parts of the images are compared by identity, because successive images share their unchanged parts. Equal parts of
unrelated images count as changed, which causes extra work but is harmless.
"""

from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.metadata.records import ResourceType
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True)
class PartitionDelta:
    """A changed partition that has a replica on this broker in the new image."""

    topic_id: Uuid
    topic: str
    partition: int
    #: None if the broker had no replica in the old image.
    old: PartitionImage | None
    new: PartitionImage


@value_class(frozen=True, slots=True)
class RemovedReplica:
    """A partition that no longer has a replica on this broker."""

    topic_id: Uuid
    topic: str
    partition: int
    old: PartitionImage

    @property
    def topic_id_partition(self) -> TopicIdPartition:
        return TopicIdPartition(self.topic_id, self.partition)


@value_class(frozen=True, slots=True, kw_only=True)
class MetadataDelta:
    """The changes that concern one broker.

    Partitions are sorted by topic name and number. Each appears in at most one of the first five fields.
    """

    #: Partitions for which the broker has become the leader, or stays the leader in a new leader epoch.
    to_lead: tuple[PartitionDelta, ...] = ()
    #: Partitions for which the broker has become a follower, or has a new leader (possibly none) or leader epoch.
    to_follow: tuple[PartitionDelta, ...] = ()
    #: Partitions with the same leader and leader epoch, but another change, such as a new ISR or partition epoch.
    updated: tuple[PartitionDelta, ...] = ()
    #: Partitions that were reassigned away from this broker.
    to_stop: tuple[RemovedReplica, ...] = ()
    #: Partitions of deleted topics.
    to_delete: tuple[RemovedReplica, ...] = ()
    #: Existing topics whose config overrides or mirror state changed.
    topic_configs: tuple[str, ...] = ()


def delta_of(broker_id: int, old: MetadataImage, new: MetadataImage) -> MetadataDelta:
    """Return the changes from `old` to `new` that concern the broker `broker_id`."""
    to_lead: list[PartitionDelta] = []
    to_follow: list[PartitionDelta] = []
    updated: list[PartitionDelta] = []
    to_stop: list[RemovedReplica] = []
    to_delete: list[RemovedReplica] = []
    for topic, before in _changed_topics(old, new):
        for number, partition in enumerate(topic.partitions):
            previous = before.partitions[number] if before is not None and number < len(before.partitions) else None
            if previous is partition:
                continue
            old_replica = previous if previous is not None and broker_id in previous.replicas else None
            if broker_id not in partition.replicas:
                if old_replica is not None:
                    to_stop.append(RemovedReplica(topic.topic_id, topic.name, number, old_replica))
                continue
            change = PartitionDelta(topic.topic_id, topic.name, number, old_replica, partition)
            if old_replica is not None and _same_leadership(old_replica, partition):
                updated.append(change)
            elif partition.leader == broker_id:
                to_lead.append(change)
            else:
                to_follow.append(change)
    for topic in _removed_topics(old, new):
        for number, partition in enumerate(topic.partitions):
            if broker_id in partition.replicas:
                to_delete.append(RemovedReplica(topic.topic_id, topic.name, number, partition))
    reconfigured = {*topics_with_changed_configs(old, new), *_changed_mirrors(old, new)}
    return MetadataDelta(
        to_lead=tuple(to_lead),
        to_follow=tuple(to_follow),
        updated=tuple(updated),
        to_stop=tuple(to_stop),
        to_delete=tuple(to_delete),
        topic_configs=tuple(sorted(name for name in reconfigured if name in new.topic_ids)),
    )


def _same_leadership(old: PartitionImage, new: PartitionImage) -> bool:
    return (old.leader, old.leader_epoch) == (new.leader, new.leader_epoch)


def _changed_topics(old: MetadataImage, new: MetadataImage) -> list[tuple[TopicImage, TopicImage | None]]:
    if old.topics is new.topics:
        return []
    changed = [
        (topic, old.topics.get(topic_id))
        for topic_id, topic in new.topics.items()
        if old.topics.get(topic_id) is not topic
    ]
    return sorted(changed, key=lambda pair: pair[0].name)


def _removed_topics(old: MetadataImage, new: MetadataImage) -> list[TopicImage]:
    if old.topics is new.topics:
        return []
    return sorted((topic for topic_id, topic in old.topics.items() if topic_id not in new.topics), key=lambda t: t.name)


def topics_with_changed_configs(old: MetadataImage, new: MetadataImage) -> list[str]:
    """Return the names of the topics, including deleted ones, whose config overrides differ, in no order."""
    if old.configs is new.configs:
        return []
    before = old.configs.get
    keys = [key for key, values in new.configs.items() if before(key) is not values]
    keys += [key for key in old.configs if key not in new.configs]
    return [name for kind, name in keys if kind is ResourceType.TOPIC]


def _changed_mirrors(old: MetadataImage, new: MetadataImage) -> list[str]:
    if old.mirrors is new.mirrors:
        return []
    changed = [name for name, state in new.mirrors.items() if old.mirrors.get(name) is not state]
    return [*changed, *(old.mirrors.keys() - new.mirrors.keys())]
