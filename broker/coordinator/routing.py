"""Maps a group id or transactional id to its partition of an internal topic, with the same hash as Kafka."""

from functools import lru_cache

from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER


@lru_cache(maxsize=1000)
def partition_for(key: str, partition_count: int) -> int:
    """Return the absolute value of Java's `String.hashCode`, modulo `partition_count`."""
    value = 0
    units = key.encode("utf-16-be", "surrogatepass")
    for at in range(0, len(units), 2):
        value = (31 * value + (units[at] << 8 | units[at + 1])) & 0xFFFFFFFF
    if value >= 1 << 31:
        value = (1 << 32) - value
    # Kafka maps the minimum int, which has no absolute value, to 0.
    return 0 if value == 1 << 31 else value % partition_count


def partition_image_of_key(image: MetadataImage, topic: str, key: str) -> PartitionImage | None:
    """Return the partition of the internal `topic` for `key`, or None if the topic does not exist yet."""
    found = image.topic(topic)
    if found is None or not found.partitions:
        return None
    return found.partitions[partition_for(key, len(found.partitions))]


def leader_of_key(image: MetadataImage, topic: str, key: str) -> int | None:
    """Return the broker that coordinates `key`, or None if there is none now."""
    state_partition = partition_image_of_key(image, topic, key)
    return None if state_partition is None or state_partition.leader == NO_LEADER else state_partition.leader
