"""Responds with a list of records, for an instance and for the read of a partition without one."""

from typing import Final

from client.config import Setting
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
    return min(_limit(exchange, "timeout", default_ms), TIMEOUT_MS_MAX) / 1000


def _limit(exchange: Exchange, name: str, default: int) -> int:
    """Confluent's proxy takes -1 for its default."""
    return default if exchange.query.text(name, "") == "-1" else exchange.query.number(name, default)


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


async def send_records(call: Call, reader: Reader, rendering: Rendering, timeout_s: float) -> None:
    """Wait for the first records, and respond with those that fit. They stay pending unless the response is sent."""
    exchange = call.exchange
    bytes_max = min(_limit(exchange, "max_bytes", RESPONSE_BYTES_MAX), RESPONSE_BYTES_MAX)
    count_max = exchange.query.number("count", low=1) if exchange.query.has("count") else None
    await reader.wait_until(lambda: reader.pending or not exchange.is_connected, timeout_s)
    records = reader.pending[:count_max]
    lines = await rendering.render(records, bytes_max, call.caller.schemas) if records else []
    body = b"[%b]" % b",".join(lines)
    await reader.send(records[: len(lines)], exchange.respond(200, body, media_type(rendering.value_format)))


async def read_partition(call: Call) -> object:
    exchange, partition = call.exchange, await call.partition()
    rendering, timeout_s = rendering_of(exchange), timeout_s_of(exchange, TIMEOUT_MS)
    async with call.instances.reading(call.caller.new_consumer(reader_settings(exchange))) as reader:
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
        await send_records(call, reader, rendering, timeout_s)
    return RESPONDED
