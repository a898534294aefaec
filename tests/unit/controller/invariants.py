"""Invariants of the metadata, as assertions for tests and simulations. No I/O.

`check_image` checks a single image, and `check_step` two consecutive images. They cover monotonic epochs, valid ISRs,
and one broker epoch per incarnation.
"""

from dataclasses import replace

from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER


def check_image(image: MetadataImage) -> None:
    """Raise AssertionError, naming the partition and the problem, if `image` violates an invariant."""
    assert set(image.topic_ids.values()) == set(image.topics), "the topic name index does not match the topics"
    assert len(image.topic_ids) == len(image.topics), "two names for one topic"
    for name, topic_id in image.topic_ids.items():
        assert image.topics[topic_id].name == name, f"{name} maps to a topic with another name"
    for values in image.configs.values():
        assert values, "an empty configuration is stored"
    for topic, number, partition in image.partitions():
        _check_partition(image, f"{topic.name}-{number}", partition)


def check_step(old: MetadataImage, new: MetadataImage) -> None:
    """Raise AssertionError if `new` is not a valid successor of `old`."""
    assert new.offset >= old.offset, "the offset decreased"
    assert new.next_producer_id >= old.next_producer_id, "the next producer id decreased"
    assert old.cluster_id in ("", new.cluster_id), "the cluster id changed"
    for topic, number, before in old.partitions():
        after = new.partition(topic.topic_id, number)
        if after is None:
            assert topic.topic_id not in new.topics, f"{topic.name}-{number} vanished from its topic"
            continue
        _check_partition_step(f"{topic.name}-{number}", before, after)
    for name, topic_id in new.topic_ids.items():
        lowest = old.removed_topics.get(name, 0)
        if topic_id not in old.topics:
            for partition in new.topics[topic_id].partitions:
                assert partition.leader_epoch >= lowest, (
                    f"{name} starts below the leader epoch of the deleted topic with that name"
                )
    _check_registrations(old, new)


def _check_partition(image: MetadataImage, where: str, partition: PartitionImage) -> None:
    replicas, isr, elr = set(partition.replicas), set(partition.isr), set(partition.elr)
    assert partition.replicas, f"{where} has no replicas"
    assert len(replicas) == len(partition.replicas), f"{where} has a replica twice"
    assert len(isr) == len(partition.isr), f"{where}: a replica is in the ISR twice"
    assert len(elr) == len(partition.elr), f"{where}: a replica is in the ELR twice"
    assert isr | elr <= replicas, f"{where}: an ISR or ELR member is not a replica"
    assert not isr & elr, f"{where}: ISR and ELR overlap"
    assert partition.leader == NO_LEADER or partition.leader in isr, f"{where}: the leader is not in the ISR"
    assert isr or partition.leader == NO_LEADER, f"{where}: has a leader but an empty ISR"
    dead = [member for member in sorted(isr) if member not in image.brokers or image.brokers[member].fenced]
    assert not dead, f"{where}: {dead} are in the ISR and not alive"
    if partition.leader == NO_LEADER:
        eligible = [member for member in sorted(isr or elr) if _can_lead(image, member)]
        assert not eligible, f"{where} has no leader although {eligible} could lead"
    assert not isr.intersection(partition.last_known_elr), f"{where}: ISR and last known ELR overlap"


def _check_partition_step(where: str, before: PartitionImage, after: PartitionImage) -> None:
    if before.remote is not None:
        assert after.remote.sequence >= before.remote.sequence, f"{where}: the sequence of the remote log decreased"
        assert not after.is_tiered or after.remote.end_offset >= before.remote.end_offset, f"{where}: uploads are gone"
    if replace(before, remote=after.remote) == after:
        return
    assert after.partition_epoch > before.partition_epoch, f"{where} changed without a new partition epoch"
    assert after.leader_epoch >= before.leader_epoch, f"{where}: the leader epoch decreased"
    if after.leader != before.leader:
        assert after.leader_epoch > before.leader_epoch, f"{where}: a new leader without a new leader epoch"


def _check_registrations(old: MetadataImage, new: MetadataImage) -> None:
    for broker_id, after in new.brokers.items():
        before = old.brokers.get(broker_id)
        if before is None or before.incarnation_id != after.incarnation_id:
            assert after.fenced, f"broker {broker_id}: a new incarnation did not start fenced"
            assert before is None or after.broker_epoch > before.broker_epoch, (
                f"broker {broker_id}: its epoch decreased"
            )
        elif before.broker_epoch != after.broker_epoch:
            raise AssertionError(f"broker {broker_id}: one incarnation has two epochs")
        if before is not None and before.fenced and not after.fenced:
            for topic, number, partition in old.partitions():
                where = f"{topic.name}-{number}"
                assert broker_id not in partition.isr, f"broker {broker_id} was unfenced inside the ISR of {where}"


def _can_lead(image: MetadataImage, broker_id: int) -> bool:
    broker = image.brokers.get(broker_id)
    return broker is not None and not broker.fenced and not broker.in_controlled_shutdown
