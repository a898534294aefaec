"""Reminds the leaders of share partitions of their outstanding dead letters.

A new leader does not know which groups read its partition. Without a reminder, it would load a group's state, and write
the dead letters that its predecessor has left, only when a member fetches.
"""

from typing import Final

from broker.coordinator.runtime import Coordinator
from broker.coordinator.share_state.client import ShareStateClient
from broker.coordinator.share_state.shard import SharePartitionKey, ShareStateShard
from cluster.ids import TopicIdPartition
from cluster.seams import Clock

_INTERVAL_MS: Final = 5000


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
            await client.remind_of_dead_letters(group_id, keys)
        before = archiving
