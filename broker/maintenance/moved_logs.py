"""Deletes the logs of partitions that have moved while this broker was not in sync, once their leader has the records.

The metadata alone does not prove a move: controllers that were restored from a snapshot may have forgotten the move
to this broker, after which the earlier replicas deleted their logs. An unclean election may also have preceded it.
"""

from typing import Final

from broker.log.deletion import delete
from broker.log.partition_log import PartitionLog
from broker.maintenance.repair.replica_copies import ReplicaCopies
from broker.replication.manager import ReplicaManager
from cluster.ids import TopicIdPartition
from cluster.seams import Clock, WouldBlock

RETRY_MS: Final = 1000


async def retire_moved_logs(replicas: ReplicaManager, copies: ReplicaCopies, clock: Clock) -> None:
    while True:
        await clock.sleep_ms(RETRY_MS)
        for log in tuple(replicas.logs.moved):
            try:
                await _retire(log, replicas, copies)
            except WouldBlock:
                continue
            except OSError as error:
                replicas.on_storage_error(error)


async def _retire(log: PartitionLog, replicas: ReplicaManager, copies: ReplicaCopies) -> None:
    key = TopicIdPartition(log.topic_id, log.partition.partition)
    if (state := replicas.image.partition(*key)) is None:
        replicas.logs.retire_moved(log, is_needed=False)
        return
    leader = await copies.request_history(state.leader, key)
    if leader is None or log not in replicas.logs.moved:
        return
    lacks_committed, lacks_end = (
        end > log.log_start_offset and not leader.includes(end - 1, log.epochs.epoch_of(end - 1))
        for end in (log.high_watermark, log.log_end_offset)
    )
    if lacks_end and not lacks_committed:
        # After a crash, the high watermark may be older than acknowledged records.
        delete.prepare_removal(log)
    replicas.logs.retire_moved(log, is_needed=lacks_committed)
