"""The metadata that may leave a cluster, for a backup or for its object store. No I/O."""

from collections.abc import Mapping
from dataclasses import replace

from cluster.metadata.cluster_state import RESERVED_IDS_PREFIX, is_state_key
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType


def without_node_secrets(image: MetadataImage) -> MetadataImage:
    """Leave out the brokers' registrations, their own configs, the founding id, and the state of this cluster."""
    configs = {
        (kind, name): _portable(values) if kind is ResourceType.BROKER else values
        for (kind, name), values in image.configs.items()
        if kind is not ResourceType.BROKER or not name
    }
    return replace(image, brokers={}, configs=configs, founding_id=None, removed_topics={}, removed_topic_ids={})


def _portable(values: Mapping[str, str]) -> dict[str, str]:
    return {key: text for key, text in values.items() if not is_state_key(key) or key.startswith(RESERVED_IDS_PREFIX)}
