"""kafka-console-consumer: prints each record as a line."""

import argparse
import os
import random
import sys
import time
from collections.abc import Sequence

from blumfeld import Consumer, ConsumerRecord, TimestampType, TopicPartition

from .options import Parser, client_settings, internal, pairs
from .topics import topic_pattern

#: In the order in which they are printed.
_FIELDS = ("timestamp", "partition", "offset", "headers", "key", "value")
_PROPERTIES = (*(f"print.{each}" for each in _FIELDS), "key.separator", "line.separator", "null.literal")
_STRING_DESERIALIZER = "org.apache.kafka.common.serialization.StringDeserializer"
_KAFKA_DEFAULTS = {"isolation.level": "read_uncommitted", "auto.offset.reset": "latest"}
_POLL_MS = 200
_POLL_RECORDS = 500


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = Parser("kafka-console-consumer", "consume")
    parser.add_connection(file=["--consumer.config"])
    topics = parser.add_mutually_exclusive_group(required=True)
    topics.add_argument("--topic")
    topics.add_argument("--include", "--whitelist")
    parser.add_argument("--from-beginning", action="store_true")
    parser.add_argument("--group")
    parser.add_argument("--partition", type=int)
    parser.add_argument("--offset", help="a number, earliest or latest")
    parser.add_argument("--max-messages", type=int, default=-1)
    parser.add_argument("--timeout-ms", type=int, default=-1)
    parser.add_argument("--isolation-level")
    parser.add_argument("--property", "--formatter-property", action="append", default=[], help=", ".join(_PROPERTIES))
    parser.add_argument("--command-property", "--consumer-property", action="append", default=[])
    options = parser.parse_args(arguments)
    options.property = pairs(options.property, "--property")
    if unknown := [k for k, v in options.property.items() if k not in _PROPERTIES and v != _STRING_DESERIALIZER]:
        parser.error(f"unrecognized property: {', '.join(unknown)}")
    if options.partition is not None and (options.group or not options.topic):
        parser.error("--partition needs --topic, and cannot be used with --group")
    if options.offset and (options.partition is None or options.from_beginning):
        parser.error("--offset needs --partition, and cannot be used with --from-beginning")
    if options.offset and not (options.offset.isdigit() or options.offset in ("earliest", "latest")):
        parser.error("--offset takes a number, earliest or latest")
    return options


async def main(arguments: Sequence[str]) -> None:
    options = parse(arguments)
    flags = {
        "group.id": options.group,
        "isolation.level": options.isolation_level,
        "auto.offset.reset": (options.from_beginning or options.offset == "earliest") and "earliest",
    }
    given = [*options.command_property, *(f"{key}={value}" for key, value in flags.items() if value)]
    settings = _KAFKA_DEFAULTS | client_settings(options, internal("client.config").CONSUMER_KEYS, given)
    if "group.id" not in settings:
        settings = {
            "enable.auto.commit": "false",
            **settings,
            "group.id": f"console-consumer-{random.randrange(10**5)}",
        }
    async with Consumer(settings) as consumer:
        if options.partition is None:
            consumer.subscribe([options.topic] if options.topic else topic_pattern(options.include))
        else:
            consumer.assign([partition := TopicPartition(options.topic, options.partition)])
            if (options.offset or "").isdigit():
                consumer.seek(partition, int(options.offset))
        await _print_records(consumer, options)
        if str(settings.get("enable.auto.commit", "true")).lower() == "true":
            await consumer.commit()


async def _print_records(consumer: Consumer, options: argparse.Namespace) -> None:
    printed, last_s = 0, time.monotonic()
    try:
        while printed != options.max_messages:
            left = options.max_messages - printed if options.max_messages > 0 else _POLL_RECORDS
            records = await consumer.poll(_POLL_MS, max_records=min(left, _POLL_RECORDS))
            sys.stdout.buffer.writelines(_line(each, options.property) for each in records)
            sys.stdout.buffer.flush()
            printed += len(records)
            if records:
                last_s = time.monotonic()
            elif 0 <= options.timeout_ms <= (time.monotonic() - last_s) * 1000:
                break
    finally:
        print(f"Processed a total of {printed} messages", file=sys.stderr)


def _line(record: ConsumerRecord, properties: dict[str, str]) -> bytes:
    def shown(value: bytes | None) -> bytes:
        return os.fsencode(properties.get("null.literal", "null")) if value is None else value

    kind = "LogAppendTime" if record.timestamp_type is TimestampType.LOG_APPEND_TIME else "CreateTime"
    fields = {
        "timestamp": f"{kind}:{record.timestamp}".encode(),
        "partition": b"Partition:%d" % record.partition,
        "offset": b"Offset:%d" % record.offset,
        "headers": b",".join(key.encode() + b":" + shown(value) for key, value in record.headers) or b"NO_HEADERS",
        "key": shown(record.key),
        "value": shown(record.value),
    }
    wanted = (each for each in _FIELDS if properties.get(f"print.{each}", str(each == "value")).lower() == "true")
    line = os.fsencode(properties.get("key.separator", "\t")).join(fields[each] for each in wanted)
    return line + os.fsencode(properties.get("line.separator", "\n"))
