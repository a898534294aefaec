"""Selects a replica in the consumer's own rack (KIP-392).

This is the rule of Kafka's rack-aware selector, applied to the metadata and the leader's follower states. No I/O.
"""

from typing import Final

from broker.replication.roles import FollowerProgress, LeaderRole
from cluster.metadata.image import MetadataImage

#: The value of replica.selector.class. It is Kafka's class name, so that configurations carry over unchanged.
RACK_AWARE: Final = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


def nearest_replica(
    image: MetadataImage, role: LeaderRole, leader_id: int, rack: str, listener: str, offset: int
) -> int | None:
    """Return an in-sync follower in `rack` that has `offset` and `listener`, or None if the leader should serve.

    Ties go to the follower with the highest log end offset, and then to the one that caught up most recently.
    """
    leader = image.brokers.get(leader_id)
    if not rack or (leader is not None and leader.rack == rack):
        return None
    best: tuple[int, int, int] | None = None
    for broker_id, progress in role.followers.items():
        is_current = broker_id in role.isr.isr and progress.end_offset >= offset
        if is_current and _is_eligible(image, broker_id, progress, rack, listener):
            candidate = (progress.end_offset, progress.caught_up_ms, -broker_id)
            best = candidate if best is None else max(best, candidate)
    return None if best is None else -best[2]


def _is_eligible(image: MetadataImage, broker_id: int, progress: FollowerProgress, rack: str, listener: str) -> bool:
    broker = image.brokers.get(broker_id)
    return (
        broker is not None
        and broker.rack == rack
        and not broker.fenced
        and broker.listener(listener) is not None
        # Differs from Kafka: skip a follower whose replication stream broke, even before it is fenced.
        and progress.disconnected_since_ms is None
    )
