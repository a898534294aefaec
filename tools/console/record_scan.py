"""Reads one page of matching records between two offsets of each partition, in a bounded time.

A record is shortened as soon as it has matched, so memory is bounded by one fetch response.
"""

import heapq
import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition
from tools.console.decoding import AUTOMATIC, DecodedRecord, Decodings, RecordDecoding
from tools.console.record_views import record_view
from tools.reports.record_filter import RecordFilter

RESULTS_MAX: Final = 50
#: A scan returns after this time, with what it has found so far. One that looks for the newest records gets longer,
#: because it finds them last.
_FORWARD_S: Final = 2.0
_BACKWARD_S: Final = 10.0
#: A filtered search of the newest records covers about this many.
_NEWEST_SEARCHED: Final = 20_000

Offsets = Mapping[TopicPartition, int]


class Match(NamedTuple):
    #: The partition's highest timestamp so far. Sorting by it keeps each partition in the order of its offsets.
    time_ms: int
    partition: int
    offset: int
    view: dict[str, Any]


@dataclass(slots=True, kw_only=True)
class Page:
    """Holds every match from `starts` up to `cursor`, which is exclusive. The scan was to reach `ends`."""

    starts: dict[TopicPartition, int]
    cursor: dict[TopicPartition, int]
    ends: Offsets
    #: A heap, so that the oldest match is dropped first.
    matches: list[Match] = field(default_factory=list)
    scanned: Counter[TopicPartition] = field(default_factory=Counter)
    #: The matches that were dropped for newer ones. They are below `starts`.
    omitted: int = 0
    #: The records that the filter rejected although it could not read them, and the reason for the last one.
    undecoded: int = 0
    decoding_problem: str = ""

    @property
    def remaining(self) -> int:
        return sum(max(0, self.ends[partition] - offset) for partition, offset in self.cursor.items())

    def add(self, time_ms: int, record: ConsumerRecord, decoded: DecodedRecord) -> None:
        order = (time_ms, record.partition, record.offset)
        if len(self.matches) < RESULTS_MAX:
            heapq.heappush(self.matches, Match(*order, record_view(record, decoded)))
            return
        if order > self.matches[0][:3]:
            order = heapq.heapreplace(self.matches, Match(*order, record_view(record, decoded)))[:3]
        self.omitted += 1
        self.starts[TopicPartition(record.topic, order[1])] = order[2] + 1


@dataclass(frozen=True, slots=True)
class Scanner:
    """Its methods raise KafkaError."""

    consumer: Consumer
    decoding: RecordDecoding
    wanted: RecordFilter
    decodings: Decodings = AUTOMATIC

    async def forward(self, starts: Offsets, ends: Offsets, *, keep_newest: bool) -> Page:
        """Return the first matches from `starts` on, or with `keep_newest` the last ones."""
        return await self._scan(starts, ends, time.monotonic() + _FORWARD_S, keep_newest=keep_newest)

    async def backward(self, beginnings: Offsets, ends: Offsets) -> Page:
        """Return the last matches below `ends`.

        Without a filter, step back until each partition has yielded a page of records, or its log begins: compaction,
        aborted transactions and transaction markers leave offsets without records.
        """
        deadline_s = time.monotonic() + _BACKWARD_S
        offsets = RESULTS_MAX if self.wanted.is_empty else max(RESULTS_MAX, _NEWEST_SEARCHED // len(ends))
        starts = {key: max(beginnings[key], end - offsets) for key, end in ends.items()}
        page = await self._scan(starts, ends, deadline_s, keep_newest=True)
        while self.wanted.is_empty and not page.remaining:
            short = [key for key in ends if page.scanned[key] < RESULTS_MAX and starts[key] > beginnings[key]]
            if not short:
                break
            offsets *= 4
            starts |= {key: max(beginnings[key], ends[key] - offsets) for key in short}
            wider = await self._scan(starts, ends, deadline_s, keep_newest=True)
            if wider.remaining:
                break
            page = wider
        return page

    async def _scan(self, starts: Offsets, ends: Offsets, deadline_s: float, *, keep_newest: bool) -> Page:
        consumer, page = self.consumer, Page(starts=dict(starts), cursor=dict(starts), ends=ends)
        unfinished = {partition for partition, offset in starts.items() if offset < ends[partition]}
        consumer.assign(unfinished)
        for partition in unfinished:
            consumer.resume(partition)
            consumer.seek(partition, starts[partition])
        times_ms: dict[TopicPartition, int] = {}
        while unfinished and time.monotonic() < deadline_s:
            polled = await consumer.poll(100, max_records=2000)
            records = [each for each in polled if each.offset < ends[TopicPartition(each.topic, each.partition)]]
            for record, decoded in zip(records, await self.decoding.decode(records, self.decodings), strict=True):
                partition = TopicPartition(record.topic, record.partition)
                page.scanned[partition] += 1
                page.cursor[partition] = record.offset + 1
                times_ms[partition] = max(record.timestamp, times_ms.get(partition, -1))
                if self.wanted.matches(decoded.applied_to(record)):
                    page.add(times_ms[partition], record, decoded)
                    if not keep_newest and len(page.matches) == RESULTS_MAX:
                        return page
                elif problem := decoded.problem_for(self.wanted):
                    page.undecoded, page.decoding_problem = page.undecoded + 1, problem
            # The position also moves past transaction markers and aborted records.
            for partition in list(unfinished):
                page.cursor[partition] = min(await consumer.position(partition), ends[partition])
                if page.cursor[partition] == ends[partition]:
                    unfinished.remove(partition)
                    consumer.pause(partition)
        return page
