"""Previews and applies a move of a group's offsets."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from client.admin.admin import Admin
from client.admin.share_groups import ShareProgress
from client.config import Setting
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import failure, timed_out
from client.offsets import OffsetAndMetadata
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.changes.errors import PreviewOutdated
from tools.changes.offset_moves import Move, Span
from tools.offset_search import offsets_at
from tools.positions import Position, Since

_LOOKUPS: Final[dict[str, Setting]] = {
    "allow.auto.create.topics": False,
    "auto.offset.reset": "none",
    "fetch.max.wait.ms": 10,
    "isolation.level": "read_uncommitted",
}
#: A preview counts the records of a move only up to this many offsets, and for this long.
_COUNTED_OFFSETS_MAX: Final = 100_000
_COUNTING_S: Final = 2.0
_SEARCH_S: Final = 30.0


@dataclass(frozen=True, slots=True, kw_only=True)
class MovePlan:
    group: str
    is_share: bool
    members: int
    #: False if the group has no offset in any topic, as when it does not exist.
    has_offsets: bool
    moves: tuple[Move, ...]


async def plan_moves(
    admin: Admin,
    config: Mapping[str, Setting],
    group: str,
    topics: Sequence[tuple[str, Sequence[int]]],
    to: Position | Mapping[TopicPartition, int],
    *,
    creates_share_group: bool = False,
) -> MovePlan:
    """Return what a move to a position, or to the offsets of an earlier plan, would do.

    `topics` has each topic with its partitions, or with none for all. Without `topics`, the partitions are those with
    an offset. `config` is for a consumer. Raises KafkaError and PreviewOutdated.
    """
    described = (await admin.describe_groups([group]))[group]
    if isinstance(described, KafkaError) and described.code is not ErrorCode.GROUP_ID_NOT_FOUND:
        raise described
    members = 0 if isinstance(described, KafkaError) else len(described.members)
    is_share = creates_share_group or (not isinstance(described, KafkaError) and described.type == "share")
    async with Consumer({**config, **_LOOKUPS}) as consumer:
        partitions = await _selected(consumer, topics) or sorted((await _positions(admin, group, is_share))[0])
        # A share group's lag counts up to an end that lies between these two.
        earlier_ends = await consumer.end_offsets(partitions) if is_share else {}
        old, progress = await _positions(admin, group, is_share)
        ends, starts = await consumer.end_offsets(partitions), await consumer.beginning_offsets(partitions)
        new = _within_logs(to, starts, ends) if isinstance(to, Mapping) else await offsets_at(consumer, to, ends)
        if isinstance(to, Since):
            new = await _past_markers(consumer, new, ends, to.timestamp_ms)
    moves = [
        Move(
            partition=key,
            old=old.get(key),
            new=offset,
            start=starts[key],
            end=ends[key],
            finished=_finished(progress[key], earlier_ends[key], ends[key]) if key in progress else Span(),
        )
        for key, offset in sorted(new.items())
    ]
    if not isinstance(to, Mapping):
        moves = await _with_counts(config, moves)
    return MovePlan(group=group, is_share=is_share, members=members, has_offsets=bool(old), moves=tuple(moves))


def check_unmoved(plan: MovePlan, old: Mapping[TopicPartition, int], finished: Mapping[TopicPartition, int]) -> None:
    """Raise PreviewOutdated unless the group still has the `old` offsets of a preview, and has finished no more."""
    for move in plan.moves:
        if move.old != old.get(move.partition) or move.finished.least > finished.get(move.partition, 0):
            raise PreviewOutdated(f"the offsets of {plan.group} have changed since the preview, so nothing was moved")


async def apply_moves(admin: Admin, plan: MovePlan) -> dict[TopicPartition, KafkaError]:
    """Return the partitions that have failed. The others are moved. Raises KafkaError."""
    if plan.members:
        problem = f"the group has {count(plan.members, 'member')}, which would keep the old position"
        raise failure(ErrorCode.NON_EMPTY_GROUP, plan.group, problem)
    offsets = {each.partition: each.new for each in plan.moves}
    if plan.is_share:
        results = await admin.alter_share_group_offsets(plan.group, offsets)
    else:
        results = await admin.alter_group_offsets(plan.group, {it: OffsetAndMetadata(at) for it, at in offsets.items()})
    return {key: error for key, error in results.items() if error is not None}


async def _past_markers(
    consumer: Consumer, found: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int], timestamp_ms: int
) -> dict[TopicPartition, int]:
    """Return the offset of each partition's first record from that time on.

    A broker's lookup, also that of Apache Kafka, can stop at a transaction's marker, which has the time of the commit.
    """
    firsts = dict(ends)
    try:
        async with asyncio.timeout(_SEARCH_S):
            async for key, record in _records(consumer, found, firsts):
                if record.timestamp >= timestamp_ms:
                    firsts[key] = record.offset
    except TimeoutError:
        raise timed_out(min(ends).topic, "the first record from that time on was not found") from None
    return firsts


async def _with_counts(config: Mapping[str, Setting], moves: list[Move]) -> list[Move]:
    """Count the records that the moves pass, unless that takes long or is denied."""
    passed = {each.partition: offsets for each in moves if (offsets := each.passed) is not None}
    if len(passed) < len(moves) or sum(map(len, passed.values())) > _COUNTED_OFFSETS_MAX:
        return moves
    starts, ends = {key: it.start for key, it in passed.items()}, {key: it.stop for key, it in passed.items()}

    async def count_records(isolation: str) -> Counter[TopicPartition]:
        async with Consumer({**config, **_LOOKUPS, "isolation.level": isolation}) as consumer:
            return Counter([key async for key, _ in _records(consumer, starts, ends)])

    with suppress(KafkaError, TimeoutError):
        async with asyncio.timeout(_COUNTING_S):
            least, most = await count_records("read_committed"), await count_records("read_uncommitted")
        return [replace(each, counted=Span(least[each.partition], most[each.partition])) for each in moves]
    return moves


async def _records(
    consumer: Consumer, starts: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]
) -> AsyncIterator[tuple[TopicPartition, ConsumerRecord]]:
    """Yield the records below `ends`, which the caller may lower meanwhile."""
    left = [key for key, start in starts.items() if start < ends[key]]
    consumer.assign(left)
    for key in left:
        consumer.seek(key, starts[key])
    while left:
        for record in await consumer.poll(100):
            if record.offset < ends[key := TopicPartition(record.topic, record.partition)]:
                yield key, record
        done = {key for key in left if await consumer.position(key) >= ends[key]}
        consumer.pause(*done)
        left = [key for key in left if key not in done]


async def _positions(
    admin: Admin, group: str, is_share: bool
) -> tuple[dict[TopicPartition, int], dict[TopicPartition, ShareProgress]]:
    if not is_share:
        return {key: each.offset for key, each in (await admin.list_group_offsets(group)).items()}, {}
    progress = {each.partition: each for each in await admin.list_share_group_offsets(group)}
    return {key: each.start_offset for key, each in progress.items() if each.start_offset is not None}, progress


def _finished(progress: ShareProgress, earlier_end: int, end: int) -> Span:
    if (start := progress.start_offset) is None:
        return Span()
    if progress.lag is None:
        return Span(0, max(0, end - start))
    return Span(*(max(0, each - start - progress.lag) for each in (earlier_end, end)))


def _within_logs(
    previewed: Mapping[TopicPartition, int], starts: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int]:
    """An offset that has been deleted since the preview becomes the first one that exists."""
    if any(offset > ends.get(key, -1) for key, offset in previewed.items()):
        raise PreviewOutdated("the topic has changed since the preview, so nothing was moved")
    return {key: max(offset, starts[key]) for key, offset in previewed.items()}


async def _selected(consumer: Consumer, topics: Sequence[tuple[str, Sequence[int]]]) -> list[TopicPartition]:
    """Raises KafkaError for an unknown topic or partition."""
    selected = []
    for topic, numbers in topics:
        existing = (await consumer.partitions_for(topic)).partitions
        for number in numbers:
            if number not in existing:
                reason = f"the topic has {count(len(existing), 'partition')}, numbered from 0"
                raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{topic}/{number}", reason)
        selected += [TopicPartition(topic, number) for number in numbers or existing]
    return selected
