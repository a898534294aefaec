"""The API for loading a file into a topic. The page sends the file in pieces, one for each step of a scan."""

import asyncio
import base64
import re
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Final, NamedTuple

from client.config import producer_config
from client.network.client import Cluster
from client.producer.accumulator import record_size
from client.producer.closing import close_quietly, closing_soon, flush_quietly
from client.producer.producer import Producer
from client.schemas.records.as_json import json_encoder
from client.wording import count, without_advice
from cluster.errors import KafkaError
from cluster.records.batch import HEADER_SIZE
from tools.console.new_records import SchemaGuard, placement_of_topic
from tools.console.record_views import bytes_view
from tools.console.records import consumer_settings, partition_count, producer_settings
from tools.console.scans import Steps
from tools.console.session import Session
from tools.files.column_types import ColumnTypes
from tools.files.documents import BadLine, CsvSplitter, JsonSplitter, NotText
from tools.files.formats import FORMATS, FORMATS_OF, format_of
from tools.files.input_records import InputRecord, read_records, record_converter
from tools.files.line_checks import LineChecks
from tools.files.packed import PackedCheck
from tools.files.text import LineSplitter, TextDecoder, utf8_of
from tools.files.topic_rules import TopicRules
from tools.http.arguments import Arguments, BadRequest
from tools.search.columns import split_paths
from tools.search.key_hashes import Placement

#: The options that only some formats take, as the page calls them.
_OPTIONS: Final = {
    "key_field": "a key field",
    "array": "an array's path",
    "json_column": "a JSON column",
    "delimiter": "a delimiter",
    "skip_lines": "a number of title lines",
}
#: The options of `produce` that an error can name, as the page calls them.
_FIELDS: Final = {
    "--array": "the array's path",
    "--delimiter": "Delimiter",
    "--encode": "the value's schema",
    "--encode-key": "the key's schema",
    "--encoding": "the encoding",
    "--format": "the format",
    "--skip-lines": "Title lines",
}
_UNKNOWN_PARTITIONER: Final = (
    "how the topic's producers hash keys is unknown, so a key may get another partition than before; keys are hashed "
    "as in Java's client"
)
#: Each row of CSV repeats the header's names, so a piece can yield far more bytes than it has.
_BATCH_BYTES_MAX: Final = 2**20
_BATCH_RECORDS_MAX: Final = 1000
_SHOWN_BYTES_MAX: Final = 300
#: How long an interrupted load waits for outstanding acknowledgements.
_INTERRUPTED_FLUSH_MS: Final = 1000


class _Limits(NamedTuple):
    """What the topic and the producer accept."""

    request_bytes_max: int
    rules: TopicRules
    #: Whether the producer compresses, so that a record may fit although it is larger than the topic's limit.
    compresses: bool

    def check(self, record: InputRecord) -> int:
        """Return the record's size. Raises BadLine."""
        size_bytes = record_size((record.key, record.value, 0, record.headers))
        if size_bytes > self.request_bytes_max:
            raise BadLine(record.line, f"the record is larger than max.request.size={self.request_bytes_max}")
        limit = self.rules.message_bytes_max
        if limit is not None and not self.compresses and size_bytes + HEADER_SIZE > limit:
            raise BadLine(record.line, f"the record is larger than the topic's max.message.bytes={limit}")
        self.rules.check_age(record.line, record.timestamp_ms)
        if self.rules.is_compacted and record.key is None:
            raise BadLine(record.line, "the topic is compacted, and the record has no key -> name a key field")
        return size_bytes


class _FileReader:
    """Turns the pieces of a file into records. The constructor may call the registry, and raises ValueError."""

    def __init__(self, session: Session, arguments: Arguments, limits: _Limits) -> None:
        given, topic = [name for name in _OPTIONS if arguments.has(name)], arguments.text("topic")
        file_name, head = arguments.text("name", ""), _base64(arguments, "head")
        encoding, is_guessed = arguments.text("encoding", "") or None, not arguments.has("format")
        self._decoder = TextDecoder(encoding)
        self.format = format_of(file_name, given, head, encoding) if is_guessed else arguments.choice("format", FORMATS)
        for name in given:
            if self.format not in FORMATS_OF[name]:
                raise ValueError(f"{_OPTIONS[name]} needs the format {' or '.join(FORMATS_OF[name])}")
        self.warnings: list[str] = []
        self._checks = LineChecks(file_name, is_guessed=is_guessed, has_encoding=encoding is not None)
        self._guard = SchemaGuard(session.registry, topic, arguments)
        self.has_keys = False
        self._packed = None if arguments.text("format", "") == "lines" else PackedCheck()
        #: The first record, before any schema encoded it.
        self.first: InputRecord | None = None
        self._encoders = {
            field: json_encoder(session.registry.open(), f"{topic}-{field}", warn=self.warnings.append)
            for field, flag in (("key", "encode_key"), ("value", "encode"))
            if arguments.flag(flag)
        }
        self._limits, self._size_bytes_max = limits, limits.request_bytes_max
        self._lines, self._line = LineSplitter(), 1
        self._splitter: CsvSplitter | JsonSplitter = JsonSplitter(arguments.text("array", "") or None)
        if self.format == "csv":
            types = (
                _column_types(session, f"{topic}-value", self.warnings.append).apply
                if "value" in self._encoders
                else None
            )
            delimiter = arguments.text("delimiter", "").replace(r"\t", "\t") or None
            json_columns = split_paths(arguments.text("json_column", ""))
            skip_lines = arguments.number("skip_lines") if arguments.has("skip_lines") else None
            self._splitter = CsvSplitter(delimiter, skip_lines, json_columns, types)
        key_field = arguments.text("key_field", "") or None
        self._to_record = record_converter(is_export=self.format == "json", key_field=key_field, encoded=self._encoders)

    def batches(self, piece: bytes, *, is_last: bool) -> Iterator[list[InputRecord]]:
        """Raises BadLine."""
        batch: list[InputRecord] = []
        batch_bytes = 0
        read = self._line_records if self.format == "lines" else self._document_records
        try:
            piece = piece if self._packed is None else self._packed.feed(piece, is_last=is_last)
            for record in read(self._decoder.feed(piece, is_last=is_last), is_last):
                self.first = self.first or record
                self.has_keys |= record.key is not None
                stored = record._replace(key=self._encode("key", record), value=self._encode("value", record))
                batch_bytes += self._limits.check(stored)
                batch.append(stored)
                if len(batch) == _BATCH_RECORDS_MAX or batch_bytes >= _BATCH_BYTES_MAX:
                    yield batch
                    batch, batch_bytes = [], 0
        except (ValueError, RecursionError) as error:
            raise BadLine(max(self._line, self._splitter.line), str(error)) from None
        if batch:
            yield batch

    def notes(self) -> list[str]:
        return self.warnings + self._checks.notes() + self._splitter.warnings()

    def _line_records(self, text: str, is_last: bool) -> Iterator[InputRecord]:
        lines = self._lines.feed(utf8_of(text), is_last=is_last)
        if lines and self._line == 1:
            self._checks.check_start(lines)
        skips_blanks = self._checks.is_json or "value" in self._encoders
        for line in lines:
            if line.strip() or not skips_blanks:
                self._checks.check(self._line, line)
                yield InputRecord(self._line, None, line)
            self._line += 1
        if len(self._lines.rest) > self._size_bytes_max:
            raise ValueError(f"the record is larger than max.request.size={self._size_bytes_max}")

    def _document_records(self, text: str, is_last: bool) -> Iterator[InputRecord]:
        return read_records(self._splitter, self._to_record, text, self._size_bytes_max, is_last=is_last)

    def _encode(self, field: str, record: InputRecord) -> bytes | None:
        data: bytes | None = getattr(record, field)
        is_encoded = data is not None and field in self._encoders
        try:
            if data is not None and is_encoded:
                return self._encoders[field](data)
            self._guard.check(field, data, record.headers)
        except ValueError as error:
            raise BadLine(
                record.line, f"the {field} cannot be encoded: {error}" if is_encoded else str(error)
            ) from None
        return data


def _column_types(session: Session, subject: str, warn: Callable[[str], None]) -> ColumnTypes:
    registry = session.registry.open()
    schema = registry.version(subject).schema
    return ColumnTypes(schema, registry.imports(schema, subject), warn=warn)


async def check(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan that reads a file as `load` does, but sends nothing. Its result has the `format` and the `first`."""
    return await _start(session, arguments, sends=False)


async def load(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Start a scan that sends the records of a file. Each further step takes a `piece` in Base64, and `is_last`.

    The file's `head`, also in Base64, helps to choose the format.
    """
    return await _start(session, arguments, sends=True)


async def _start(session: Session, arguments: Arguments, *, sends: bool) -> dict[str, Any]:
    interrupted = asyncio.Event()
    return await session.scans.start(_steps(session, arguments, interrupted, sends=sends), interrupted)


async def _steps(session: Session, arguments: Arguments, interrupted: asyncio.Event, *, sends: bool) -> Steps:
    topic, settings = arguments.text("topic"), producer_settings(session)
    await partition_count(session, topic)
    rules, file_name = await session.topic_rules(topic), arguments.text("name", "the file")
    if "partitioner" in settings:
        placement = Placement(partitioner=str(settings["partitioner"]))
    else:
        reading = consumer_settings(session, uncommitted=True)
        placement = await placement_of_topic(reading, topic, is_compacted=rules.is_compacted)
    config = producer_config(settings := settings | {"partitioner": placement.partitioner})
    limits = _Limits(config.max_request_size, rules, compresses=config.compression_type != "none")
    try:
        reader = await asyncio.to_thread(_FileReader, session, arguments, limits)
    except ValueError as error:
        raise BadRequest(_in_page_terms(str(error))) from None
    records, is_last = 0, False
    # A topic that is deleted meanwhile is not created again.
    cluster, partitioner = Cluster(config, auto_create=False), placement.choose if placement.moved else None
    async with closing_soon(Producer(settings, partitioner=partitioner, cluster=cluster)) as producer:

        def progress() -> dict[str, Any]:
            return {"progress": f"read {count(records, 'record')}", "sent": producer.counters.acknowledged}

        async def take(batches: Iterator[list[InputRecord]]) -> None:
            nonlocal records
            while batch := await asyncio.to_thread(next, batches, None):
                records += len(batch)
                if sends:
                    await _send(producer, topic, batch)

        while not is_last:
            step = yield progress()
            assert step is not None, "each step but the first has a request"
            is_last = step.flag("is_last")
            try:
                is_taken = await _unless(interrupted, take(reader.batches(_base64(step, "piece"), is_last=is_last)))
            except (BadLine, KafkaError) as error:
                await flush_quietly(producer)
                raise BadRequest(_describe(session, error, file_name, producer.counters.acknowledged)) from None
            if not is_taken:
                notes = await _abandon(session, producer)
                yield progress() | {"notes": notes}
                raise BadRequest("the scan was stopped -> start it again")
    first = reader.first
    shown = first and {field: bytes_view(getattr(first, field), _SHOWN_BYTES_MAX) for field in ("key", "value")}
    result = {"is_done": True, "format": reader.format, "records": records, "first": shown}
    notes = [_UNKNOWN_PARTITIONER] if reader.has_keys and not placement.is_known else []
    yield progress() | result | {"notes": reader.notes() + notes}


async def _unless(interrupted: asyncio.Event, work: Coroutine[Any, Any, None]) -> bool:
    """Run `work`, and return whether it has ended before the interrupt."""
    working, waiting = asyncio.create_task(work), asyncio.create_task(interrupted.wait())
    try:
        done, _ = await asyncio.wait((working, waiting), return_when=asyncio.FIRST_COMPLETED)
    finally:
        working.cancel()
        waiting.cancel()
    if working in done:
        working.result()
    return working in done


async def _abandon(session: Session, producer: Producer) -> list[str]:
    """Close the producer after a short wait, and return notes on the records that are not acknowledged."""
    trouble = producer.trouble
    await close_quietly(producer, _INTERRUPTED_FLUSH_MS)
    if not producer.counters.failed:
        return []
    cause = "" if trouble is None else f": {session.format_error(trouble)}"
    notes = [f"the topic may also have {count(producer.counters.failed, 'record')} without an acknowledgement{cause}"]
    if producer.counters.acknowledged:
        notes.append("the sent records are not necessarily the first of the file")
    return notes


def _base64(arguments: Arguments, name: str) -> bytes:
    try:
        return base64.b64decode(arguments.text(name, ""), validate=True)
    except ValueError:
        raise BadRequest(f"{name} is not Base64") from None


async def _send(producer: Producer, topic: str, batch: list[InputRecord]) -> None:
    """Return when all are acknowledged. Raises BadLine and KafkaError."""
    for line, key, value, headers, timestamp_ms, _ in batch:
        try:
            await producer.send(topic, value, key=key, headers=headers, timestamp_ms=timestamp_ms)
        except ValueError as error:
            raise BadLine(line, str(error)) from None
    await producer.flush()
    if producer.counters.first_error is not None:
        raise producer.counters.first_error


def _in_page_terms(text: str) -> str:
    problem = without_advice(text)
    return problem + re.sub(r"--[a-z-]+", lambda it: _FIELDS.get(it[0], it[0]), text[len(problem) :])


def _describe(session: Session, error: BadLine | KafkaError, file_name: str, acknowledged: int) -> str:
    text = session.format_error(error) if isinstance(error, KafkaError) else _in_page_terms(str(error))
    if isinstance(error, NotText):
        text = f"{file_name}: {text}"
    # The other partitions accept their records while one fails.
    which = ", not necessarily the first of the file" if isinstance(error, KafkaError) else ""
    return f"after {count(acknowledged, 'acknowledged record')}{which}: {text}" if acknowledged else text
