"""The life of a mirrored topic: created with a source, and switched once. No I/O."""

from collections.abc import Mapping

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.mirroring import MIRROR_PARTITIONS, MIRROR_SOURCE, MIRROR_SWITCH, is_read_only, switch_of
from cluster.metadata.releases import V0_5
from cluster.metadata.topic_names import INTERNAL_TOPICS


def has_mirrors(image: MetadataImage) -> bool:
    """Return whether any topic is a mirrored topic, switched or not."""
    return any(MIRROR_SOURCE in state for state in image.mirrors.values())


def check_new_mirror(image: MetadataImage, name: str, config: Mapping[str, str]) -> None:
    """Check the config of a new topic. Raises KafkaError."""
    if MIRROR_SWITCH in config:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"{MIRROR_SWITCH} is set by `blumfeld mirror --switch` only")
    if MIRROR_SOURCE in config and name in INTERNAL_TOPICS:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"{name} is an internal topic, and cannot be mirrored")
    if MIRROR_SOURCE in config and not image.supports(V0_5.level):
        raise KafkaError(ErrorCode.INVALID_CONFIG, "a topic can be mirrored only once every broker is newer than 0.4.0")


def check_partition_count(image: MetadataImage, name: str, count: int) -> None:
    """Partitions cannot be removed, so a topic with too many would have to be mirrored again. Raises KafkaError."""
    state = image.mirror_state(name)
    if is_read_only(state) and count > int(state.get(MIRROR_PARTITIONS, count)):
        raise KafkaError(
            ErrorCode.POLICY_VIOLATION,
            f"{name} is a read-only mirrored topic: add the partitions at its source, or after "
            "`blumfeld mirror --switch`",
        )


def check_mirror_change(topic: TopicImage, old: Mapping[str, str], new: Mapping[str, str]) -> None:
    """Check a change of a topic's config. Raises KafkaError."""
    before, after = ((config.get(MIRROR_SOURCE), config.get(MIRROR_SWITCH)) for config in (old, new))
    # Only the rules before version 8 let a change remove the state of a switched topic.
    if before == after or (after == (None, None) and not is_read_only(old)):
        return
    switch = switch_of(new)
    if not is_read_only(old) or before[0] != after[0] or switch is None:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"{MIRROR_SOURCE} and {MIRROR_SWITCH} cannot be changed; `blumfeld mirror --switch` makes a topic writable",
        )
    if len(switch.end_offsets) != len(topic.partitions):
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"{MIRROR_SWITCH} needs one end offset for each partition")
