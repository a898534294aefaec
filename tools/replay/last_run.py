"""Compares the ledger with the last transaction of a topic's replays, which the coordinator keeps for about a week."""

from collections.abc import Collection
from typing import Final

from client.network.metadata import TopicMetadata
from client.wording import some_of
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import REPLAY_LEDGER
from cluster.records.record import ControlType, read_end_txn_marker
from tools.admin_calls import checked
from tools.copying.calls import BackupAdmin
from tools.copying.errors import BackupError
from tools.copying.records import RecordReader
from tools.replay_ledger.copy import LEDGER_PARTITION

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
        ledger = await describe_ledger(admin)
        if ledger is not None and any(each.leader_id < 0 for each in ledger.partitions.values()):
            # Reading would wait until the timeout, also in `backup --skip-offline`.
            return None
        lost = await find_lost_runs(admin, replays, ledger)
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


async def describe_ledger(admin: BackupAdmin) -> TopicMetadata | None:
    """Return None if the ledger's topic is missing. Raises KafkaError."""
    ledger = (await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER]
    if not isinstance(ledger, KafkaError):
        return ledger
    if ledger.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
        raise ledger
    return None


async def find_lost_runs(
    admin: BackupAdmin, transactional_ids: Collection[str], ledger: TopicMetadata | None
) -> dict[str, int | None]:
    """Return the ids whose last transaction the ledger lacks, each with its start. Raises BackupError and KafkaError.

    The start is None if the loss is not certain: the runs of that id may never have committed a transaction.
    """
    described = await admin.describe_transactions(transactional_ids)
    runs = {name: checked(last) for name, last in described.items()}
    reached_epochs, committers = ({}, set()) if ledger is None else await _read_producers(admin, ledger)
    lost: dict[str, int | None] = {}
    for name, last in runs.items():
        is_committed = last.state == "CompleteCommit"
        if ledger is None or (is_committed and reached_epochs.get(last.producer_id, -1) < last.producer_epoch):
            lost[name] = last.start_time or admin.cluster.clock.wall_ms()
        elif not is_committed and last.producer_id not in committers:
            lost[name] = None
    return lost


async def _read_producers(admin: BackupAdmin, ledger: TopicMetadata) -> tuple[dict[int, int], set[int]]:
    """Return the epoch that each producer has reached, and the producers that have committed an entry."""
    # Compaction keeps the last committed transaction, which has the newest entries of the topic.
    reached_epochs, writers, committers = {}, set(), set()
    async for batches, header, position in RecordReader(admin, LEDGER_PARTITION, ledger.topic_id).batches():
        # The commit of a batch raises the epoch by at most one (KIP-890).
        reached_epochs[header.producer_id] = header.producer_epoch + (not header.is_control)
        if header.record_count and not header.is_control:
            writers.add(header.producer_id)
        # A killed run leaves its marker, or aborted records, also in a ledger that was created again.
        elif header.record_count and header.producer_id in writers:
            writers.remove(header.producer_id)
            marker = read_end_txn_marker(batches, header, position)
            if marker is not None and marker.control_type is ControlType.COMMIT:
                committers.add(header.producer_id)
    return reached_epochs, committers
