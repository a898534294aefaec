"""Implements the `group` commands. Imported only when one of them runs."""

from collections.abc import Collection, Sequence

from client.admin.admin import Admin
from client.admin.groups import GroupDescription, PartitionLag
from client.cli.failures import CommandFailed, exit_code_of, fail_on_errors
from client.cli.group import view as group_view
from client.cli.offset_search import offsets_at
from client.cli.options import Target
from client.cli.output import as_json, count
from client.cli.position import Position
from client.cli.terminal import echo
from client.consumer.consumer import Consumer
from client.errors import failure
from client.offsets import OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.host.clock import SystemClock
from cluster.ids import TopicPartition
from cluster.printable import one_line

#: Timeout for fetching the oldest unread records to determine their age.
_AGE_LOOKUP_TIMEOUT_MS: int = 2000


async def list_groups(target: Target, states: Collection[str], style: str) -> None:
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        groups = await admin.list_groups(states=states)
    if style == "json":
        echo(group_view.list_json(groups))
    elif style == "kafka":
        for each in groups:
            echo(one_line(each.group_id))
    elif groups:
        echo(group_view.format_list(groups))
    else:
        echo("no groups yet -> create one: blumfeld consume orders --group billing", err=True)


async def describe(target: Target, names: Sequence[str], style: str) -> None:
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        descriptions, errors = await _describe_all(admin, names)
        lags = {each.group_id: await admin.group_lag(each.group_id) for each in descriptions}
    if style == "json":
        echo(as_json([group_view.group_json(each, lags[each.group_id]) for each in descriptions]))
    elif style == "kafka":
        echo(
            "\n\n".join(group_view.format_kafka_description(each, lags[each.group_id]) for each in descriptions),
            nl=bool(descriptions),
        )
    else:
        wall_ms = SystemClock().wall_ms()
        texts = [group_view.format_description(each, lags[each.group_id], wall_ms) for each in descriptions]
        echo("\n\n".join(texts), nl=bool(descriptions))
    fail_on_errors(errors)


async def lag(target: Target, names: Sequence[str], style: str) -> None:
    views = []
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        descriptions, errors = await _describe_all(admin, names)
        for each in descriptions:
            lags = await admin.group_lag(each.group_id)
            ages = await _oldest_unread_ages(target, lags)
            views.append(group_view.LagView(each, tuple(lags), ages))
    if style == "json":
        echo(as_json([group_view.lag_json(view) for view in views]))
    else:
        echo("\n\n".join(group_view.format_lag(view, wide=style == "wide") for view in views), nl=bool(views))
    fail_on_errors(errors)


async def seek(
    target: Target,
    name: str,
    position: Position,
    topics: Sequence[tuple[str, tuple[int, ...]]],
    *,
    dry_run: bool,
) -> None:
    async with Admin(target.config()) as admin, Consumer(target.config(allow_auto_create_topics=False)) as consumer:
        await admin.open(target.timeout_ms)
        committed = await admin.list_group_offsets(name)
        partitions = await _selected_partitions(consumer, topics) if topics else sorted(committed)
        if not partitions:
            raise CommandFailed(
                f"{name} has no committed offsets -> specify the topics: blumfeld group seek {name} --to ... -t orders",
                exit_code_of(failure(ErrorCode.GROUP_ID_NOT_FOUND)),
            )
        ends = await consumer.end_offsets(partitions)
        new_offsets = await offsets_at(consumer, position, ends)
        errors: dict[TopicPartition, KafkaError | None] = {}
        if not dry_run:
            described = (await admin.describe_groups([name]))[name]
            if isinstance(described, GroupDescription) and described.members:
                raise failure(
                    ErrorCode.NON_EMPTY_GROUP,
                    name,
                    f"the group has {count(len(described.members), 'member')}, which would keep the old position",
                )
            offsets = {partition: OffsetAndMetadata(offset) for partition, offset in new_offsets.items()}
            errors = await admin.alter_group_offsets(name, offsets)
    echo(
        group_view.format_offset_changes(
            committed, new_offsets, {each for each, error in errors.items() if error is not None}
        )
    )
    if dry_run:
        echo("nothing was changed (--dry-run)", err=True)
    fail_on_errors([error for error in errors.values() if error is not None])


async def delete(target: Target, names: Sequence[str]) -> None:
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        results = await admin.delete_groups(names)
    for name, error in results.items():
        if error is None:
            echo(f"deleted {name}")
    fail_on_errors([error for error in results.values() if error is not None])


async def _describe_all(admin: Admin, names: Sequence[str]) -> tuple[list[GroupDescription], list[KafkaError]]:
    descriptions, errors = [], []
    for result in (await admin.describe_groups(names)).values():
        if isinstance(result, KafkaError):
            errors.append(result)
        else:
            descriptions.append(result)
    return descriptions, errors


async def _selected_partitions(
    consumer: Consumer, topics: Sequence[tuple[str, tuple[int, ...]]]
) -> list[TopicPartition]:
    """Expand the selection into partitions. Raises KafkaError for an unknown topic or partition."""
    selected = []
    for topic, numbers in topics:
        existing = (await consumer.partitions_for(topic)).partitions
        for number in numbers:
            if number not in existing:
                raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{topic}/{number}")
        selected += [TopicPartition(topic, number) for number in numbers or existing]
    return selected


async def _oldest_unread_ages(target: Target, lags: Sequence[PartitionLag]) -> dict[TopicPartition, int]:
    """Return the age in ms of each partition's oldest unread record. Partitions that time out are omitted."""
    starts = {each.partition: each.committed.offset for each in lags if each.lag and each.committed is not None}
    ages: dict[TopicPartition, int] = {}
    if not starts:
        return ages
    clock = SystemClock()
    deadline_ms = clock.now_ms() + _AGE_LOOKUP_TIMEOUT_MS
    config = target.config(auto_offset_reset="earliest", max_partition_fetch_bytes=1, fetch_max_wait_ms=100)
    async with Consumer(config) as consumer:
        consumer.assign(starts)
        for partition, offset in starts.items():
            consumer.seek(partition, offset)
        while len(ages) < len(starts) and clock.now_ms() < deadline_ms:
            for record in await consumer.poll(max(1, deadline_ms - clock.now_ms())):
                partition = TopicPartition(record.topic, record.partition)
                if partition not in ages and record.timestamp >= 0:
                    ages[partition] = max(0, clock.wall_ms() - record.timestamp)
                    consumer.pause(partition)
    return ages
