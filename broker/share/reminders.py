"""Reminds the leaders of share partitions of their outstanding dead letters, and of jobs that retention has removed.

A leader does not know which groups read its partition. Without a reminder, it would load a group's state only when
a member fetches. Only then would it write the dead letters that its predecessor has left, and count the removed jobs.
"""

from collections.abc import Callable
from typing import Final

from broker.coordinator.runtime import Coordinator
from broker.coordinator.share_state.client import ShareStateClient
from broker.coordinator.share_state.shard import SharePartitionKey, ShareStateShard
from broker.log.config import LogConfig
from broker.metadata.cluster_view import Images
from broker.share.expired_jobs import has_retention_limit
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock
from cluster.tasks.steps import Budget

_INTERVAL_MS: Final = 5000
_COMPARISON_INTERVAL_MS: Final = 1000
#: The pause for each group and partition, which limits the load of the comparison.
_GROUP_PAUSE_MS: Final = 20
_PARTITION_PAUSE_MS: Final = 2


async def remind_leaders(coordinator: Coordinator[ShareStateShard], client: ShareStateClient, clock: Clock) -> None:
    """Run until cancelled. A share partition needs a reminder if it has dead letters at two checks in a row."""
    before: set[SharePartitionKey] = set()
    while True:
        await clock.sleep_ms(_INTERVAL_MS)
        archiving = {key for shard in coordinator.serving_shards() for key in shard.archiving}
        by_group: dict[str, list[TopicIdPartition]] = {}
        for key in sorted(archiving & before):
            by_group.setdefault(key.group_id, []).append(TopicIdPartition(key.topic_id, key.partition))
        for group_id, keys in by_group.items():
            await client.remind_leaders(group_id, keys)
        before = archiving


async def compare_with_logs(
    coordinator: Coordinator[ShareStateShard],
    client: ShareStateClient,
    images: Images,
    log_config: Callable[[MetadataImage, str], LogConfig],
    clock: Clock,
) -> None:
    """Run until cancelled. Have the leaders load the share partitions whose logs start after their first job."""

    def has_limit(topic_id: Uuid) -> bool:
        topic = images.image.topics.get(topic_id)
        return topic is not None and has_retention_limit(log_config(images.image, topic.name))

    while True:
        await clock.sleep_ms(_COMPARISON_INTERVAL_MS)
        by_group: dict[str, dict[TopicIdPartition, int]] = {}
        budget = Budget()
        for shard in list(coordinator.serving_shards()):
            for key, start_offset in shard.start_offsets():
                if has_limit(key.topic_id):
                    by_group.setdefault(key.group_id, {})[TopicIdPartition(key.topic_id, key.partition)] = start_offset
                if budget.spend():
                    await clock.sleep_ms(_GROUP_PAUSE_MS)
        for group_id, starts in by_group.items():
            leaders = await client.ask_leaders(group_id, dict.fromkeys(starts, -1))
            if passed := [
                key for key, it in leaders.items() if not it.error_code and it.log_start_offset > starts[key]
            ]:
                await client.remind_leaders(group_id, passed)
            await clock.sleep_ms(_GROUP_PAUSE_MS + _PARTITION_PAUSE_MS * len(starts))
