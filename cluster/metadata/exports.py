"""The metadata that may leave a cluster, for a backup or for its object store. No I/O."""

from dataclasses import replace

from cluster.metadata.cluster_state import without_state
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType


def without_node_secrets(image: MetadataImage) -> MetadataImage:
    """Leave out the brokers' registrations, their own configs, the keys that hold state and the founding id."""
    configs = {
        (kind, name): without_state(values) if kind is ResourceType.BROKER else values
        for (kind, name), values in image.configs.items()
        if kind is not ResourceType.BROKER or not name
    }
    return replace(image, brokers={}, configs=configs, founding_id=None, removed_topics={}, removed_topic_ids={})
