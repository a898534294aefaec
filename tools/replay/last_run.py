"""Compares the ledger with the last transaction of a topic's replays, which the coordinator keeps for about a week."""

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import REPLAY_LEDGER
from tools.backup.calls import BackupAdmin
from tools.backup.records import RecordReader
from tools.backup.replay_copy import LEDGER_PARTITION


async def is_first_run(admin: BackupAdmin, transactional_id: str) -> bool:
    """Raises KafkaError. Unlike a description, a listing does not create the coordinators' topic."""
    return all(each.transactional_id != transactional_id for each in await admin.list_transactions())


async def lost_until_ms(admin: BackupAdmin, transactional_id: str) -> int:
    """Return when the last transaction began if the ledger lacks that transaction, or else 0. Raises KafkaError."""
    last = (await admin.describe_transactions([transactional_id]))[transactional_id]
    if isinstance(last, KafkaError):
        raise last
    ledger = (await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER]
    if isinstance(ledger, KafkaError):
        if ledger.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise ledger
    elif last.state != "CompleteCommit":
        return 0
    else:
        # Compaction keeps the last transaction, which has the newest entries of the topic.
        reached_epoch = -1
        async for _, header, _ in RecordReader(admin, LEDGER_PARTITION, ledger.topic_id).batches():
            if header.producer_id == last.producer_id:
                # The commit of a batch raises the epoch by at most one (KIP-890).
                reached_epoch = header.producer_epoch + (not header.is_control)
        if reached_epoch >= last.producer_epoch:
            return 0
    return last.start_time or admin.cluster.clock.wall_ms()
