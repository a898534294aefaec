"""Reads the configs that govern the compaction of topics."""

from collections.abc import Iterable, Mapping

from client.admin.admin import Admin, ConfigResource, ResourceType
from cluster.errors import ErrorCode, KafkaError

#: The configs by topic.
CompactionConfigs = Mapping[str, Mapping[str, str]]


async def read_compaction_configs(admin: Admin, topics: Iterable[str]) -> CompactionConfigs:
    """A deleted topic is left out. Raises KafkaError."""
    resources = [ConfigResource(ResourceType.TOPIC, topic) for topic in topics]
    configs: dict[str, dict[str, str]] = {}
    described = await admin.describe_configs(resources, names=("cleanup.policy", "delete.retention.ms"))
    for resource, entries in described.items():
        if not isinstance(entries, KafkaError):
            configs[resource.name] = {entry.name: entry.value or "" for entry in entries}
        elif entries.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise entries
    return configs


def delete_retention_ms_of(configs: CompactionConfigs, topic: str) -> int:
    """Return 0 if the config is unknown, because any tombstone may then have expired."""
    return int(configs.get(topic, {}).get("delete.retention.ms") or 0)
