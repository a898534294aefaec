"""Reads one page of matching records between two offsets of each partition, in a bounded time.

A record is shortened as soon as it has matched, so memory is bounded by one fetch response.
"""

import heapq
import itertools
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.wording import count
from cluster.ids import TopicPartition
from tools.console.record_views import record_view
from tools.replay.dead_letters import dead_letter_of
from tools.search.columns import Columns
from tools.search.decoding import AUTOMATIC, DecodedRecord, Decodings, RecordDecoding
from tools.search.scan import Scan
from tools.search.selection import Selection
from tools.search.time_range import TimeRange

RESULTS_MAX: Final = 50
#: A scan returns after this time, with what it has found so far. One that looks for the newest records gets longer,
#: because it finds them last.
_FORWARD_S: Final = 2.0
_BACKWARD_S: Final = 10.0
#: A filtered search of the newest records covers about this many in a step. Without a match, it steps on for a time.
_NEWEST_SEARCHED: Final = 20_000
_STEPS_BACK_S: Final = 1.0

Offsets = Mapping[TopicPartition, int]


class Match(NamedTuple):
    #: The highest timestamp of the partition's matches so far. Sorting by it keeps the order of the offsets.
    time_ms: int
    partition: int
    offset: int
    view: dict[str, Any]
    #: How many records of the partition the scan has read up to this one.
    read: int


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
    #: The part of `scanned` that is below `starts`, and that the next step back reads again.
    read_below_starts: Counter[int] = field(default_factory=Counter)
    #: The dead letters without a copy that a filter has examined.
    bare_letters: int = 0

    @property
    def remaining(self) -> int:
        return sum(max(0, self.ends[partition] - offset) for partition, offset in self.cursor.items())

    def add(
        self, time_ms: int, record: ConsumerRecord, decoded: DecodedRecord, columns: Columns | None, read: int
    ) -> None:
        order = (time_ms, record.partition, record.offset)
        if len(self.matches) < RESULTS_MAX:
            heapq.heappush(self.matches, Match(*order, record_view(record, decoded, columns), read))
            return
        if order > self.matches[0][:3]:
            dropped = heapq.heapreplace(self.matches, Match(*order, record_view(record, decoded, columns), read))
            order, read = dropped[:3], dropped.read
        self.omitted += 1
        self.read_below_starts[order[1]] = read
        self.starts[TopicPartition(record.topic, order[1])] = order[2] + 1


@dataclass(frozen=True, slots=True)
class Scanner:
    """Its methods raise KafkaError."""

    consumer: Consumer
    decoding: RecordDecoding
    wanted: Selection
    decodings: Decodings = AUTOMATIC
    times: TimeRange | None = None
    columns: Columns | None = None

    async def forward(self, starts: Offsets, ends: Offsets, *, keep_newest: bool) -> Page:
        """Return the first matches from `starts` on, or with `keep_newest` the last ones."""
        return await self._scan(starts, ends, time.monotonic() + _FORWARD_S, keep_newest=keep_newest)

    async def resume(self, starts: Offsets, ends: Offsets) -> Page:
        """Return the first matches of what `backward` has not read in time."""
        return await self._scan(starts, ends, time.monotonic() + _BACKWARD_S, keep_newest=False)

    async def backward(self, beginnings: Offsets, ends: Offsets) -> Page:
        """Return the last matches below `ends`.

        Without a filter, step back until each partition has yielded a page of records, or its log begins: compaction,
        aborted transactions and transaction markers leave offsets without records.
        """
        deadline_s = time.monotonic() + _BACKWARD_S
        offsets = RESULTS_MAX if self.wanted.is_empty else max(RESULTS_MAX, _NEWEST_SEARCHED // len(ends))
        # Few of the records after the first later one are in a range of times.
        tops = {key: min(end, self.times.first_later[key]) for key, end in ends.items()} if self.times else ends
        starts = {key: max(beginnings[key], top - offsets) for key, top in tops.items()}
        page = await self._scan(starts, ends, deadline_s, keep_newest=True)
        if not self.wanted.is_empty:
            return await self._step_back(page, beginnings, offsets, deadline_s)
        while not page.remaining:
            short = [key for key in ends if page.scanned[key] < RESULTS_MAX and starts[key] > beginnings[key]]
            if not short:
                break
            offsets *= 4
            starts |= {key: max(beginnings[key], tops[key] - offsets) for key in short}
            wider = await self._scan(starts, ends, deadline_s, keep_newest=True)
            if wider.remaining:
                break
            page = wider
        return page

    async def _step_back(self, page: Page, beginnings: Offsets, offsets: int, deadline_s: float) -> Page:
        """Extend a page without matches to older records, so that a long search needs few requests."""
        last_step_s = time.monotonic() + _STEPS_BACK_S
        while not page.matches and not page.remaining and page.starts != beginnings and time.monotonic() < last_step_s:
            starts = {key: max(beginnings[key], start - offsets) for key, start in page.starts.items()}
            older = await self._scan(starts, page.starts, deadline_s, keep_newest=True)
            if older.remaining:
                break
            page = replace(
                older,
                cursor=page.cursor,
                ends=page.ends,
                scanned=page.scanned + older.scanned,
                bare_letters=page.bare_letters + older.bare_letters,
            )
        return page

    async def _scan(self, starts: Offsets, ends: Offsets, deadline_s: float, *, keep_newest: bool) -> Page:
        scan = Scan(self.consumer, starts, ends, self.times)
        page = Page(starts=dict(starts), cursor=scan.cursor, ends=ends, scanned=scan.read)
        times_ms: dict[int, int] = {}
        while not scan.is_done and time.monotonic() < deadline_s:
            counters = {key.partition: itertools.count(scan.read[key] + 1) for key in ends}
            records = await scan.poll()
            read = [next(counters[record.partition]) for record in records]
            if not self.wanted.is_empty:
                page.bare_letters += count_bare_letters(records)
            limit = None if keep_newest else RESULTS_MAX - len(page.matches)
            matches = await self.decoding.select(records, self.wanted, self.decodings, limit)
            for number, record, decoded in matches:
                times_ms[record.partition] = max(record.timestamp, times_ms.get(record.partition, -1))
                page.add(times_ms[record.partition], record, decoded, self.columns, read[number])
            if len(matches) == limit:
                scan.stop_before(records[matches[-1].number + 1 :])
        return page


def count_bare_letters(records: Iterable[ConsumerRecord]) -> int:
    bare = (each for each in records if each.value is None and each.key is None and each.headers)
    return sum(letter.lacks_copy(each) for each in bare if (letter := dead_letter_of(each)))


def describe_bare_letters(number: int) -> list[str]:
    if not number:
        return []
    problem = f"the filters saw no job in {count(number, 'dead letter')} without a copy"
    return [f"{problem} -> search in the tab of dead letters, which reads the original jobs"]
