"""Lists the segments that brokers have set aside, and writes their committed records into a new topic."""

import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from broker.log.deletion import erasures
from broker.log.deletion.deleted_segments import DeletedSegment
from broker.log.deletion.notes import Note
from cli.failures import EXIT_UNDECIDED, CommandFailed, format_error
from cli.options import Target
from cli.output import format_size, join_ids, table
from cli.salvage.sending import run_steps, send_committed
from cli.salvage.undo_plan import Plan, format_offsets, space_needed
from cli.terminal import echo
from cli.topic.run import default_replication_factor
from client.admin.admin import Admin, NewTopic
from client.admin.cluster import LogDir
from client.admin.topic_defaults import with_safe_min_isr
from client.network.metadata import TopicMetadata
from client.offsets import EARLIEST, LATEST
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import iterate_batches
from cluster.storage import DELETED_SEGMENTS
from node.salvage.deleted_copy import read_owner
from node.salvage.deleted_log import DeletedLog, Deletions, deleted_logs, find_log_directories
from tools.copying.calls import BackupAdmin

#: Nothing removes records from the new topic, whatever the cluster's defaults and clocks are.
_CONFIGS: Final = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
_CAUSES: Final = {"retention": "retention", "deletion": "topic delete"}
_ID_DIGITS: Final = 8
#: A name of this length may have been truncated in the names of the files.
_TRUNCATED_LENGTH: Final = 100
#: Others write to the disks too, so the space is checked again after this many bytes.
_CHECKED_BYTES: Final = 16 * 2**20
_NOTHING: Final = (
    "Retention and topic delete set segments aside for a day, unless blumfeld.deleted.segments.bytes is 0 or reached, "
    "or the disk is short of space. delete-records, topic clear, compaction and removal from tiered storage are final"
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
    copies, segments = [each.segments for each in log.copies if each.segments], [each.name for each in log.segments]
    end_offset = max(
        (each.committed_offset for each in segments if each.first_offset < each.committed_offset), default=0
    )
    offsets, wall_ms = (
        range(min(each.first_offset for each in segments), end_offset),
        max(each.wall_ms for each in segments),
    )
    return (
        log.partition.topic,
        log.topic_id.hex()[:_ID_DIGITS],
        str(log.partition.partition),
        format_offsets(offsets) if offsets else "none committed",
        format_size(max(sum(each.size_bytes for each in copy) for copy in copies)),
        str(len(copies)),
        ", ".join(text for cause, text in _CAUSES.items() if any(each.cause == cause for each in segments)),
        time.strftime("%Y-%m-%d %H:%M", time.localtime(wall_ms // 1000)) if wall_ms else "-",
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
        if not isinstance(log_dirs, KafkaError):
            for path in [Path(each.path) for each in log_dirs]:
                if _broker_of(path, cluster.cluster_id) == node_id:
                    found[node_id] = path
    advice = "run this command on their machines or in their containers, or name their log directories"
    if not found:
        raise CommandFailed(f"the files of the brokers are not on this machine -> {advice}")
    if others := sorted({each.node_id for each in (*cluster.brokers, *cluster.fenced)} - found.keys()):
        echo(f"not read: the files of the brokers {join_ids(others)} -> to include them, {advice}", err=True)
    return list(found.values())


def _broker_of(directory: Path, cluster_id: str | None) -> int | None:
    owner = read_owner(directory)
    return owner.node_id if owner is not None and owner.cluster_id == cluster_id else None


async def restore_deleted(
    target: Target,
    directories: Sequence[Path],
    topic: str,
    topic_id: str,
    new_topic: str,
    *,
    skip_down_brokers: bool = False,
) -> None:
    """Raises CommandFailed unless the new topic equals the plan."""
    async with BackupAdmin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        directories = _named_directories(directories) if directories else await _local_directories(admin)
        plan = await _make_plan(admin, directories, topic, topic_id)
        echo(plan.render())
        _check_erasures(plan, skip_down_brokers)
        created = await _ensure_topic(admin, plan, new_topic)
        admin.cluster.track([new_topic])
        records, unchecked_bytes, incomplete = 0, 0, []
        for number, log in enumerate(plan.logs):
            if unchecked_bytes >= _CHECKED_BYTES:
                await _require_space(admin, plan, new_topic, created, number)
                unchecked_bytes = 0
            restored, is_complete = await _restore(admin, plan, log, created)
            records, unchecked_bytes = records + restored, unchecked_bytes + log.size_bytes
            incomplete += [] if is_complete else [number]
    echo(f"{count(records, 'record')} of {topic} restored -> blumfeld consume {new_topic} --from beginning -e")
    if incomplete:
        advice = " -> run this command for the other brokers too, or name the directories of all brokers"
        raise CommandFailed(
            f"{len(incomplete):,} of {count(len(plan.logs), 'partition')} could not be restored completely: "
            f"{join_ids(incomplete)}{'' if plan.has_all_brokers else advice}"
        )


def _check_erasures(plan: Plan, skip_down_brokers: bool) -> None:
    """A leader that dies right after an erasure is the only broker that knows of it."""
    for node_id in plan.unread_down_brokers:
        risk = f"broker {node_id} is down, so records that were erased in its last seconds may be restored"
        if not skip_down_brokers:
            advice = "start it, or name its directory too. To accept the risk, add --skip-down-brokers"
            raise CommandFailed(f"nothing was written: {risk} -> {advice}", EXIT_UNDECIDED)
        echo(f"warning: {risk} -> repeat such an erasure in the new topic")


async def _make_plan(admin: BackupAdmin, directories: Sequence[Path], topic: str, id_prefix: str) -> Plan:
    # A broker that returns during the planning tells the others of its erasures only after their files were read.
    fenced_before = (await admin.describe_cluster()).fenced
    deletions = Deletions(directories)
    found = _logs_of(deletions.logs(), topic, id_prefix)
    topic_id = found[0].topic_id
    notes = [
        each
        for key, copies in deletions.copies.items()
        if key.topic_id == topic_id
        for copy in copies
        for each in copy.notes
    ]
    living, starts = (await admin.describe_topics([topic]))[topic], {}
    if isinstance(living, KafkaError) and living.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
        raise living
    if isinstance(living, KafkaError) or living.topic_id != topic_id:
        entries: list[Note | DeletedSegment] = [*notes, *(each.name for log in found for each in log.segments)]
        partitions = max(max(each.partition_count, each.key.partition + 1) for each in entries)
        replication_factor = max((each.replication_factor for each in notes), default=0)
    else:
        partitions, replication_factor = len(living.partitions), len(living.partitions[0].replicas)
        earliest = await admin.list_offsets({TopicPartition(topic, each): EARLIEST for each in living.partitions})
        starts = {key.partition: each.offset for key, each in earliest.items() if not isinstance(each, KafkaError)}
    logs = [deletions.log(TopicPartition(topic, each), topic_id, starts.get(each)) for each in range(partitions)]
    await run_steps(topic, (step for log in logs for step in log.plan()))
    cluster = await admin.describe_cluster()
    read = {_broker_of(each, cluster.cluster_id) for each in directories}
    down = sorted({each.node_id for each in (*fenced_before, *cluster.fenced)} - read)
    has_all_brokers = all(each.node_id in read for each in (*cluster.brokers, *cluster.fenced))
    is_living = not isinstance(living, KafkaError) and living.topic_id == topic_id
    return Plan(logs, is_living, has_all_brokers, bool(notes), replication_factor, down)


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


async def _ensure_topic(admin: Admin, plan: Plan, new_topic: str) -> TopicMetadata:
    """Create the new topic with the partitions of the old one if its records fit, unless an earlier run has done so."""
    partitions = len(plan.logs)
    if not isinstance(existing := (await admin.describe_topics([new_topic]))[new_topic], KafkaError):
        if existing.topic_id == plan.logs[0].topic_id:
            raise CommandFailed(
                f"deleted records cannot return to their offsets in {new_topic} -> give --to a new name"
            )
        if len(existing.partitions) <= (highest := max(log.partition.partition for log in plan.logs if log.segments)):
            raise CommandFailed(
                f"{new_topic} exists, but has no partition {highest} -> give --to a new name, or "
                f"blumfeld topic add-partitions {new_topic} -p {partitions}"
            )
        echo(await _require_space(admin, plan, new_topic, existing))
        return existing
    replicas = default_replication_factor(await admin.describe_cluster())
    replicas = min(replicas, plan.replication_factor or replicas)
    echo(await _require_space(admin, plan, new_topic, replicas))
    new = NewTopic(name=new_topic, partitions=partitions, replication_factor=replicas, configs=_CONFIGS)
    await admin.create_topic(await with_safe_min_isr(admin, new))
    echo(f"created {new_topic} with {count(partitions, 'partition')}, without retention or compaction")
    return await admin.wait_for_topic(new_topic)


async def _require_space(
    admin: Admin, plan: Plan, new_topic: str, created: TopicMetadata | int, first_partition: int = 0
) -> str:
    """Describe the space needed, or raise CommandFailed. `created` is the new topic, or else its replication factor."""
    cluster, log_dirs = await admin.describe_cluster(), {}
    for node_id, described in (await admin.describe_log_dirs()).items():
        if isinstance(described, KafkaError) or described[0].usable_bytes < 0:
            cause = format_error(described) if isinstance(described, KafkaError) else "its disk does not respond"
            raise CommandFailed(f"the free space of broker {node_id} is unknown: {cause}")
        log_dirs[node_id] = described[0]
    sources = {Path(copy.disk.root) for log in plan.logs for copy in log.copies_read}
    is_copied = all(_is_copy(each, cluster.cluster_id, log_dirs) for each in sources)
    sizes = {
        log.partition._replace(topic=new_topic): log.size_bytes for log in plan.logs[first_partition:] if log.sources
    }
    replicas = (
        created if isinstance(created, int) else {number: each.replicas for number, each in created.partitions.items()}
    )
    lines = []
    for space in space_needed(sizes, replicas, log_dirs, {each.node_id: each.machine for each in cluster.brokers}):
        brokers = f"{'brokers' if space.node_ids[1:] else 'broker'} {join_ids(space.node_ids)}"
        need = f"{new_topic} needs up to {format_size(space.needed_bytes)} on the disk of {brokers}"
        if space.needed_bytes <= space.spare_bytes:
            lines.append(f"{need}, which has {format_size(space.spare_bytes)} to spare")
        elif not is_copied or (space.set_aside_bytes and not plan.is_complete):
            folder = f"{log_dirs[space.node_ids[0]].path}/{DELETED_SEGMENTS}"
            raise CommandFailed(
                f"{need}, but set-aside segments are removed for good after {format_size(space.spare_bytes)} -> add "
                f"space, or copy each broker's folder to another disk (mkdir COPY; cp -r {folder} COPY; likewise "
                f"{erasures.FILE} if it exists), and name the copies: blumfeld salvage undo TOPIC COPY..."
                + ("" if plan.is_complete else " As the plan is incomplete, also empty the brokers' own folders first")
            )
        elif space.needed_bytes <= (room_bytes := space.free_bytes + space.set_aside_bytes):
            lines.append(f"warning: {need}, which will remove set-aside segments for that. Keep your copy")
        else:
            raise CommandFailed(
                f"{need}, which has {format_size(room_bytes)} -> add space, or create {new_topic} with fewer replicas"
            )
    return "\n".join(lines) or f"{new_topic} needs no more space"


def _is_copy(directory: Path, cluster_id: str | None, log_dirs: Mapping[int, LogDir]) -> bool:
    """Return whether `directory` is known to be no broker's own. A broker's volume may have another path here."""
    if (node_id := _broker_of(directory, cluster_id)) is None:
        return True
    if node_id not in log_dirs:
        return False
    own = Path(log_dirs[node_id].path)
    return _broker_of(own, cluster_id) == node_id and not own.samefile(directory)


async def _restore(admin: BackupAdmin, plan: Plan, log: DeletedLog, created: TopicMetadata) -> tuple[int, bool]:
    """Write one partition, and print the result. Return the number of its records, and whether it equals the plan."""
    key, records, warnings = log.partition._replace(topic=created.name), 0, list(plan.warnings(log))
    losses = [f"the offsets {format_offsets(each)}, which are corrupt or missing" for each in log.missing]
    if log.sources:
        try:
            had_records = (await admin.offsets_at([key], LATEST))[key].offset > 0
            outcome = await send_committed(admin, log, key, created.topic_id)
            # The leader has compared the batches that it was sent, but an earlier run may have written more.
            if had_records and await _count_records(admin, key, created.topic_id, log.start_offset) > outcome.records:
                raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE)
        except KafkaError as error:
            echo(f"{key}: {_describe_refusal(error)}")
            return 0, False
        records, losses, warnings = outcome.records, outcome.losses, warnings + outcome.warnings
    losses += filter(None, [plan.doubt(log)])
    offsets = f", offsets {format_offsets(*(each.offsets for each in log.sources))}" if log.sources else ""
    echo(f"{key}: {count(records, 'record')} restored{offsets}")
    for line in (*(f"left out: {each}" for each in losses), *(f"warning: {each}" for each in warnings)):
        echo(f"  {line}")
    return records, not losses


async def _count_records(admin: BackupAdmin, key: TopicPartition, topic_id: Uuid, start_offset: int) -> int:
    first_offset, end_offset = [(await admin.offsets_at([key], at))[key].offset for at in (EARLIEST, LATEST)]
    records, offset = 0, max(first_offset, start_offset)
    while offset < end_offset:
        batches = (await admin.fetch_batches(key, topic_id, offset, -1)).records
        if not isinstance(batches, bytes | bytearray | memoryview) or not batches:
            raise KafkaError(ErrorCode.OFFSET_NOT_AVAILABLE, f"offset {offset} cannot be read back")
        for _, header in iterate_batches(batches):
            records, offset = records + header.record_count, header.next_offset
    return records


def _describe_refusal(error: KafkaError) -> str:
    if error.code is ErrorCode.OFFSET_OUT_OF_RANGE:
        return "the partition already has other records -> give --to a new name"
    return format_error(error)
