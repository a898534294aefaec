"""Compares the ledger with the last transaction of a topic's replays, which the coordinator keeps for about a week."""

from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import REPLAY_LEDGER
from tools.backup.calls import BackupAdmin
from tools.backup.records import RecordReader
from tools.backup.replay_copy import LEDGER_PARTITION
from tools.backup.restore import some_of

TRANSACTIONAL_ID_PREFIX: Final = "blumfeld-replay."
#: A copy goes on without its warning if a coordinator is offline for this long.
_LISTING_TIMEOUT_MS: Final = 2000


async def describe_missing_ledger(admin: BackupAdmin) -> str | None:
    """Return a warning if topics were replayed and the ledger is gone. A copy of the cluster cannot notice that."""
    try:
        ledger = (await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER]
        if not isinstance(ledger, KafkaError) or ledger.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return None
        names = [each.transactional_id for each in await admin.list_transactions(timeout_ms=_LISTING_TIMEOUT_MS)]
    except KafkaError:
        return None
    topics = {name.removeprefix(TRANSACTIONAL_ID_PREFIX) for name in names if name.startswith(TRANSACTIONAL_ID_PREFIX)}
    if not topics:
        return None
    return (
        f"{REPLAY_LEDGER} is missing, so in the copy all that replays of {some_of(topics)} have sent counts as unsent "
        "-> preview the first replay there, and choose its records with filters"
    )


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
