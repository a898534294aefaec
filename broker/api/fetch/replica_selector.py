"""Which replica a consumer had better read from: one in its own rack (KIP-392).

Owns the rule of Kafka's rack-aware selector. Pure: over the metadata and what a leader knows of its followers.
"""

from typing import Final

from broker.replication.partition import FollowerProgress, LeaderRole
from cluster.metadata.image import MetadataImage

#: What replica.selector.class may say. Kafka's names: configurations are carried over as they are.
RACK_AWARE: Final = "org.apache.kafka.common.replica.RackAwareReplicaSelector"


def nearest_replica(
    image: MetadataImage, role: LeaderRole, leader_id: int, rack: str, listener: str, offset: int
) -> int | None:
    """A follower in `rack` that has `offset` and can be reached by `listener`; None where the leader should serve.

    Of several it is the one that is furthest ahead, and then the one that was caught up last.
    """
    leader = image.brokers.get(leader_id)
    if not rack or (leader is not None and leader.rack == rack):
        return None
    best: tuple[int, int, int] | None = None
    for broker_id, progress in role.followers.items():
        if _serves(image, broker_id, progress, rack, listener) and progress.end_offset >= offset:
            candidate = (progress.end_offset, progress.caught_up_ms, -broker_id)
            best = candidate if best is None else max(best, candidate)
    return None if best is None else -best[2]


def _serves(image: MetadataImage, broker_id: int, progress: FollowerProgress, rack: str, listener: str) -> bool:
    broker = image.brokers.get(broker_id)
    return (
        broker is not None
        and broker.rack == rack
        and not broker.fenced
        and broker.listener(listener) is not None
        # Differs from Kafka: a follower whose stream broke is not sent to, though it is not fenced yet.
        and progress.gone_since_ms is None
    )
