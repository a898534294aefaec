"""Reads partitions up to offsets that are fixed beforehand, and accounts for every offset on the way."""

import time
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Final

from client.admin.admin import Admin
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import timed_out
from client.offsets import LATEST
from client.wording import count
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tools.offset_search import offsets_at
from tools.positions import AtOffset, Position

Offsets = Mapping[TopicPartition, int]

_POLL_MS: Final = 100
_RECORDS_MAX: Final = 2000


class Scan:
    """Takes over the consumer's assignment. Memory is bounded by the consumer's polls. Methods raise KafkaError."""

    def __init__(self, consumer: Consumer, starts: Offsets, ends: Offsets) -> None:
        self._consumer = consumer
        self._starts, self._ends = dict(starts), dict(ends)
        #: The first offset of each partition that is not read yet.
        self.cursor = dict(starts)
        self.read: Counter[TopicPartition] = Counter()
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
        return sum(offset - self._starts[partition] for partition, offset in self.cursor.items()) - self.read.total()

    def describe(self) -> str:
        parts = [f"read {count(self.read.total(), 'record')}"]
        if skipped := self.skipped:
            parts.append(f"skipped {count(skipped, 'offset')} without a record")
        if remaining := self.remaining:
            parts.append(f"{count(remaining, 'offset')} not read")
        return ", ".join(parts)

    async def poll(self, timeout_ms: int = _POLL_MS, records_max: int = _RECORDS_MAX) -> list[ConsumerRecord]:
        """Return the next records, which may be none although the scan is not done."""
        records: list[ConsumerRecord] = []
        for place, run in groupby(await self._consumer.poll(timeout_ms, max_records=records_max), itemgetter(0, 1)):
            partition = TopicPartition(*place)
            end = self._ends[partition]
            within = [record for record in run if record.offset < end]
            self.read[partition] += len(within)
            records += within
        # The position also moves past transaction markers and aborted records.
        for partition in list(self._unfinished):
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


async def offsets_within(consumer: Consumer, position: Position | None, ends: Offsets) -> dict[TopicPartition, int]:
    """Return the offsets of `position`, but at most `ends`, for which None stands. Raises KafkaError.

    An offset need not exist in every partition.
    """
    if position is None:
        return dict(ends)
    if isinstance(position, AtOffset):
        return {partition: min(end, position.offset) for partition, end in ends.items()}
    found = await offsets_at(consumer, position, ends)
    return {partition: min(end, found[partition]) for partition, end in ends.items()}


async def bounds(
    consumer: Consumer, partitions: list[TopicPartition], start: Position, until: Position | None
) -> tuple[dict[TopicPartition, int], dict[TopicPartition, int]]:
    """Return the starts and the ends for a scan. Raises KafkaError."""
    beginnings, log_ends = await consumer.beginning_offsets(partitions), await consumer.end_offsets(partitions)
    starts = await offsets_within(consumer, start, log_ends)
    ends = await offsets_within(consumer, until, log_ends)
    return {partition: max(offset, beginnings[partition]) for partition, offset in starts.items()}, ends


async def open_transaction_notes(admin: Admin, consumer: Consumer, ends: Offsets) -> list[str]:
    """Say if an open transaction keeps a consumer of committed records from reading beyond `ends`."""
    try:
        found = await admin.list_offsets(dict.fromkeys(ends, LATEST))
        # An end that has moved meanwhile would look like an open transaction, so the stable ends are read last.
        stable = await consumer.end_offsets(list(ends))
    except KafkaError:
        return []
    held_back = sum(
        max(0, each.offset - ends[partition])
        for partition, each in found.items()
        if not isinstance(each, KafkaError) and stable[partition] == ends[partition]
    )
    return [f"an open transaction holds back {count(held_back, 'offset')}"] if held_back else []
