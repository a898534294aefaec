"""Deletes the logs of partitions that have moved while this broker was down, once their leader has their records.

The metadata alone does not prove a move: controllers that were restored from a snapshot may have forgotten the move
to this broker, after which the earlier replicas deleted their logs.
"""

from typing import Final

from broker.maintenance.repair.replica_copies import ReplicaCopies
from broker.replication.manager import ReplicaManager
from cluster.ids import TopicIdPartition
from cluster.seams import Clock

RETRY_MS: Final = 1000


async def retire_moved_logs(replicas: ReplicaManager, copies: ReplicaCopies, clock: Clock) -> None:
    """Return when none of the logs that the first image has left without a replica remains."""
    while replicas.image.offset < 0 or replicas.moved_logs:
        await clock.sleep_ms(RETRY_MS)
        for log in tuple(replicas.moved_logs):
            key = TopicIdPartition(log.topic_id, log.partition.partition)
            if (state := replicas.image.partition(*key)) is None:
                replicas.retire_moved(log, is_needed=False)
            elif (leader := await copies.request_history(state.leader, key, is_compacted=False)) is not None:
                offset = log.high_watermark - 1
                replicas.retire_moved(log, is_needed=not leader.includes(offset, log.epochs.epoch_of(offset)))
