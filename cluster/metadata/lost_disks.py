"""What a partition waits for after all replicas that had every committed record have lost their disks. No I/O.

Differs from Kafka, which elects an empty replica at once. A disk that seems lost may only be unmounted, and an election
would give up its records. So the partition waits for the operator, unless no lost directory can come back.
"""

from cluster.metadata.image import BrokerImage, MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER


def has_lost_its_logs(image: MetadataImage, partition: PartitionImage) -> bool:
    """Return whether all replicas are in service, but lost disks have left none of them eligible to lead."""
    if partition.leader != NO_LEADER or partition.isr or partition.last_eligible:
        return False
    brokers = [image.brokers[each] for each in partition.replicas if each in image.brokers]
    is_complete = sum(not each.fenced for each in brokers) == len(partition.replicas)
    return is_complete and any(each.directory_epoch for each in brokers)


def awaited_disks(image: MetadataImage, partition: PartitionImage) -> list[int]:
    """Return the replicas whose former directories may still exist. All replicas must be registered."""
    return [each for each in partition.replicas if _may_regain_disk(image.brokers[each])]


def waits_for_nothing(image: MetadataImage, partition: PartitionImage) -> bool:
    return has_lost_its_logs(image, partition) and not awaited_disks(image, partition)


def is_loss_final(broker: BrokerImage) -> bool:
    """Return whether nothing is left to wait for, now that `broker` has lost the directory of this registration.

    A container that has run without its volume has an ephemeral directory, but that volume is still awaited.
    """
    return broker.setup is not None and broker.setup.is_ephemeral and not _may_regain_disk(broker)


def is_disk_restored(image: MetadataImage, broker: BrokerImage) -> bool:
    """Return whether a former disk of this broker, which might have been awaited, has nothing to add any more."""
    return _may_regain_disk(broker) and all(
        broker.broker_id in each.isr for _, _, each in image.partitions() if broker.broker_id in each.replicas
    )


def _may_regain_disk(broker: BrokerImage) -> bool:
    return broker.directory_epoch > 0 and not broker.is_loss_final
