"""Appends the committed records of stray logs to the topics of a running cluster, at their original offsets.

Every run sends all batches. The leader compares those that it has, and appends the rest, so a run resumes another.
"""

from collections.abc import Collection
from pathlib import Path

from cli.failures import CommandFailed, format_error
from cli.options import Target
from cli.salvage.sending import send_committed
from cli.terminal import echo
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Disk
from node.salvage.recovery import StoredLog, stored_logs
from node.salvage.stray_log import open_stray
from tools.backup.calls import BackupAdmin


async def restore_records(target: Target, disk: Disk, topics: Collection[str]) -> None:
    """Write back each stray log, or only those of `topics` if given. Raises CommandFailed if anything is left out."""
    strays = [log for log in stored_logs(disk) if log.is_stray and (not topics or log.partition.topic in topics)]
    if (absent := set(topics) - {log.partition.topic for log in strays}) or not strays:
        raise CommandFailed("there are no stray logs here" + (f" for {', '.join(sorted(absent))}" if absent else ""))
    for topic in sorted({log.partition.topic for log in strays}.intersection(INTERNAL_TOPICS)):
        echo(f"{topic}: skipped, internal topic")
    logs, incomplete = [log for log in strays if log.partition.topic not in INTERNAL_TOPICS], 0
    async with BackupAdmin(target.config()) as admin:
        topic_ids = await _topic_ids(admin, logs)
        for log in logs:
            try:
                incomplete += not await _restore_log(admin, disk, log, topic_ids[log.partition.topic])
            except KafkaError as error:
                echo(f"{log.partition}: {_describe_refusal(error)}; keep {log.directory}")
                incomplete += 1
    if incomplete:
        raise CommandFailed(f"{incomplete:,} of {count(len(logs), 'log')} could not be restored completely")


async def _topic_ids(admin: BackupAdmin, logs: list[StoredLog]) -> dict[str, Uuid]:
    """Return the id of each topic of `logs`, which are sorted. Raises CommandFailed if a partition does not exist."""
    topic_ids = {}
    for topic, needed in {log.partition.topic: log.partition.partition + 1 for log in logs}.items():
        metadata = (await admin.describe_topics([topic]))[topic]
        if isinstance(metadata, KafkaError) and metadata.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise metadata
        if isinstance(metadata, KafkaError) or len(metadata.partitions) < needed:
            raise CommandFailed(
                f"there is no topic {topic} with {count(needed, 'partition')} -> choose other topics with --topic, or "
                f"create it: blumfeld topic create {topic} -p {needed} --set retention.ms=-1"
            )
        topic_ids[topic] = metadata.topic_id
    admin.cluster.track(topic_ids)
    return topic_ids


async def _restore_log(admin: BackupAdmin, disk: Disk, log: StoredLog, topic_id: Uuid) -> bool:
    """Restore one log, print the result, and return whether the partition has all of its records."""
    key = log.partition
    with open_stray(Path(disk.full_path(log.directory)), key) as stray:
        records, losses, warnings, has_holes = await send_committed(admin, stray, key, topic_id)
    if not stray.has_entry:
        warnings.append(
            f"the directory has no intact record of the log's start and end, so offset {stray.start_offset} was taken "
            "as its start -> check the first and the last records"
        )
    if has_holes:
        warnings.append("a key whose last value or tombstone was among the lost offsets has an earlier value")
    verdict = f"keep {log.directory}" if losses or warnings else f"{log.directory} can be removed"
    echo(f"{key}: {count(records, 'record')} restored; {verdict}")
    for line in (*(f"left out: {loss}" for loss in losses), *(f"warning: {warning}" for warning in warnings)):
        echo(f"  {line}")
    return not losses


def _describe_refusal(error: KafkaError) -> str:
    if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
        return format_error(error)
    return (
        "the partition already has records that differ from this log's, or has compacted them -> to restore this log, "
        "create the topic anew, and turn on producers and compaction afterwards"
    )
