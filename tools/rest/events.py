"""Follows a topic as server-sent events. Each event's id has the next offset of all partitions, to resume from."""

import re
import time
from dataclasses import replace
from typing import Final

from client.network.metadata import TopicMetadata
from cluster.ids import TopicPartition, format_uuid
from tools.http.arguments import BadRequest
from tools.rest import json_text
from tools.rest.call import RESPONDED, Call
from tools.rest.errors import Code, RestError, as_rest_error
from tools.rest.reader import Reader
from tools.rest.reads import reader_settings, rendering_of

#: How often a stream sends a comment, checks its login again, and looks for new partitions.
CHECK_INTERVAL_S = 10.0
_CHUNK_BYTES: Final = 2**18
_EVENT_ID: Final = re.compile(r"([\w-]{22}):([0-9]{1,18}(?:,[0-9]{1,18})*)", re.ASCII)


async def follow(call: Call) -> object:
    exchange = call.exchange
    from_end = exchange.query.choice("from", ("beginning", "end"), "end") == "end"
    last_id = exchange.headers.get("last-event-id") or exchange.query.text("last_event_id", "")
    topic = await call.topic()
    async with call.instances.reading(call.caller.user, call.caller.new_consumer(reader_settings(exchange))) as reader:
        stream = _Stream(call, reader, topic, _offsets_in(last_id, topic) if last_id else [])
        gaps = await stream.add_partitions(topic, from_end=from_end and not last_id)
        # nginx would otherwise keep the events until its buffer is full.
        exchange.response_headers.append((b"x-accel-buffering", b"no"))
        await exchange.begin(200, "text/event-stream")
        try:
            if await exchange.write(gaps + b"retry: 1000\nid: %b\n\n" % stream.event_id()):
                await stream.run()
        except Exception as error:
            await exchange.write(_event(b"error", as_rest_error(error).as_json()))
        await exchange.finish()
    return RESPONDED


def _offsets_in(event_id: str, topic: TopicMetadata) -> list[int]:
    if (match := _EVENT_ID.fullmatch(event_id)) is None:
        raise BadRequest("the last event id is not one of this proxy's -> send the id of an event, or none")
    offsets = list(map(int, match[2].split(",")))
    if match[1] != format_uuid(topic.topic_id) or len(offsets) > len(topic.partitions):
        message = f"the last event id is of another topic, or topic {topic.name} was created again -> send no id"
        raise RestError(Code.WRONG_STATE, message)
    return offsets


def _event(name: bytes, data: object) -> bytes:
    return b"event: %b\ndata: %b\n\n" % (name, json_text.dump(data))


class _Stream:
    def __init__(self, call: Call, reader: Reader, topic: TopicMetadata, offsets: list[int]) -> None:
        self._call = call
        self._reader = reader
        self._topic = topic
        # An error would end the stream at the same record after each reconnection.
        self._rendering = replace(rendering_of(call.exchange), passes_undecodable=True)
        self._prefix = format_uuid(topic.topic_id).encode() + b":"
        #: The next offset of each partition, as text.
        self._offsets = [b"%d" % each for each in offsets]

    def event_id(self) -> bytes:
        return self._prefix + b",".join(self._offsets)

    async def add_partitions(self, topic: TopicMetadata, *, from_end: bool = False) -> bytes:
        """Read the partitions that are not read yet. Return an event for each whose next records are deleted."""
        consumer, gaps = self._reader.consumer, b""
        new = [TopicPartition(topic.name, number) for number in topic.partitions][len(consumer.assignment) :]
        if not new:
            return gaps
        starts = await (consumer.end_offsets if from_end else consumer.beginning_offsets)(new)
        consumer.assign([*consumer.assignment, *new])
        for partition in new:
            number, offset = partition.partition, starts[partition]
            if number == len(self._offsets):
                self._offsets.append(b"%d" % offset)
            elif (wanted := int(self._offsets[number])) < offset:
                gaps += _event(b"gap", {"partition": number, "first_offset": wanted, "next_offset": offset})
                self._offsets[number] = b"%d" % offset
            consumer.seek(partition, int(self._offsets[number]))
        return gaps

    async def run(self) -> None:
        call, reader = self._call, self._reader
        check_s = time.monotonic() + CHECK_INTERVAL_S
        while call.exchange.is_connected:
            await reader.wait_until(
                lambda: reader.pending or not call.exchange.is_connected, check_s - time.monotonic()
            )
            if reader.pending:
                await self._send_records()
            if time.monotonic() >= check_s:
                await self._check()
                check_s = time.monotonic() + CHECK_INTERVAL_S

    async def _send_records(self) -> None:
        # The ids of a topic with many partitions are longer than most records.
        records = self._reader.pending[: max(1, _CHUNK_BYTES // len(self.event_id()))]
        lines = await self._rendering.render(records, _CHUNK_BYTES, self._call.caller.schemas)
        events = []
        for record, line in zip(records, lines, strict=False):
            self._offsets[record.partition] = b"%d" % (record.offset + 1)
            events.append(b"id: %b\ndata: %b\n\n" % (self.event_id(), line))
        await self._call.exchange.write(b"".join(events))
        self._reader.on_sent(records[: len(lines)])

    async def _check(self) -> None:
        call = self._call
        await call.callers.find(call.exchange.headers.get("authorization", ""))
        topic = await call.topic()
        if topic.topic_id != self._topic.topic_id:
            raise RestError(Code.WRONG_STATE, f"topic {topic.name} was deleted and created again")
        await call.exchange.write(await self.add_partitions(topic) + b":\n\n")
