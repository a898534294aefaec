"""Appends the committed records of stray logs to the topics of a running cluster, at their original offsets.

Every run sends all batches. The leader compares those that it has, and appends the rest, so a run resumes another.
"""

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from broker.log.deletion.erasures import FILE as ERASURES_FILE
from broker.log.deletion.erasures import Erasures
from broker.log.log_dir import read_stray_entry
from broker.log.names import META_PROPERTIES, parse_stray_directory
from cli.failures import CommandFailed, format_error
from cli.options import Target
from cli.salvage.sending import send_committed
from cli.terminal import echo
from client.offsets import EARLIEST, LATEST
from client.wording import count, some_of
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Disk
from node.salvage.deleted_copy import read_erasures
from node.salvage.recovery import StoredLog, stored_logs
from node.salvage.stray_log import open_stray
from tools.copying.calls import BackupAdmin
from tools.copying.log_survey import LogSurvey


class Stray(NamedTuple):
    path: Path
    partition: TopicPartition
    #: The id of the old topic is ZERO_UUID if it is unknown.
    former_key: TopicIdPartition
    #: The name in messages. The copies on different disks have the same directory name, so they need their paths.
    label: str


async def restore_records(target: Target, disks: Sequence[Disk], topics: Collection[str]) -> None:
    """Write back each stray log, or only those of `topics` if given. Raises CommandFailed if anything is left out."""
    strays = find_strays(disks, topics)
    for topic in sorted({each.partition.topic for each in strays}.intersection(INTERNAL_TOPICS)):
        echo(f"{topic}: skipped, internal topic")
    logs, incomplete = [each for each in strays if each.partition.topic not in INTERNAL_TOPICS], 0
    _check_one_topic_per_name(logs)
    # A broker that was down has not learned of an erasure, and one that crashed may not have applied it to its log.
    erasures = Erasures()
    for disk in disks:
        for key, offset in read_erasures(disk):
            erasures.add(key, offset)
    async with BackupAdmin(target.config()) as admin:
        topic_ids = await _topic_ids(admin, sorted(logs, key=lambda log: log.partition))
        for log in logs:
            topic_id, erased_below = topic_ids[log.partition.topic], erasures.offset_of(log.former_key)
            try:
                is_clean = await _apply_erasure(admin, log, topic_id, erased_below)
                incomplete += not (is_clean and await _restore_log(admin, log, topic_id, erased_below))
            except KafkaError as error:
                echo(f"{log.partition}: {_describe_refusal(error)}; keep {log.label}")
                incomplete += 1
    if incomplete:
        raise CommandFailed(f"{incomplete:,} of {count(len(logs), 'log')} could not be restored completely")


def find_strays(disks: Sequence[Disk], topics: Collection[str]) -> list[Stray]:
    """Return the stray logs of `topics`, or all. Raises CommandFailed if a directory or a topic matches nothing."""
    strays = []
    for disk in disks:
        logs = [each for each in stored_logs(disk) if each.is_stray]
        # Skipping a wrong directory would also skip the erasures of the right one.
        if len(disks) > 1 and not (logs or disk.exists(META_PROPERTIES) or disk.exists(ERASURES_FILE)):
            raise CommandFailed(
                f"{Path(disk.full_path(''))} is not a log directory -> name the node's log.dir, or omit a lost disk"
            )
        for log in logs:
            if not topics or log.partition.topic in topics:
                path = Path(disk.full_path(log.directory))
                label = str(path) if len(disks) > 1 else log.directory
                strays.append(Stray(path, log.partition, _former_key(disk, log), label))
    if (absent := set(topics) - {each.partition.topic for each in strays}) or not strays:
        raise CommandFailed("there are no stray logs here" + (f" for {', '.join(sorted(absent))}" if absent else ""))
    return strays


def _former_key(disk: Disk, log: StoredLog) -> TopicIdPartition:
    """Prefer the log's entry, because a broker changes the id in a directory name that is already taken."""
    parsed, entry = parse_stray_directory(log.directory), read_stray_entry(disk, log.directory)
    assert parsed is not None
    return TopicIdPartition(parsed[1] if entry is None else entry.topic_id, log.partition.partition)


def _check_one_topic_per_name(logs: Sequence[Stray]) -> None:
    """A node that was down while a topic was deleted and created again still has the logs of the deleted topic."""
    paths: dict[str, dict[Uuid, set[str]]] = {}
    for log in logs:
        if log.former_key.topic_id != ZERO_UUID:
            paths.setdefault(log.partition.topic, {}).setdefault(log.former_key.topic_id, set()).add(str(log.path))
    for topic, by_id in paths.items():
        if len(by_id) > 1:
            raise CommandFailed(
                f"nothing was written: {len(by_id)} topics had the name {topic} -> keep the logs of one of them, and "
                "move the others to another directory. A node that was down may have those of a deleted topic"
                + "".join(f"\n  id {key.hex()}: {some_of(each)}" for key, each in by_id.items())
            )


async def _topic_ids(admin: BackupAdmin, logs: list[Stray]) -> dict[str, Uuid]:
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


async def _apply_erasure(admin: BackupAdmin, log: Stray, topic_id: Uuid, erased_below: int) -> bool:
    """Let an empty partition begin after the erased offsets, so that no later run can restore them.

    Return False if the partition has such offsets. They are not deleted, because a producer may have written them.
    """
    key = log.partition
    if (await admin.offsets_at([key], EARLIEST))[key].offset >= erased_below:
        return True
    # Every run sends the same batch, which the leader accepts only into an empty log, or after an interrupted run.
    empty_batch = LogSurvey().closing_batches(erased_below, taken_ms=0)
    try:
        await admin.restore_batches(key, topic_id, empty_batch, previous_end_offset=0, log_start_offset=erased_below)
    except KafkaError as error:
        if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
            raise
        before = min(erased_below, (await admin.offsets_at([key], LATEST))[key].offset)
        echo(
            f"{key}: the offsets below {erased_below} were erased, but the partition has some; keep {log.label}\n"
            f"  if an earlier run has restored them from a log named {log.path.name}, erase them and repeat this "
            f"command -> blumfeld topic delete-records {key.topic} -p {key.partition} --before {before}"
        )
        return False
    return True


async def _restore_log(admin: BackupAdmin, log: Stray, topic_id: Uuid, erased_below: int) -> bool:
    """Restore one log, print the result, and return whether the partition has all of its records."""
    key = log.partition
    with open_stray(log.path, key) as stray:
        stray.start_offset = max(stray.start_offset, erased_below)
        records, losses, warnings, has_holes = await send_committed(admin, stray, key, topic_id)
    if not stray.has_entry:
        warnings.append(
            f"the directory has no intact record of the log's start and end, so offset {stray.start_offset} was taken "
            "as its start -> check the first and the last records"
        )
    if has_holes:
        warnings.append("a key whose last value or tombstone was among the lost offsets has an earlier value")
    verdict = f"keep {log.label}" if losses or warnings else f"{log.label} can be removed"
    echo(f"{key}: {count(records, 'record')} restored; {verdict}")
    for line in (*(f"left out: {loss}" for loss in losses), *(f"warning: {warning}" for warning in warnings)):
        echo(f"  {line}")
    return not losses


def _describe_refusal(error: KafkaError) -> str:
    if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
        return format_error(error)
    return (
        "the partition already has records that differ from this log's, or has compacted them -> to restore this log, "
        "create the topic again, name this directory first, and turn on producers and compaction afterwards"
    )
