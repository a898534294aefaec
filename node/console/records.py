"""The API for searching and sending records.

One search reads for a bounded time and returns a cursor with which the page continues it. A record is shortened as soon
as it has matched, so memory is bounded by one fetch response.
"""

import asyncio
import codecs
import heapq
import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from client.config import CONSUMER_KEYS, PRODUCER_KEYS, Setting, consumer_config
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.network.client import Cluster
from client.network.current_leaders import confirm_leaders, describe_unconfirmed
from client.network.metadata import NO_LEADER
from client.offset_search import offsets_at
from client.positions import AtOffset, Last
from client.producer.producer import Producer
from client.schemas.records.as_json import Decoded, json_encoder
from client.wording import join_ids
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.printable import printable
from node.console.arguments import Arguments, BadRequest
from node.console.decoding import DecodedRecord, Outcome, RecordDecoding
from node.console.groups import position_of
from node.console.session import Session

RESULTS_MAX: Final = 50
#: The page gets at most this much of a value, and of a key or a header.
VALUE_BYTES_MAX: Final = 16 * 1024
_FIELD_BYTES_MAX: Final = 1024
_HEADERS_MAX: Final = 32
#: A search returns after this time, with what it has found so far.
_SEARCH_S: Final = 2.0
#: A filtered search of the newest records covers about this many.
_NEWEST_SEARCHED: Final = 20_000
_FETCH_BYTES_MAX: Final = 4 * 2**20
_OFFLINE_NAMED_MAX: Final = 10
_NOT_DECODED: Final = DecodedRecord()


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordFilter:
    """Selects records by substrings of their decoded text or their bytes. An empty field matches every record."""

    key: bytes = b""
    #: A header's name, or `name=part of its value`.
    header: str = ""
    #: A part of the key or the value.
    text: bytes = b""

    def matches(self, record: ConsumerRecord, decoded: DecodedRecord = _NOT_DECODED) -> bool:
        key = _searched(record.key, decoded.key)
        if self.key not in key or (self.text not in key and self.text not in _searched(record.value, decoded.value)):
            return False
        name, _, part = self.header.partition("=")
        return not name or any(each == name and part.encode() in (value or b"") for each, value in record.headers)


def _searched(data: bytes | None, outcome: Outcome) -> bytes:
    return outcome.text.encode() if isinstance(outcome, Decoded) else data or b""


async def search(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the matching records from `cursor`, or else from the position `from`, which may also be `newest`."""
    topic = arguments.text("topic")
    wanted = RecordFilter(
        key=arguments.text("key", "").encode(),
        header=arguments.text("header", ""),
        text=arguments.text("text", "").encode(),
    )
    settings: dict[str, Setting] = {
        "allow.auto.create.topics": False,
        "auto.offset.reset": "earliest",
        "fetch.max.bytes": _FETCH_BYTES_MAX,
        "fetch.max.wait.ms": 100,
        "isolation.level": "read_uncommitted" if arguments.flag("uncommitted") else "read_committed",
    }
    config = session.config_for(CONSUMER_KEYS) | settings
    cluster = Cluster(consumer_config(config))
    async with (
        Consumer(config, cluster=cluster) as consumer,
        Consumer(config | {"isolation.level": "read_uncommitted"}, cluster=cluster) as uncommitted,
        session.searches,
    ):
        numbers = list((await consumer.partitions_for(topic)).partitions)
        if arguments.has("partition"):
            numbers = [arguments.number("partition", high=len(numbers) - 1)]
        unconfirmed = await confirm_leaders(cluster, [topic])
        partitions = (await consumer.partitions_for(topic)).partitions
        offline = [number for number in numbers if partitions[number].leader_id == NO_LEADER]
        numbers = [number for number in numbers if partitions[number].leader_id != NO_LEADER]
        if not numbers:
            raise BadRequest(_describe_offline(topic, offline))
        unconfirmed = {key: silent for key, silent in unconfirmed.items() if key.partition in numbers}
        ends = await consumer.end_offsets([TopicPartition(topic, number) for number in numbers])
        high_watermarks = await uncommitted.end_offsets(list(ends))
        is_newest = arguments.text("from", "newest") == "newest"
        starts = await _start_offsets(consumer, arguments, ends, is_filtered=wanted != RecordFilter())
        if is_newest and wanted == RecordFilter() and not arguments.offsets("cursor"):
            page = await _newest(consumer, session.decoding, starts, ends)
        else:
            page, _ = await _scan(consumer, session.decoding, starts, ends, wanted, keep_newest=is_newest)
        # An end that has moved meanwhile would look like an open transaction, so the stable ends are read last.
        has_gap = any(high_watermarks[key] > end for key, end in ends.items())
        stable = await consumer.end_offsets(list(ends)) if has_gap else ends
    warnings = [_describe_offline(topic, offline)] if offline else []
    warnings += [describe_unconfirmed(unconfirmed)] if unconfirmed else []
    return page | {
        # An offline partition keeps its place.
        "cursor": arguments.offsets("cursor") | page["cursor"],
        "held_back": sum(max(0, high_watermarks[key] - end) for key, end in stable.items()),
        "warning": "; ".join(warnings) or None,
    }


def _describe_offline(topic: str, numbers: list[int]) -> str:
    named, others = join_ids(numbers[:_OFFLINE_NAMED_MAX]), len(numbers) - _OFFLINE_NAMED_MAX
    partitions = f"partition{'s' * (len(numbers) > 1)} {named}{f' and {others:,} more' if others > 0 else ''}"
    return f"the records of {topic} in {partitions} cannot be read, because there is no leader"


async def _newest(
    consumer: Consumer, decoding: RecordDecoding, starts: dict[TopicPartition, int], ends: Mapping[TopicPartition, int]
) -> dict[str, Any]:
    """Step back until each partition has yielded a page of records, or its log begins.

    Compaction, aborted transactions and transaction markers leave offsets without records.
    """
    page, counts = await _scan(consumer, decoding, starts, ends, RecordFilter(), keep_newest=True)
    offsets = RESULTS_MAX
    while not page["remaining"]:
        short = {key: end for key, end in ends.items() if counts[key] < RESULTS_MAX and end - starts[key] >= offsets}
        if not short:
            break
        offsets *= 4
        starts = starts | await offsets_at(consumer, Last(offsets), short)
        wider, counts = await _scan(consumer, decoding, starts, ends, RecordFilter(), keep_newest=True)
        if wider["remaining"] and page["records"]:
            break
        page = wider
    return page


async def _start_offsets(
    consumer: Consumer, arguments: Arguments, ends: Mapping[TopicPartition, int], *, is_filtered: bool
) -> dict[TopicPartition, int]:
    if cursor := arguments.offsets("cursor"):
        return {partition: min(cursor.get(partition.partition, 0), end) for partition, end in ends.items()}
    if arguments.text("from", "newest") == "newest":
        each = max(RESULTS_MAX, _NEWEST_SEARCHED // len(ends)) if is_filtered else RESULTS_MAX
        return await offsets_at(consumer, Last(each), ends)
    position = position_of(arguments, "from")
    if isinstance(position, AtOffset):
        # An offset need not exist in every partition. One below the log start falls back to the first record.
        return {partition: min(position.offset, end) for partition, end in ends.items()}
    return await offsets_at(consumer, position, ends)


async def _scan(
    consumer: Consumer,
    decoding: RecordDecoding,
    starts: Mapping[TopicPartition, int],
    ends: Mapping[TopicPartition, int],
    wanted: RecordFilter,
    *,
    keep_newest: bool,
) -> tuple[dict[str, Any], Counter[TopicPartition]]:
    """Read until the ends, the time limit, or (unless `keep_newest`) RESULTS_MAX matches.

    Return the page, and how many records each partition has yielded.
    """
    cursor = dict(starts)
    unfinished = {partition for partition, offset in starts.items() if offset < ends[partition]}
    consumer.assign(unfinished)
    for partition in unfinished:
        consumer.resume(partition)
        consumer.seek(partition, starts[partition])
    # A heap of (timestamp, partition, offset, view), so that the oldest match is dropped first.
    matches: list[tuple[int, int, int, dict[str, Any]]] = []
    scanned: Counter[TopicPartition] = Counter()
    matched = 0
    deadline_s = time.monotonic() + _SEARCH_S
    while unfinished and time.monotonic() < deadline_s and (keep_newest or matched < RESULTS_MAX):
        records = await consumer.poll(100, max_records=2000)
        for record, decoded in zip(records, await decoding.decode(records), strict=True):
            if not keep_newest and matched == RESULTS_MAX:
                break
            partition = TopicPartition(record.topic, record.partition)
            scanned[partition] += 1
            cursor[partition] = record.offset + 1
            if wanted.matches(record, decoded):
                matched += 1
                order = (record.timestamp, record.partition, record.offset)
                if len(matches) < RESULTS_MAX:
                    heapq.heappush(matches, (*order, record_view(record, decoded)))
                elif order > matches[0][:3]:
                    heapq.heapreplace(matches, (*order, record_view(record, decoded)))
        else:
            # The position also moves past transaction markers and aborted records.
            for partition in list(unfinished):
                cursor[partition] = await consumer.position(partition)
                if cursor[partition] >= ends[partition]:
                    unfinished.remove(partition)
                    consumer.pause(partition)
    return {
        "records": [match[3] for match in sorted(matches, key=lambda match: match[:3])],
        "scanned": scanned.total(),
        "omitted": matched - len(matches),
        "remaining": sum(max(0, ends[partition] - offset) for partition, offset in cursor.items()),
        "cursor": {partition.partition: offset for partition, offset in cursor.items()},
    }, scanned


def record_view(record: ConsumerRecord, decoded: DecodedRecord = _NOT_DECODED) -> dict[str, Any]:
    headers = [
        {"name": printable(name[:_FIELD_BYTES_MAX]), "value": bytes_view(value, _FIELD_BYTES_MAX)}
        for name, value in record.headers[:_HEADERS_MAX]
    ]
    return {
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp,
        "key": _field_view(record.key, decoded.key, _FIELD_BYTES_MAX),
        "value": _field_view(record.value, decoded.value, VALUE_BYTES_MAX),
        "headers": headers,
        "header_count": len(record.headers),
    }


def _field_view(data: bytes | None, outcome: Outcome, size_max: int) -> dict[str, Any] | None:
    """Return `bytes_view` with the decoded `text` and its `schema`, or with the `problem` that prevents decoding."""
    view = bytes_view(data, size_max)
    if view is None or outcome is None:
        return view
    if isinstance(outcome, str):
        return view | {"problem": printable(outcome[:_FIELD_BYTES_MAX])}
    text = outcome.text[:size_max].replace("\t", " ")
    if printable(text) != text:
        text = "".join(each if printable(each) == each else f"\\u{ord(each):04x}" for each in text)
    schema = {"id": outcome.schema_id, "type": outcome.schema_type}
    return {"size": view["size"], "truncated": len(outcome.text) > size_max, "text": text, "schema": schema}


def bytes_view(data: bytes | None, bytes_max: int) -> dict[str, Any] | None:
    """Return the size and the first `bytes_max` bytes, as `text` if they are printable UTF-8 and else as `hex`."""
    if data is None:
        return None
    head, truncated = data[:bytes_max], len(data) > bytes_max
    view: dict[str, Any] = {"size": len(data), "truncated": truncated}
    try:
        # The cut may fall inside a character.
        text = codecs.getincrementaldecoder("utf-8")().decode(head, final=not truncated)
    except UnicodeDecodeError:
        return view | {"hex": head.hex()}
    return view | ({"text": text} if printable(text) == text else {"hex": head.hex()})


async def send(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Send one record. Its value is text, or hexadecimal digits if `hex` is set, or null if `tombstone` is set.

    With `encode` the value is JSON for the schema of TOPIC-value, and with `encode_key` the key for that of TOPIC-key.
    """
    topic, text = arguments.text("topic"), arguments.text("value", "")
    try:
        value = bytes.fromhex(text) if arguments.flag("hex") else text.encode()
    except ValueError:
        raise BadRequest("the value is not hexadecimal: write pairs of digits, such as 00 ff 1a") from None
    key = arguments.text("key").encode() if arguments.has("key") else None
    if arguments.flag("encode") and not arguments.flag("tombstone"):
        value = await asyncio.to_thread(_encode, session, topic, "value", value)
    if arguments.flag("encode_key") and key is not None:
        key = await asyncio.to_thread(_encode, session, topic, "key", key)
    # A producer would create a missing topic.
    described = (await session.admin.describe_topics([topic]))[topic]
    if isinstance(described, KafkaError):
        raise described
    high = len(described.partitions) - 1
    timeouts = {"max.block.ms": 10_000, "delivery.timeout.ms": 15_000, "request.timeout.ms": 10_000}
    async with Producer(session.config_for(PRODUCER_KEYS) | timeouts) as producer:
        written = await producer.send_and_wait(
            topic,
            None if arguments.flag("tombstone") else value,
            key=key,
            partition=arguments.number("partition", high=high) if arguments.has("partition") else None,
            headers=[
                (name, None if each is None else each.encode()) for name, each in arguments.texts("headers").items()
            ],
        )
    return {"partition": written.partition, "offset": written.offset}


def _encode(session: Session, topic: str, field: str, text: bytes) -> bytes:
    try:
        return json_encoder(session.registry.open(), f"{topic}-{field}")(text)
    except ValueError as error:
        raise BadRequest(f"the {field} cannot be encoded: {error}") from None
