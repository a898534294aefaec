"""Lists the segments that brokers have set aside, and writes their committed records into a new topic."""

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from broker.log import names
from broker.log.checkpoints import parse_meta_properties
from cli.failures import CommandFailed, format_error
from cli.options import Target
from cli.output import format_size, join_ids, table
from cli.salvage.sending import send_committed
from cli.terminal import echo
from cli.topic.run import default_replication_factor
from client.admin.admin import Admin, NewTopic
from client.admin.topic_defaults import with_safe_min_isr
from client.network.metadata import TopicMetadata
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from node.salvage.deleted_log import DeletedLog, deleted_logs, find_log_directories
from tools.backup.calls import BackupAdmin

#: Nothing removes records from the new topic, whatever the cluster's defaults and clocks are.
_CONFIGS: Final = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
_CAUSES: Final = {"retention": "retention", "deletion": "topic delete"}
_ID_DIGITS: Final = 8
#: A name of this length may have been truncated in the names of the files.
_TRUNCATED_LENGTH: Final = 100
_NOTHING: Final = (
    "Retention and topic delete set segments aside for a day, unless blumfeld.deleted.segments.bytes is 0 or reached, "
    "or the disk is short of space. delete-records, topic clear and compaction are final"
)


async def list_deleted(target: Target, directories: Sequence[Path]) -> None:
    if directories:
        logs = deleted_logs(_named_directories(directories))
    else:
        async with BackupAdmin(target.config()) as admin:
            await admin.open(target.timeout_ms)
            logs = deleted_logs(await _local_directories(admin))
    if not logs:
        echo(f"nothing is set aside here. {_NOTHING}", err=True)
        return
    header = ("TOPIC", "ID", "PARTITION", "OFFSETS", "SIZE", "COPIES", "DELETED BY", "LAST AT", "KEPT FOR")
    echo(table(header, [_row(log) for log in logs]))
    echo("to write the records into a new topic: blumfeld salvage undo TOPIC", err=True)


def _row(log: DeletedLog) -> tuple[str, ...]:
    copies, segments = log.copies, [each.name for each in log.segments]
    return (
        log.partition.topic,
        log.topic_id.hex()[:_ID_DIGITS],
        str(log.partition.partition),
        f"{log.start_offset} to {log.end_offset - 1}" if log.start_offset < log.end_offset else "none committed",
        format_size(max(sum(each.size_bytes for each in copy) for copy in copies)),
        str(len(copies)),
        ", ".join(text for cause, text in _CAUSES.items() if any(each.cause == cause for each in segments)),
        time.strftime("%Y-%m-%d %H:%M", time.localtime(max(each.wall_ms for each in segments) // 1000)),
        f"{max(min(each.remaining_ms for each in log.segments), 0) / 3_600_000:.1f} h",
    )


def _named_directories(directories: Sequence[Path]) -> list[Path]:
    if not (found := find_log_directories(directories)):
        raise CommandFailed(
            f"there is no log directory in {', '.join(map(str, directories))} -> name a node's log.dirs"
        )
    return found


async def _local_directories(admin: Admin) -> list[Path]:
    """Return the log directories of the cluster that are on this machine, and name the brokers that have none here."""
    cluster, found = await admin.describe_cluster(), {}
    for node_id, log_dirs in (await admin.describe_log_dirs()).items():
        if isinstance(log_dirs, KafkaError) and not log_dirs.code.retriable:
            raise log_dirs
        for path in () if isinstance(log_dirs, KafkaError) else [Path(each.path) for each in log_dirs]:
            with suppress(FileNotFoundError, ValueError):
                meta = parse_meta_properties((path / names.META_PROPERTIES).read_bytes())
                if (meta.cluster_id, meta.node_id) == (cluster.cluster_id, node_id):
                    found[node_id] = path
    advice = "run this command on their machines or in their containers, or name their log directories"
    if not found:
        raise CommandFailed(f"the files of the brokers are not on this machine -> {advice}")
    if others := sorted({each.node_id for each in (*cluster.brokers, *cluster.fenced)} - found.keys()):
        echo(f"not read: the files of the brokers {join_ids(others)} -> to include them, {advice}", err=True)
    return list(found.values())


async def restore_deleted(
    target: Target, directories: Sequence[Path], topic: str, topic_id: str, new_topic: str
) -> None:
    """Raises CommandFailed if anything is left out."""
    async with BackupAdmin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        found = deleted_logs(_named_directories(directories) if directories else await _local_directories(admin))
        logs = _logs_of(found, topic, topic_id)
        created = await _ensure_topic(admin, topic, logs, new_topic)
        admin.cluster.track([new_topic])
        records = incomplete = 0
        for log in logs:
            key = TopicPartition(new_topic, log.partition.partition)
            try:
                outcome = await send_committed(admin, log, key, created.topic_id)
            except KafkaError as error:
                echo(f"{key}: {_describe_refusal(error)}")
                incomplete += 1
                continue
            losses = [*outcome.losses, *_uncommitted(log)]
            echo(f"{key}: {count(outcome.records, 'record')} restored")
            for line in (*(f"left out: {each}" for each in losses), *(f"warning: {each}" for each in outcome.warnings)):
                echo(f"  {line}")
            records, incomplete = records + outcome.records, incomplete + bool(losses)
    echo(f"{count(records, 'record')} of {topic} restored -> blumfeld consume {new_topic} --from beginning -e")
    if others := sorted(set(created.partitions) - {log.partition.partition for log in logs}):
        echo(f"nothing is set aside here of the partitions {join_ids(others)}", err=True)
    if incomplete:
        raise CommandFailed(f"{incomplete:,} of {count(len(logs), 'partition')} could not be restored completely")


def _logs_of(found: Sequence[DeletedLog], topic: str, topic_id: str) -> list[DeletedLog]:
    def has_name(name: str) -> bool:
        return name == topic or (len(name) >= _TRUNCATED_LENGTH and topic.startswith(name))

    logs = [each for each in found if has_name(each.partition.topic) and each.topic_id.hex().startswith(topic_id)]
    if not logs:
        subject = f"{topic} with the id {topic_id}" if topic_id else topic
        raise CommandFailed(f"nothing of {subject} is set aside here -> blumfeld salvage list. {_NOTHING}")
    if (topics := len({each.topic_id for each in logs})) > 1:
        raise CommandFailed(f"{topics:,} topics had the name {topic} -> choose one of blumfeld salvage list with --id")
    return logs


async def _ensure_topic(admin: Admin, topic: str, logs: Sequence[DeletedLog], new_topic: str) -> TopicMetadata:
    """Create the new topic with the partitions of the old one, unless an earlier run has done so."""
    counts = [max(each.name.partition_count, log.partition.partition + 1) for log in logs for each in log.segments]
    described = await admin.describe_topics(sorted({topic, new_topic}))
    if not isinstance(living := described[topic], KafkaError) and living.topic_id == logs[0].topic_id:
        if new_topic == topic:
            raise CommandFailed(f"deleted records cannot return to their offsets in {topic} -> give --to a new name")
        counts.append(len(living.partitions))
    if not isinstance(existing := described[new_topic], KafkaError):
        if len(existing.partitions) <= (highest := max(log.partition.partition for log in logs)):
            raise CommandFailed(
                f"{new_topic} exists, but has no partition {highest} -> give --to a new name, or "
                f"blumfeld topic add-partitions {new_topic} -p {max(counts)}"
            )
        return existing
    replicas = default_replication_factor(await admin.describe_cluster())
    new = NewTopic(name=new_topic, partitions=max(counts), replication_factor=replicas, configs=_CONFIGS)
    await admin.create_topic(await with_safe_min_isr(admin, new))
    echo(f"created {new_topic} with {count(max(counts), 'partition')}, without retention or compaction")
    return await admin.wait_for_topic(new_topic)


def _uncommitted(log: DeletedLog) -> Iterator[str]:
    if log.end_offset < log.next_offset:
        yield f"the offsets {log.end_offset} to {log.next_offset - 1}, which no replica here knew to be committed"


def _describe_refusal(error: KafkaError) -> str:
    if error.code is ErrorCode.OFFSET_OUT_OF_RANGE:
        return "the partition already has other records -> give --to a new name"
    return format_error(error)
