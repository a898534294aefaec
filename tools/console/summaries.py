"""The API for results that need all matches of a search: counts, exports, tables, and lists across topics."""

import asyncio
import bisect
import heapq
from collections import Counter
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from itertools import islice
from operator import itemgetter
from typing import Any, Final

from client.admin.admin import Admin
from client.config import consumer_config
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.network.client import Cluster
from client.network.current_leaders import confirm_leaders, describe_unconfirmed
from client.network.metadata import NO_LEADER
from cluster.diagnostics.printable import one_line
from cluster.ids import TopicPartition, format_uuid
from tools.console.decoding import decodings_of
from tools.console.record_scan import count_bare_letters, describe_bare_letters
from tools.console.record_views import record_view
from tools.console.records import consumer_settings, describe_offline
from tools.console.scans import Steps, StepTimer
from tools.console.search_arguments import columns_of, selection_of, start_of, topics_of, until_of
from tools.console.session import Session
from tools.http.arguments import Arguments, BadRequest
from tools.search.columns import Columns, CsvFormat, split_paths
from tools.search.counts import ValueCounts
from tools.search.decoding import DecodedRecord, Match
from tools.search.latest import LatestTable, TableTooLarge
from tools.search.scan import Scan, bounds, open_transaction_notes
from tools.search.selection import Selection

_ROWS_SHOWN: Final = 200
_CELL_CHARS_MAX: Final = 300
_TABLE_BYTES_MAX: Final = 128 * 2**20
_EXPORT_BYTES_PER_STEP: Final = 4 * 2**20
_HISTORY_KEY_BYTES_MAX: Final = 1024
_STALL_TIMEOUT_MS: Final = 20_000


class _Search:
    """One scan of the request's topics with its filters."""

    def __init__(
        self, session: Session, arguments: Arguments, scan: Scan, topic_ids: dict[str, str], notes: list[str]
    ) -> None:
        self._decoding, self._scan, self._notes = session.decoding, scan, notes
        self._wanted, self.decodings = selection_of(arguments), decodings_of(arguments)
        self.topic_ids = topic_ids
        self.matches = self._bare_letters = 0
        self.timer = StepTimer()

    async def batches(
        self, required: Collection[str] | None = None
    ) -> AsyncIterator[tuple[list[ConsumerRecord], list[Match]]]:
        """`required` is as for `RecordDecoding.select`."""
        async for records in self._scan.batches(_STALL_TIMEOUT_MS):
            matches = await self._decoding.select(records, self._wanted, self.decodings, required=required)
            self.matches += len(matches)
            if not self._wanted.is_empty:
                self._bare_letters += count_bare_letters(records)
            yield records, matches

    async def fill(
        self, table: LatestTable[ConsumerRecord], required: Collection[str] | None = None
    ) -> AsyncIterator[None]:
        def add(records: Sequence[ConsumerRecord], matches: Sequence[Match]) -> None:
            numbers = {match.number for match in matches}
            for number, record in enumerate(records):
                size_bytes = len(record.value or b"") + sum(len(name) + len(it or b"") for name, it in record.headers)
                table.add(record, record if number in numbers else None, size_bytes)

        async for records, matches in self.batches(required):
            try:
                await asyncio.to_thread(add, records, matches)
            except TableTooLarge as error:
                raise BadRequest(str(error)) from None
            self.matches = len(table)
            yield

    def progress(self) -> dict[str, Any]:
        self.timer.restart()
        return {"progress": self._scan.describe(), "matches": self.matches}

    def result(self, notes: list[str]) -> dict[str, Any]:
        notes = self._notes + self._wanted.notes() + self._wanted.undecoded_notes() + notes
        notes += describe_bare_letters(self._bare_letters)
        return self.progress() | {"is_done": True, "notes": notes}


@asynccontextmanager
async def _search(
    session: Session, arguments: Arguments, *, uncommitted: bool, skips_offline: bool = False
) -> AsyncIterator[_Search]:
    """Fails if a partition cannot be read. With `skips_offline`, a note names those without a leader instead."""
    topics, config = topics_of(arguments), consumer_settings(session, uncommitted=uncommitted)
    cluster = Cluster(consumer_config(config))
    async with Consumer(config, cluster=cluster) as consumer:
        keys: list[TopicPartition] = []
        topic_ids, notes = {}, []
        for topic in topics:
            metadata = await consumer.partitions_for(topic)
            numbers = list(metadata.partitions)
            if arguments.has("partition"):
                numbers = [arguments.number("partition", high=len(numbers) - 1)]
            offline = [each for each in numbers if skips_offline and metadata.partitions[each].leader_id == NO_LEADER]
            notes += [describe_offline(topic, offline)] if offline else []
            keys += [TopicPartition(topic, number) for number in numbers if number not in offline]
            topic_ids[topic] = format_uuid(metadata.topic_id)
        if not keys:
            raise BadRequest("; ".join(notes))
        unconfirmed = {key: silent for key, silent in (await confirm_leaders(cluster, topics)).items() if key in keys}
        notes += [describe_unconfirmed(unconfirmed)] if unconfirmed else []
        starts, ends, times = await bounds(consumer, keys, start_of(arguments), until_of(arguments), is_whole=False)
        notes += times.notes() if times else []
        if not uncommitted:
            notes += await open_transaction_notes(Admin(cluster=cluster), consumer, ends)
        yield _Search(session, arguments, Scan(consumer, starts, ends, times), topic_ids, notes)


async def advance(session: Session, arguments: Arguments) -> dict[str, Any]:
    return await session.scans.advance(arguments.text("scan"), arguments)


async def interrupt(session: Session, arguments: Arguments) -> dict[str, Any]:
    session.scans.interrupt(arguments.text("scan"))
    return {}


async def stop(session: Session, arguments: Arguments) -> dict[str, Any]:
    session.scans.stop(arguments.text("scan"))
    return {}


async def find(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan for the oldest matches in `topics`. A step has their `records` if those have changed."""
    #: Each match is shortened at once. The first item is its `_order`.
    oldest: list[tuple[tuple[int, str, int, int], dict[str, Any]]] = []
    totals: Counter[str] = Counter()
    has_changed, columns = True, columns_of(arguments)

    def add(matches: Sequence[Match], topic_ids: dict[str, str]) -> None:
        nonlocal has_changed
        totals.update(match.record.topic for match in matches)
        for _, record, decoded in sorted(matches, key=lambda match: _order(match.record)):
            if len(oldest) == _ROWS_SHOWN and _order(record) > oldest[-1][0]:
                break
            view = record_view(record, decoded, columns) | {"topic": record.topic, "topic_id": topic_ids[record.topic]}
            bisect.insort(oldest, (_order(record), view), key=itemgetter(0))
            del oldest[_ROWS_SHOWN:]
            has_changed = True

    def found(search: _Search) -> dict[str, Any]:
        nonlocal has_changed
        records, has_changed = [view for _, view in oldest] if has_changed else None, False
        return {"topics": [(topic, totals[topic]) for topic in search.topic_ids], "records": records}

    async def steps() -> Steps:
        async with _search(session, arguments, uncommitted=arguments.flag("uncommitted"), skips_offline=True) as search:
            async for _, matches in search.batches():
                await asyncio.to_thread(add, matches, search.topic_ids)
                if search.timer.is_due:
                    yield search.progress() | found(search)
        yield search.result([]) | found(search)

    return await session.scans.start(steps())


def _order(record: ConsumerRecord) -> tuple[int, str, int, int]:
    return record.timestamp, record.topic, record.partition, record.offset


async def count(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan that counts the matches by their value at `path`."""
    column, counts = Columns([arguments.text("path")]), ValueCounts()

    def add(matches: Sequence[Match]) -> None:
        for match in matches:
            counts.add(*column.cells(match.decoded.applied_to(match.record)))

    async def steps() -> Steps:
        async with _search(session, arguments, uncommitted=arguments.flag("uncommitted")) as search:
            async for _, matches in search.batches(column.parts):
                await asyncio.to_thread(add, matches)
                if search.timer.is_due:
                    yield search.progress()
        common = await asyncio.to_thread(counts.most_common, _ROWS_SHOWN)
        rows = [(value and one_line(value[:_CELL_CHARS_MAX]), number) for value, number in common]
        yield search.result(column.notes() + counts.notes()) | {"values": len(counts), "rows": rows}

    return await session.scans.start(steps())


async def export(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan whose steps have the `text` of all matches, as `consume` prints it with --json, --csv, --latest."""
    is_csv = arguments.choice("format", ("jsonl", "csv")) == "csv"
    csv = CsvFormat(split_paths(arguments.text("columns", "")) if is_csv else ())
    table = LatestTable[ConsumerRecord](_TABLE_BYTES_MAX) if arguments.flag("latest") else None

    def render(matches: Sequence[Match]) -> bytes:
        return b"".join(
            csv.render(it.applied_to(record)) if is_csv else it.json_line(record) for _, record, it in matches
        )

    async def exported(search: _Search) -> AsyncIterator[Sequence[Match]]:
        if table is None:
            async for _, matches in search.batches(DecodedRecord._fields):
                yield matches
            return
        async for _ in search.fill(table, ()):
            yield ()
        rows = iter(table.rows())
        while records := list(islice(rows, _ROWS_SHOWN)):
            yield await session.decoding.select(records, Selection(), search.decodings, required=DecodedRecord._fields)

    async def steps() -> Steps:
        text = bytearray(csv.header if is_csv else b"")
        async with _search(session, arguments, uncommitted=table is None and arguments.flag("uncommitted")) as search:
            async for matches in exported(search):
                text += await asyncio.to_thread(render, matches)
                if search.timer.is_due or len(text) >= _EXPORT_BYTES_PER_STEP:
                    yield search.progress() | {"text": text.decode()}
                    text.clear()
        yield search.result(csv.columns.notes() + ([] if table is None else table.notes())) | {"text": text.decode()}

    return await session.scans.start(steps())


async def latest(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan for the newest committed record of each key. Its result has one `page` of the keys, in order."""
    topic, table = arguments.text("topic"), LatestTable[ConsumerRecord](_TABLE_BYTES_MAX)
    if arguments.has("topics"):
        raise BadRequest("a table has one topic -> omit topics")

    async def steps() -> Steps:
        async with _search(session, arguments, uncommitted=False) as search:
            async for _ in search.fill(table):
                if search.timer.is_due:
                    yield search.progress()
        page = min(arguments.number("page", 0), max(0, len(table) - 1) // _ROWS_SHOWN)
        end = (page + 1) * _ROWS_SHOWN
        first = await asyncio.to_thread(heapq.nsmallest, end, table.rows(), lambda it: (it.key, it.partition))
        shown, columns = first[page * _ROWS_SHOWN :], columns_of(arguments)
        decoded = await session.decoding.decode(shown, search.decodings)
        views = [record_view(record, it, columns) | _history(record) for record, it in zip(shown, decoded, strict=True)]
        found: dict[str, Any] = {"records": views, "topic_id": search.topic_ids[topic], "headline": table.describe()}
        found |= {"page": page, "page_size": _ROWS_SHOWN, "total": len(table)}
        yield search.result(table.notes()) | found

    return await session.scans.start(steps())


def _history(record: ConsumerRecord) -> dict[str, Any]:
    """Return the search for all records with this key."""
    if not record.key or len(record.key) > _HISTORY_KEY_BYTES_MAX:
        return {}
    text = record.key.decode(errors="replace")
    if text.isprintable() and text.encode() == record.key:
        return {"history": {"exact_key": text, "key_as": "text"}}
    return {"history": {"exact_key": record.key.hex(), "key_as": "hex"}}
