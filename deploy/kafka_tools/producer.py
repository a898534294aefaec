"""kafka-console-producer: each line of the standard input is a record."""

import asyncio
import os
import sys
import threading
from collections.abc import AsyncIterator, Sequence

from blumfeld import KafkaError, Producer

from .options import Parser, ToolError, client_settings, internal, pairs

_PROPERTIES = ("parse.key", "key.separator", "ignore.error", "null.marker")
_READ_BYTES = 64 * 1024
_LINE_BYTES_MAX = 128 * 2**20


async def main(arguments: Sequence[str]) -> None:
    parser = Parser("kafka-console-producer", "produce")
    parser.add_connection(servers=["--broker-list"], file=["--producer.config"])
    parser.add_argument("--topic", required=True)
    parser.add_argument("--property", "--reader-property", action="append", default=[], help=", ".join(_PROPERTIES))
    parser.add_argument("--command-property", "--producer-property", action="append", default=[])
    parser.add_argument("--request-required-acks")
    parser.add_argument("--compression-codec", nargs="?", const="gzip")
    parser.add_argument("--sync", action="store_true")
    options = parser.parse_args(arguments)
    properties = pairs(options.property, "--property")
    if unknown := properties.keys() - _PROPERTIES:
        parser.error(f"unrecognized property: {', '.join(sorted(unknown))}")
    flags = {"acks": options.request_required_acks, "compression.type": options.compression_codec}
    given = [*options.command_property, *(f"{key}={value}" for key, value in flags.items() if value)]
    settings = client_settings(options, internal("client.config").PRODUCER_KEYS, given)
    failures: list[KafkaError] = []

    def on_delivery(_: object, error: KafkaError | None) -> None:
        if error is not None and not failures:
            failures.append(error)

    async with Producer(settings) as producer:
        number = 0
        async for line in _lines():
            number += 1
            key, value = _record(line, number, properties)
            delivery = await producer.send(options.topic, value, key=key, on_delivery=on_delivery)
            if options.sync:
                await delivery
            if failures:
                break
    if failures:
        # Differs from Kafka, whose tool logs a lost record and exits with 0.
        raise failures[0]


def _record(line: bytes, number: int, properties: dict[str, str]) -> tuple[bytes | None, bytes | None]:
    key, value = None, line
    if properties.get("parse.key", "").strip().lower() == "true":
        before, separator, after = line.partition(os.fsencode(properties.get("key.separator", "\t")))
        if separator:
            key, value = before, after
        elif properties.get("ignore.error", "").strip().lower() != "true":
            raise ToolError(f"No key separator found on line number {number}")
    null = os.fsencode(properties["null.marker"]) if "null.marker" in properties else None
    return None if key == null else key, None if value == null else value


async def _lines() -> AsyncIterator[bytes]:
    rest = b""
    while True:
        if sys.stdin.isatty():
            print(">", end="", flush=True)
        if not (chunk := await _read()):
            break
        *lines, rest = (rest + chunk).split(b"\n")
        if len(rest) > _LINE_BYTES_MAX:
            raise ToolError(f"a line is longer than {_LINE_BYTES_MAX} bytes")
        for line in lines:
            yield line.removesuffix(b"\r")
    if rest:
        yield rest


async def _read() -> bytes:
    """Read beside the event loop, which sends meanwhile. A daemon thread does not delay the exit after Ctrl-C."""
    loop = asyncio.get_running_loop()
    results: asyncio.Queue[bytes | OSError] = asyncio.Queue()

    def read() -> None:
        try:
            result: bytes | OSError = os.read(sys.stdin.fileno(), _READ_BYTES)
        except OSError as error:
            result = error
        loop.call_soon_threadsafe(results.put_nowait, result)

    threading.Thread(target=read, daemon=True).start()
    if isinstance(result := await results.get(), OSError):
        raise result
    return result
