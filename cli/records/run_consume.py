"""Implements `consume`: prints records until the end, the count limit or Ctrl-C. Imported only when it runs."""

import asyncio
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Final

from cli.failures import CommandFailed, format_error
from cli.options import Target
from cli.output import count
from cli.records.deleted_topics import DeletionCheck
from cli.records.record_format import FilteredRender
from cli.records.stalled_reads import StallCheck
from cli.terminal import echo
from client.config import CONSUMER_KEYS, consumer_config
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import failure
from client.network.client import Cluster
from client.network.current_leaders import confirm_leaders, describe_unconfirmed
from cluster.errors import ErrorCode, KafkaError
from cluster.former_names import add_former_names
from cluster.ids import TopicPartition
from tools.offset_search import offsets_at
from tools.positions import AtOffset, Beginning, Position

_POLL_MS: Final = 500
_RECORDS_MAX: Final = 5000


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsumeOptions:
    """The options of `consume`. Empty `partitions` means all partitions, and a `limit` of None means no limit.

    With a `group`, `position` (beginning or end) applies only to partitions without a committed offset.
    """

    topics: tuple[str, ...]
    position: Position
    partitions: tuple[int, ...]
    limit: int | None
    exit_at_end: bool
    committed: bool
    group: str | None = None
    #: A position at which to stop instead of the current end of the log.
    until: Position | None = None
    within_ms: int | None = None

    @property
    def topic_list(self) -> str:
        return ", ".join(self.topics)


async def consume(target: Target, wanted: ConsumeOptions, render: FilteredRender, *, quiet: bool) -> None:
    settings: dict[str, str | int | bool] = {"auto_offset_reset": "none"}
    if wanted.group is not None:
        reset = "earliest" if isinstance(wanted.position, Beginning) else "latest"
        settings = {"auto_offset_reset": reset, "group_id": wanted.group}
    config = target.config(
        CONSUMER_KEYS,
        isolation_level="read_committed" if wanted.committed else "read_uncommitted",
        allow_auto_create_topics=False,
        max_poll_records=_RECORDS_MAX,
        **settings,
    )
    printed, is_late = 0, False
    cluster = await _connect(target, config)
    async with Consumer(config, cluster=cluster) as consumer:
        partitions = await _partitions(consumer, wanted)
        unconfirmed = await confirm_leaders(cluster, wanted.topics)
        if unconfirmed := {key: unconfirmed[key] for key in partitions if key in unconfirmed}:
            echo(f"warning: {describe_unconfirmed(unconfirmed)}", err=True)
        ends = log_ends = await _end_offsets(consumer, partitions, wanted)
        if isinstance(wanted.until, AtOffset):
            ends = {partition: min(end, wanted.until.offset) for partition, end in ends.items()}
        elif wanted.until is not None:
            ends = await offsets_at(consumer, wanted.until, ends)
        if wanted.group is not None:
            consumer.subscribe(wanted.topics)
        else:
            # Seek explicitly, so that an invalid offset is an error instead of a silent reset.
            starts = await offsets_at(consumer, wanted.position, log_ends)
            consumer.assign(partitions)
            for partition, offset in starts.items():
                consumer.seek(partition, offset)
        if not wanted.exit_at_end and sys.stdout.isatty() and not quiet:
            echo(f"reading {wanted.topic_list}; end with Ctrl-C", err=True)
        deletion_check = DeletionCheck(cluster, wanted.topics)
        stall_check = StallCheck(cluster, consumer, ends)
        started_ms = cluster.clock.now_ms()
        try:
            while not await _is_done(consumer, printed, wanted, ends):
                if wanted.within_ms is not None and cluster.clock.now_ms() - started_ms >= wanted.within_ms:
                    is_late = True
                    break
                remaining = None if wanted.limit is None else wanted.limit - printed
                records = await _poll(consumer, remaining, wanted, ends)
                printed += _print(records, render, remaining)
                deletion_check.check()
                await stall_check.check(has_records=bool(records))
        except asyncio.CancelledError:
            if not quiet:
                echo(f"interrupted: {count(printed, 'record')} of {wanted.topic_list}", err=True)
            raise
    # Raised outside the block, so that a group commits what was printed.
    if is_late and (wanted.limit is not None or wanted.exit_at_end):
        raise CommandFailed(f"only {count(printed, 'record')} of {wanted.topic_list} arrived in the time of --within")


async def _connect(target: Target, config: dict[str, str | int | bool]) -> Cluster:
    """Connect to the cluster, failing immediately if it is unreachable. Raises KafkaError."""
    cluster = Cluster(consumer_config(config))
    try:
        await cluster.open(target.timeout_ms)
    except BaseException:
        await cluster.close()
        raise
    return cluster


async def _partitions(consumer: Consumer, options: ConsumeOptions) -> list[TopicPartition]:
    """Return the partitions to read. Raises KafkaError for an unknown topic or partition."""
    partitions: list[TopicPartition] = []
    for topic in options.topics:
        existing = (await consumer.partitions_for(topic)).partitions
        for number in options.partitions:
            if number not in existing:
                raise failure(
                    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                    f"{topic}/{number}",
                    f"the topic has {count(len(existing), 'partition')}, numbered from 0",
                )
        partitions += [TopicPartition(topic, number) for number in options.partitions or existing]
    return partitions


async def _end_offsets(
    consumer: Consumer, partitions: list[TopicPartition], options: ConsumeOptions
) -> dict[TopicPartition, int]:
    """Return the end offsets, or zeros if a leader withholds one and the options need none. Raises KafkaError."""
    try:
        return await consumer.end_offsets(partitions)
    except KafkaError as error:
        if error.code is not ErrorCode.OFFSET_NOT_AVAILABLE:
            raise
        if options.exit_at_end or options.group is not None or not isinstance(options.position, Beginning):
            advice = "to read the available records, start at the beginning, without a group, -e or --until"
            raise CommandFailed(f"{format_error(error)}; {advice}") from None
        echo(f"warning: the output may be incomplete: {format_error(error)}", err=True)
        return dict.fromkeys(partitions, 0)


async def _is_done(
    consumer: Consumer, printed: int, options: ConsumeOptions, ends: Mapping[TopicPartition, int]
) -> bool:
    """Return whether the count limit is reached or, with -e, all assigned partitions have been read to their end."""
    if options.limit is not None and printed >= options.limit:
        return True
    if not options.exit_at_end or not consumer.assignment:
        return False
    for partition in sorted(consumer.assignment):
        if await consumer.position(partition) < ends.get(partition, 0):
            return False
    return True


async def _poll(
    consumer: Consumer, remaining: int | None, options: ConsumeOptions, ends: Mapping[TopicPartition, int]
) -> list[ConsumerRecord]:
    """Poll once. A group commits what it polls, so it gets at most `remaining` records.

    With -e, records past `ends` are left out, and the consumer seeks back so they are not committed.
    """
    records_max = None if remaining is None or options.group is None else min(remaining, _RECORDS_MAX)
    records = await consumer.poll(_POLL_MS, max_records=records_max)
    if options.exit_at_end:
        past_end = [record for record in records if record.offset >= ends.get(TopicPartition(*record[:2]), 0)]
        for record in reversed(past_end):
            consumer.seek(TopicPartition(record.topic, record.partition), record.offset)
        consumer.pause(*{TopicPartition(*record[:2]) for record in past_end})
        records = [record for record in records if record.offset < ends.get(TopicPartition(*record[:2]), 0)]
    return records


def _print(records: list[ConsumerRecord], render: FilteredRender, remaining: int | None) -> int:
    """Print up to `remaining` records, and return their number."""
    lines = list(islice((line for line in map(render, records) if line is not None), remaining))
    if lines:
        sys.stdout.buffer.write(b"".join(lines))
        sys.stdout.buffer.flush()
    return len(lines)


add_former_names(__name__)
