"""Writes the records of one request. None is sent until all have passed the checks of their topic."""

import asyncio
import time
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from client.producer.producer import Delivery, RecordMetadata
from cluster.errors import KafkaError
from cluster.records.record import Headers, NewRecord
from tools.rest.callers import Caller
from tools.rest.errors import Code, RestError, as_rest_error
from tools.rest.fields import check_fields
from tools.rest.formats import Encoder, from_base64

#: Other requests get a turn after so many records. A request with more of them is encoded in a thread.
RECORDS_PER_TURN: Final = 2000


class Outgoing(NamedTuple):
    record: NewRecord
    partition: int | None


Outcome = RecordMetadata | KafkaError


def wall_ms() -> int:
    return time.time_ns() // 1_000_000


def encode_field(encode: Encoder, value: Any, field: str, code: Code = Code.BAD_REQUEST) -> bytes | None:
    """Raises RestError with `code`."""
    try:
        return None if value is None else encode(value)
    except ValueError as error:
        raise RestError(code, f"{field}: {error}") from None


def read_headers(items: Any, name_field: str) -> Headers:
    """Read a list of objects with a name and a value in base64. Raises RestError and BadRequest."""
    if not isinstance(items, list) or not all(isinstance(each, dict) for each in items):
        raise RestError(Code.INVALID_PAYLOAD, f'headers must be a list of {{"{name_field}": NAME, "value": BASE64}}')
    headers = []
    for each in items:
        check_fields(each, (name_field, "value"), "a header")
        name = each.get(name_field)
        if not isinstance(name, str) or name.encode(errors="replace").decode() != name:
            raise RestError(Code.INVALID_PAYLOAD, f'each header needs its name as "{name_field}"')
        headers.append(
            (name, encode_field(from_base64, each.get("value"), f"header {name[:100]}", Code.INVALID_PAYLOAD))
        )
    return tuple(headers)


def in_record(error: Exception, number: int) -> RestError:
    """Return the refusal of a request because of the record at this index."""
    cause = as_rest_error(error)
    return RestError(cause.code, f"nothing was written, because of record {number}: {cause}", record=number)


async def write(caller: Caller, topic: str, outgoing: Sequence[Outgoing]) -> list[Outcome]:
    """Return when every record is on all in-sync replicas, or has failed. Raises RestError and KafkaError."""
    limits = await caller.limits.of(topic, partition_max=max(each.partition or 0 for each in outgoing))
    now_ms, keyless_count, keyless_bytes = wall_ms(), 0, 0
    for number, (record, partition) in enumerate(outgoing):
        try:
            size_bytes = limits.check(record, partition, now_ms)
        except RestError as error:
            raise in_record(error, number) from None
        if record.key is None and partition is None:
            keyless_count, keyless_bytes = keyless_count + 1, keyless_bytes + size_bytes
        if number and not number % RECORDS_PER_TURN:
            await asyncio.sleep(0)
    producer, send = caller.producer, caller.producer.send
    deliveries: list[Delivery] = []
    unsent: list[Outcome] = []
    keyless: Iterator[int] = iter(())
    try:
        if keyless_count and caller.spreads_records:
            known = (await producer.partitions_for(topic)).partitions
            available = [number for number, each in known.items() if each.leader_id >= 0] or list(known)
            keyless = limits.keyless.choose(
                available, keyless_count, keyless_bytes, is_busy=producer.counters.pending > 0
            )
        for number, ((key, value, timestamp_ms, headers), partition) in enumerate(outgoing):
            if key is None and partition is None:
                partition = next(keyless, None)
            deliveries.append(
                await send(topic, value, key=key, partition=partition, timestamp_ms=timestamp_ms, headers=headers)
            )
            if number and not number % RECORDS_PER_TURN:
                await asyncio.sleep(0)
    except KafkaError as error:
        unsent = [error] * (len(outgoing) - len(deliveries))
    outcomes: list[Outcome] = []
    for delivery in deliveries:
        try:
            outcomes.append(await delivery)
        except KafkaError as error:
            outcomes.append(error)
    return outcomes + unsent


def failure_of(outcomes: Sequence[Outcome], **details: Any) -> RestError | None:
    """Return the error of a request in which any record has failed.

    Differs from Confluent's proxy, which responds with 200: a sender that looks only at the status would lose records.
    """
    errors = [each for each in outcomes if isinstance(each, KafkaError)]
    if not errors:
        return None
    first = as_rest_error(errors[0])
    return RestError(first.code, f"{len(errors)} of {len(outcomes)} records have failed: {first}", **details)
