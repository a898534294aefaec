"""What `consume` does: records out, until the end, the count or Ctrl-C. Imported when it runs."""

import asyncio
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from client.cli.offset_search import offsets_at
from client.cli.options import Target
from client.cli.output import count
from client.cli.position import Beginning, Position
from client.cli.records.deleted_topics import Absence
from client.cli.records.record_format import Render
from client.cli.terminal import say
from client.config import CONSUMER_KEYS, consumer_config
from client.consumer.consumer import Consumer
from client.errors import failure
from client.network.client import Cluster
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition

_POLL_MS: Final = 500
_RECORDS_MAX: Final = 5000


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """What to read. `partitions` empty is all, `limit` None is no limit.

    With a `group` the position counts, as beginning or end, where the group has committed nothing.
    """

    topics: tuple[str, ...]
    position: Position
    partitions: tuple[int, ...]
    limit: int | None
    exit_at_end: bool
    committed: bool
    group: str | None = None
    #: Where to stop before the end of what is there.
    until: Position | None = None

    @property
    def names(self) -> str:
        return ", ".join(self.topics)


async def consume(target: Target, wanted: Wanted, render: Render, *, quiet: bool) -> None:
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
    printed = 0
    cluster = await _opened(target, config)
    async with Consumer(config, cluster=cluster) as consumer:
        partitions = await _partitions(consumer, wanted)
        ends = await consumer.end_offsets(partitions)
        if wanted.until is not None:
            ends = await offsets_at(consumer, wanted.until, ends)
        if wanted.group is not None:
            consumer.subscribe(wanted.topics)
        else:
            # What was asked for is read or refused; it is never replaced by something else.
            starts = await offsets_at(consumer, wanted.position, ends)
            consumer.assign(partitions)
            for partition, offset in starts.items():
                consumer.seek(partition, offset)
        if not wanted.exit_at_end and sys.stdout.isatty() and not quiet:
            say(f"reading {wanted.names}; end with Ctrl-C", err=True)
        absence = Absence(cluster, wanted.topics)
        try:
            while not await _is_done(consumer, printed, wanted, ends):
                room = None if wanted.limit is None else wanted.limit - printed
                printed += await _print_some(consumer, room, wanted, ends, render)
                absence.check()
        except asyncio.CancelledError:
            if not quiet:
                say(f"interrupted: {count(printed, 'record')} of {wanted.names}", err=True)
            raise


async def _opened(target: Target, config: dict[str, str | int | bool]) -> Cluster:
    """A cluster that answers, told at once if there is none. Raises KafkaError."""
    cluster = Cluster(consumer_config(config))
    try:
        await cluster.open(target.timeout_ms)
    except BaseException:
        await cluster.close()
        raise
    return cluster


async def _partitions(consumer: Consumer, wanted: Wanted) -> list[TopicPartition]:
    """Those to be read. Raises KafkaError where there is no such topic or partition."""
    found: list[TopicPartition] = []
    for topic in wanted.topics:
        there = (await consumer.partitions_for(topic)).partitions
        for number in wanted.partitions:
            if number not in there:
                raise failure(
                    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                    f"{topic}/{number}",
                    f"the topic has {count(len(there), 'partition')}, numbered from 0",
                )
        found += [TopicPartition(topic, number) for number in wanted.partitions or there]
    return found


async def _is_done(consumer: Consumer, printed: int, wanted: Wanted, ends: Mapping[TopicPartition, int]) -> bool:
    """Whether the limit is reached, or with -e the end of everything that this consumer reads."""
    if wanted.limit is not None and printed >= wanted.limit:
        return True
    if not wanted.exit_at_end or not consumer.assignment:
        return False
    for partition in sorted(consumer.assignment):
        if await consumer.position(partition) < ends.get(partition, 0):
            return False
    return True


async def _print_some(
    consumer: Consumer, room: int | None, wanted: Wanted, ends: Mapping[TopicPartition, int], render: Render
) -> int:
    """How many were printed: those up to the limit and, with -e, those that were there at the beginning.

    What was read beyond that is not consumed: a group goes on there.
    """
    records = await consumer.poll(_POLL_MS, max_records=None if room is None else min(room, _RECORDS_MAX))
    if wanted.exit_at_end:
        beyond = [record for record in records if record.offset >= ends[TopicPartition(*record[:2])]]
        for record in reversed(beyond):
            consumer.seek(TopicPartition(record.topic, record.partition), record.offset)
        records = [record for record in records if record.offset < ends[TopicPartition(*record[:2])]]
    if records:
        out = sys.stdout.buffer
        out.write(b"".join(map(render, records)))
        out.flush()
    return len(records)
