"""Responds with a list of records, for an instance and for the read of a partition without one."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from client.config import Setting
from client.consumer.record_reader import ConsumerRecord
from tools.rest.call import RESPONDED, Call
from tools.rest.errors import Code, RestError
from tools.rest.exchange import Exchange
from tools.rest.formats import FORMATS, formats_in, media_type
from tools.rest.reader import Reader
from tools.rest.rendering import RESPONSE_BYTES_MAX, Rendering

TIMEOUT_MS: Final = 1000
TIMEOUT_MS_MAX: Final = 60_000
#: How long a read waits for records that are known to exist, whatever its timeout.
_FETCH_TIMEOUT_S: Final = 10.0


def timeout_s_of(exchange: Exchange, default_ms: int) -> float:
    timeout_ms = signed_parameter(exchange, "timeout")
    return min(default_ms if timeout_ms < 0 else timeout_ms, TIMEOUT_MS_MAX) / 1000


def signed_parameter(exchange: Exchange, name: str) -> int:
    """Return -1 for a parameter that is missing or negative, for which Confluent's proxy takes its default."""
    text = exchange.query.text(name, "-1")
    return -1 if text.startswith("-") and text[1:].isdigit() else exchange.query.number(name)


def passes_undecodable(exchange: Exchange) -> bool:
    return exchange.query.choice("undecodable", ("fail", "binary"), "fail") == "binary"


def rendering_of(exchange: Exchange) -> Rendering:
    """Return the formats that a request without an instance asks for."""
    query, accepted = exchange.query, formats_in(exchange.headers.get("accept", ""))
    key_format = query.choice("key_format", FORMATS) if query.has("key_format") else None
    value_format = query.choice("format", FORMATS, accepted[0] if accepted else "json")
    return Rendering(value_format, key_format, passes_undecodable(exchange))


def reader_settings(exchange: Exchange) -> dict[str, Setting]:
    """Return the settings of a consumer without an instance, which must not skip offsets unnoticed."""
    level = exchange.query.choice("isolation_level", ("read_committed", "read_uncommitted"), "read_committed")
    return {"auto.offset.reset": "none", "isolation.level": level}


def sender_of(
    call: Call, reader: Reader, rendering: Rendering
) -> Callable[[list[ConsumerRecord]], Awaitable[Sequence[ConsumerRecord]]]:
    """Return a function that responds with the first pending records that fit, and returns those that were sent."""
    exchange = call.exchange
    wanted_bytes = signed_parameter(exchange, "max_bytes")
    bytes_max = wanted_bytes if 0 < wanted_bytes < RESPONSE_BYTES_MAX else RESPONSE_BYTES_MAX
    count_max = exchange.query.number("count", low=1) if exchange.query.has("count") else None

    async def send(pending: list[ConsumerRecord]) -> Sequence[ConsumerRecord]:
        lines = await rendering.render(pending[:count_max], bytes_max, call.caller.schemas) if pending else []
        records, body = pending[: len(lines)], b"[%b]" % b",".join(lines)
        sending = exchange.respond(200, body, media_type(rendering.value_format), needs_acknowledgement=bool(lines))
        return records if await reader.send(records, sending) else ()

    return send


async def read_partition(call: Call) -> object:
    exchange, partition = call.exchange, await call.partition()
    rendering, timeout_s = rendering_of(exchange), timeout_s_of(exchange, TIMEOUT_MS)
    async with call.instances.reading(call.caller.user, call.caller.new_consumer(reader_settings(exchange))) as reader:
        consumer = reader.consumer
        start_offset = (await consumer.beginning_offsets([partition]))[partition]
        end_offset = (await consumer.end_offsets([partition]))[partition]
        offset = exchange.query.number("offset", start_offset)
        if offset < start_offset:
            message = f"the records of {partition.topic}/{partition.partition} below offset {start_offset} are deleted"
            raise RestError(Code.WRONG_STATE, message, beginning_offset=start_offset)
        consumer.assign([partition])
        consumer.seek(partition, offset)

        def has_all() -> bool:
            position = consumer.consumed().get(partition)
            return reader.is_full or (offset if position is None else position.offset) >= end_offset

        # An empty list must not mean that the first fetch was slow.
        await reader.wait_until(has_all, _FETCH_TIMEOUT_S)
        if not reader.pending and not has_all():
            message = f"{partition.topic}/{partition.partition} has offsets below {end_offset} that cannot be read now"
            raise RestError(Code.KAFKA_RETRIABLE, message)
        await reader.wait_until(lambda: reader.pending or not exchange.is_connected, timeout_s)
        await sender_of(call, reader, rendering)(reader.pending)
    return RESPONDED
