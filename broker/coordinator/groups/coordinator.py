"""The group coordinator: a `runtime.Coordinator` with group shards, on `__consumer_offsets`."""

from broker.coordinator.groups.group import GroupContext
from broker.coordinator.groups.shard import GroupShard
from broker.coordinator.runtime import Coordinator, CoordinatorLogs
from broker.coordinator.shard import Event
from cluster.seams import Clock, Spawner

GroupCoordinator = Coordinator[GroupShard]
#: The requests that a group shard accepts; see `coordinator.shard`.
GroupEvent = Event[GroupShard]


def group_coordinator(
    *,
    topic: str,
    replicas: CoordinatorLogs,
    clock: Clock,
    spawner: Spawner,
    context: GroupContext,
    commit_timeout_ms: int,
) -> GroupCoordinator:
    """`commit_timeout_ms` is how long a response may wait for the high watermark."""
    return Coordinator(
        topic=topic,
        entity_name="groups",
        replicas=replicas,
        clock=clock,
        spawner=spawner,
        context=context,
        make_shard=lambda: GroupShard(context),
        commit_timeout_ms=commit_timeout_ms,
        shard_size=lambda shard: shard.group_count + shard.offset_count,
    )
