"""Checks that a broker's replicas are in sync, so that a rolling restart may stop the next node. No I/O."""

from cluster.metadata.image import MetadataImage
from cluster.metadata.records import NO_LEADER


def out_of_sync(image: MetadataImage, broker_id: int) -> str | None:
    """Describe the broker's replicas that have not caught up, or return None if all have.

    A partition without a leader is ignored, as there is no leader to catch up with. So is a replica that a reassignment
    is adding, as the partition still has its earlier replicas.
    """
    behind = [
        (topic.name, number)
        for topic, number, partition in image.partitions()
        if broker_id not in partition.isr
        and broker_id in partition.replicas
        and broker_id not in partition.adding_replicas
        and partition.leader != NO_LEADER
    ]
    if not behind:
        return None
    name, number = behind[0]
    return f"it is not in the ISR of {name}-{number}" + (f" and {len(behind) - 1} more" if len(behind) > 1 else "")
