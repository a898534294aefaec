"""Reads partitions up to offsets that are fixed beforehand, and accounts for every offset on the way."""

import time
from bisect import bisect_left
from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from typing import Final

from client.admin.offsets import OffsetAdmin
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError, timed_out
from client.network.client import Cluster
from client.network.current_leaders import Unconfirmed, confirm_leaders
from client.offsets import LATEST
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.offset_search import offsets_at
from tools.positions import AtOffset, Position, Since
from tools.search.time_range import Offsets as Offsets
from tools.search.time_range import TimeRange, with_time_range

_POLL_MS: Final = 100
_RECORDS_MAX: Final = 2000
_CONFIRMATION_PAUSE_MS: Final = 200
#: The years 2004 to 2096.
_LIKE_TIMES_MS: Final = range(11 * 10**11, 4 * 10**12)


class Scan:
    """Takes over the consumer's assignment. Memory is bounded by the consumer's polls. Methods raise KafkaError."""

    def __init__(self, consumer: Consumer, starts: Offsets, ends: Offsets, times: TimeRange | None = None) -> None:
        self._consumer, self.times = consumer, times
        self._starts, self._ends = dict(starts), dict(ends)
        #: The first offset of each partition that is not read yet.
        self.cursor = dict(starts)
        self.read: Counter[TopicPartition] = Counter()
        #: How many records were left out for their timestamps, and those of the latest poll. They are not in `read`.
        self._outside = 0
        self._polled_outside: list[ConsumerRecord] = []
        self._unfinished = {partition for partition, offset in starts.items() if offset < ends[partition]}
        consumer.assign(self._unfinished)
        for partition in self._unfinished:
            consumer.resume(partition)
            consumer.seek(partition, starts[partition])

    @property
    def is_done(self) -> bool:
        return not self._unfinished

    @property
    def remaining(self) -> int:
        return sum(max(0, self._ends[partition] - offset) for partition, offset in self.cursor.items())

    @property
    def skipped(self) -> int:
        """The offsets without a record for this reader: compacted, deleted or aborted ones, and transaction markers."""
        passed = sum(offset - self._starts[partition] for partition, offset in self.cursor.items())
        return passed - self.read.total() - self._outside

    def describe(self) -> str:
        parts = [f"read {count(self.read.total(), 'record')}"]
        if self._outside:
            parts.append(f"skipped {count(self._outside, 'record')} of other times")
        if skipped := self.skipped:
            parts.append(f"skipped {count(skipped, 'offset')} without a record")
        if remaining := self.remaining:
            parts.append(f"{count(remaining, 'offset')} not read")
        if self.times is not None and self.times.unread:
            parts.append(f"{count(self.times.unread, 'later offset')} not read")
        return ", ".join(parts)

    async def poll(self, timeout_ms: int = _POLL_MS, records_max: int = _RECORDS_MAX) -> list[ConsumerRecord]:
        """Return the next records, which may be none although the scan is not done."""
        records: list[ConsumerRecord] = []
        self._polled_outside = []
        polled, moved = await self._consumer.poll(timeout_ms, max_records=records_max), set()
        for partition, within in _by_partition(polled):
            moved.add(partition)
            end = self._ends[partition]
            if within[-1].offset >= end:
                within = [record for record in within if record.offset < end]
            if (times := self.times) is not None:
                timestamps = [record.timestamp for record in within]
                if timestamps and not (times.has(min(timestamps)) and times.has(max(timestamps))):
                    self._polled_outside += [record for record in within if not times.has(record.timestamp)]
                    within = [record for record in within if times.has(record.timestamp)]
            self.read[partition] += len(within)
            records += within
        self._outside += len(self._polled_outside)
        # The position also moves past transaction markers and aborted records. While the polls are full, the partitions
        # that have only those can wait.
        for partition in self._unfinished & moved if len(polled) == records_max else list(self._unfinished):
            self.cursor[partition] = min(await self._consumer.position(partition), self._ends[partition])
            if self.cursor[partition] == self._ends[partition]:
                self._unfinished.remove(partition)
                self._consumer.pause(partition)
                # The seek frees the rest of a decompressed batch.
                self._consumer.seek(partition, self._ends[partition])
        return records

    async def batches(self, stall_timeout_ms: int) -> AsyncIterator[list[ConsumerRecord]]:
        """Yield each poll's records until the scan is done. Fails if the scan waits in vain for `stall_timeout_ms`."""
        waited_s = 0.0
        while not self.is_done:
            remaining, began_s = self.remaining, time.monotonic()
            records = await self.poll()
            waited_s = waited_s + time.monotonic() - began_s if self.remaining == remaining else 0.0
            if waited_s * 1000 > stall_timeout_ms:
                topic, number = partition = min(self._unfinished)
                raise timed_out(f"{topic}/{number}", f"offset {self.cursor[partition]} could not be read")
            yield records

    def stop_before(self, unexamined: Sequence[ConsumerRecord]) -> None:
        """End the scan, and count the last records of the latest poll as not read."""
        self._unfinished.clear()
        for record in reversed(unexamined):
            partition = TopicPartition(record.topic, record.partition)
            self.cursor[partition] = record.offset
            self.read[partition] -= 1
        self._outside -= sum(each.offset >= self.cursor[TopicPartition(*each[:2])] for each in self._polled_outside)


def _by_partition(polled: list[ConsumerRecord]) -> Iterator[tuple[TopicPartition, list[ConsumerRecord]]]:
    """A poll returns the records of each partition together, so a binary search finds their end."""

    def is_other(record: ConsumerRecord) -> bool:
        return record[:2] != partition

    start = 0
    while start < len(polled):
        partition = TopicPartition(*polled[start][:2])
        end = bisect_left(polled, True, start + 1, key=is_other)
        yield partition, polled[start:end]
        start = end


async def offsets_within(consumer: Consumer, position: Position | None, ends: Offsets) -> dict[TopicPartition, int]:
    """Return the offsets of `position`, but at most `ends`, for which None stands. Raises KafkaError.

    An offset need not exist in every partition.
    """
    if position is None:
        return dict(ends)
    if isinstance(position, AtOffset):
        if position.offset in _LIKE_TIMES_MS and all(2 * end < position.offset for end in ends.values()):
            problem = f"{position.offset} is an offset far beyond the end"
            raise ClientError(ErrorCode.OFFSET_OUT_OF_RANGE, problem, advice=f"for a time, write @{position.offset}")
        return {partition: min(end, position.offset) for partition, end in ends.items()}
    found = await offsets_at(consumer, position, ends)
    return {partition: min(end, found[partition]) for partition, end in ends.items()}


def check_time_order(start: Position | None, until: Position | None) -> None:
    """Raises ClientError."""
    if isinstance(start, Since) and isinstance(until, Since) and start.timestamp_ms > until.timestamp_ms:
        raise ClientError(ErrorCode.INVALID_REQUEST, "the range begins after its end", advice="swap the two times")


async def bounds(
    consumer: Consumer, partitions: list[TopicPartition], start: Position, until: Position | None, *, is_whole: bool
) -> tuple[Offsets, Offsets, TimeRange | None]:
    """Return the starts, the ends and the times for a scan. Raises KafkaError."""
    check_time_order(start, until)
    beginnings, log_ends = await consumer.beginning_offsets(partitions), await consumer.end_offsets(partitions)
    starts = await offsets_within(consumer, start, log_ends)
    until_offsets = await offsets_within(consumer, until, log_ends)
    ends, times = with_time_range(start, until, until_offsets, log_ends, is_whole=is_whole)
    return {partition: max(offset, beginnings[partition]) for partition, offset in starts.items()}, ends, times


async def wait_for_confirmed_leaders(
    cluster: Cluster, partitions: Collection[TopicPartition], wait_ms: int
) -> Unconfirmed:
    """Return the partitions whose leaders stay unconfirmed. A dead broker soon leaves the ISR. Raises KafkaError."""
    topics, until_ms = {each.topic for each in partitions}, cluster.clock.now_ms() + wait_ms
    while True:
        found = await confirm_leaders(cluster, topics)
        unconfirmed = {key: found[key] for key in partitions if key in found}
        if not unconfirmed or cluster.clock.now_ms() >= until_ms:
            return unconfirmed
        await cluster.clock.sleep_ms(_CONFIRMATION_PAUSE_MS)


async def held_back(admin: OffsetAdmin, consumer: Consumer, ends: Offsets) -> dict[TopicPartition, int]:
    """Return the high watermark of each partition in which an open transaction stops the consumer at `ends`."""
    found = await admin.list_offsets(dict.fromkeys(ends, LATEST))
    # An end that has moved meanwhile would look like an open transaction, so the stable ends are read last.
    stable = await consumer.end_offsets(list(ends))
    return {
        partition: each.offset
        for partition, each in found.items()
        if not isinstance(each, KafkaError) and stable[partition] == ends[partition] < each.offset
    }


def describe_held_back(high_watermarks: Offsets, ends: Offsets) -> list[str]:
    offsets = sum(max(0, high_watermark - ends[partition]) for partition, high_watermark in high_watermarks.items())
    return [f"an open transaction holds back {count(offsets, 'offset')}"] if offsets else []


async def open_transaction_notes(admin: OffsetAdmin, consumer: Consumer, ends: Offsets) -> list[str]:
    """Say if an open transaction keeps a consumer of committed records from reading beyond `ends`."""
    try:
        return describe_held_back(await held_back(admin, consumer, ends), ends)
    except KafkaError:
        return []
