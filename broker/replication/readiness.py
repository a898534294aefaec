"""Whether a broker's replicas are in sync, so that the next node of the cluster may be stopped. Pure."""

from cluster.metadata.image import MetadataImage
from cluster.metadata.records import NO_LEADER


def out_of_sync(image: MetadataImage, broker_id: int) -> str | None:
    """Says which replicas of a broker have yet to catch up; None when none has.

    A partition without a leader does not count: it waits for another node, and there is nobody to catch up with. Nor
    does a replica that a reassignment is adding: the partition has its earlier replicas until then.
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
