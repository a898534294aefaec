"""Compares the ledger with the last transaction of a topic's replays, which the coordinator keeps for about a week."""

from collections.abc import Collection
from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import REPLAY_LEDGER
from tools.backup.calls import BackupAdmin
from tools.backup.manifest import BackupError
from tools.backup.records import CommittedRecords, RecordReader
from tools.backup.replay_copy import LEDGER_PARTITION
from tools.backup.restore import some_of

TRANSACTIONAL_ID_PREFIX: Final = "blumfeld-replay."
#: A copy goes on without its warning if a coordinator is offline for this long.
_LISTING_TIMEOUT_MS: Final = 2000


async def describe_lost_runs(admin: BackupAdmin) -> str | None:
    """Return a warning if the ledger lacks the last replay of a topic. A copy of the cluster cannot notice that."""
    try:
        names = [each.transactional_id for each in await admin.list_transactions(timeout_ms=_LISTING_TIMEOUT_MS)]
        replays = [name for name in names if name.startswith(TRANSACTIONAL_ID_PREFIX)]
        if not replays:
            return None
        ledger = (await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER]
        if not isinstance(ledger, KafkaError) and any(each.leader_id < 0 for each in ledger.partitions.values()):
            # Reading would wait until the timeout, also in `backup --skip-offline`.
            return None
        lost = await find_lost_runs(admin, replays)
    except (KafkaError, BackupError):
        return None
    if not lost:
        return None
    topics = some_of({name.removeprefix(TRANSACTIONAL_ID_PREFIX) for name in lost})
    verdict = "is missing or incomplete" if any(lost.values()) else "may be incomplete"
    return (
        f"{REPLAY_LEDGER} {verdict}, so in the copy what replays of {topics} have sent may count as "
        "unsent -> preview the first replay there, and choose its records with filters"
    )


async def is_first_run(admin: BackupAdmin, transactional_id: str) -> bool:
    """Raises KafkaError. Unlike a description, a listing does not create the coordinators' topic."""
    return all(each.transactional_id != transactional_id for each in await admin.list_transactions())


async def find_lost_runs(admin: BackupAdmin, transactional_ids: Collection[str]) -> dict[str, int | None]:
    """Return the ids whose last transaction the ledger lacks, each with its start. Raises BackupError and KafkaError.

    The start is None if the loss is not certain: the runs of that id may never have committed a transaction.
    """
    began_ms, runs = {}, {}
    for name, last in (await admin.describe_transactions(transactional_ids)).items():
        if isinstance(last, KafkaError):
            raise last
        began_ms[name], runs[name] = last.start_time or admin.cluster.clock.wall_ms(), last
    ledger = (await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER]
    if isinstance(ledger, KafkaError):
        if ledger.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise ledger
        return dict(began_ms)
    # Compaction keeps the last committed transaction, which has the newest entries of the topic.
    reached_epochs, committers, committed = {}, set(), CommittedRecords()
    async for batches, header, position in RecordReader(admin, LEDGER_PARTITION, ledger.topic_id).batches():
        # The commit of a batch raises the epoch by at most one (KIP-890).
        reached_epochs[header.producer_id] = header.producer_epoch + (not header.is_control)
        # A killed run leaves its marker, or aborted records, also in a ledger that was created again.
        if committed.add(batches, header, position):
            committers.add(header.producer_id)
    lost: dict[str, int | None] = {}
    for name, last in runs.items():
        if last.state == "CompleteCommit" and reached_epochs.get(last.producer_id, -1) < last.producer_epoch:
            lost[name] = began_ms[name]
        elif last.state != "CompleteCommit" and last.producer_id not in committers:
            lost[name] = None
    return lost
