"""Implements `group redrive`: sends a share group's dead letters back to the partitions that they came from.

The progress is kept as the committed offsets of a consumer group, so a second run sends only new dead letters. It is
committed after the records are acknowledged, so an interrupted run may send some twice, and loses none.
"""

import sys
from collections.abc import AsyncIterator
from typing import Final, NamedTuple

from cli.connection import open_admin
from cli.failures import CommandFailed
from cli.group.dead_letters import TOPIC_KEY
from cli.options import Target
from cli.output import count
from cli.terminal import echo
from client.admin.admin import ConfigResource, ResourceType
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import timed_out
from client.producer.delivery import Delivery
from client.producer.producer import Producer
from cluster.diagnostics.printable import one_line
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.replay.ledger import REDRIVE_GROUP_PREFIX, Ledger
from tools.replay.originals import read_original

_HEADER_PREFIX: Final = "__dlq.errors."
_LETTERS_PER_COMMIT: Final = 500
#: A fetch at the end of a partition delays the next one on its connection by this time.
_FETCH_WAIT_MS: Final = 10
_REQUEST_BYTES_MAX: Final = 100 * 2**20


class Origin(NamedTuple):
    """Where a dead letter's record came from."""

    group_id: str
    partition: TopicPartition
    offset: int


def origin_of(letter: ConsumerRecord) -> Origin | None:
    """Return what the headers say, or None if the record is not a dead letter."""
    headers = dict(letter.headers)
    try:
        group_id, topic, number, offset = (
            (headers[_HEADER_PREFIX + name] or b"").decode() for name in ("group", "topic", "partition", "offset")
        )
        return Origin(group_id, TopicPartition(topic, int(number)), int(offset))
    except (KeyError, ValueError):
        return None


async def redrive(target: Target, group_id: str, *, dry_run: bool) -> None:
    topic = await _dead_letter_topic(target, group_id)
    reading = target.config(
        allow_auto_create_topics=False, auto_offset_reset="earliest", fetch_max_wait_ms=_FETCH_WAIT_MS
    )
    progress = {"group.id": REDRIVE_GROUP_PREFIX + group_id, "enable.auto.commit": "false"}
    writing = target.config(
        max_block_ms=target.timeout_ms, delivery_timeout_ms=target.timeout_ms, max_request_size=_REQUEST_BYTES_MAX
    )
    sent = lost = 0
    replayed = await _replayed(target, topic)
    async with (
        Consumer({**reading, **progress}) as letters,
        Consumer({**reading, "max.partition.fetch.bytes": 1}) as queue,
        Producer(writing) as producer,
    ):
        async for batch in _read_to_end(letters, topic, target.timeout_ms):
            deliveries = []
            for letter in batch:
                origin = origin_of(letter)
                if origin is None or origin.group_id != group_id or (replayed is not None and replayed.has(letter)):
                    continue
                job: ConsumerRecord | None = letter
                if letter.key is None and letter.value is None:
                    job = await read_original(
                        queue, origin.partition, origin.offset, letter.timestamp, target.timeout_ms
                    )
                if job is None:
                    lost += 1
                    place = f"{origin.partition.topic}/{origin.partition.partition} at offset {origin.offset}"
                    echo(one_line(f"{place} no longer exists, and its dead letter has no copy"), err=True)
                    continue
                sent += 1
                if not dry_run:
                    deliveries.append(await _send(producer, job, origin.partition))
            for delivery in deliveries:
                await delivery
            if not dry_run:
                await letters.commit({TopicPartition(each.topic, each.partition): each.offset + 1 for each in batch})
            if sys.stderr.isatty() and len(batch) == _LETTERS_PER_COMMIT:
                echo(f"{count(sent, 'dead letter')} so far", err=True)
    echo(
        one_line(f"{'would send' if dry_run else 'sent'} {count(sent, 'dead letter')} of {group_id} back from {topic}")
    )
    if lost:
        raise CommandFailed(
            f"{count(lost, 'record')} could not be sent -> keep copies in future: "
            f"blumfeld group config {one_line(group_id)} --set errors.deadletterqueue.copy.record.enable=true"
        )


async def _dead_letter_topic(target: Target, group_id: str) -> str:
    resource = ConfigResource(ResourceType.GROUP, group_id)
    async with open_admin(target) as admin:
        entries = (await admin.describe_configs([resource], names=(TOPIC_KEY,)))[resource]
    if isinstance(entries, KafkaError):
        raise entries
    topic = next((entry.value for entry in entries if entry.name == TOPIC_KEY), None)
    if not topic:
        raise CommandFailed(
            one_line(f"{group_id} has no dead-letter topic -> blumfeld group config {group_id} --set {TOPIC_KEY}=TOPIC")
        )
    return topic


async def _read_to_end(consumer: Consumer, topic: str, timeout_ms: int) -> AsyncIterator[list[ConsumerRecord]]:
    """Yield the records up to the present end, so that a job that fails again is not sent back again and again."""
    partitions = [TopicPartition(topic, number) for number in (await consumer.partitions_for(topic)).partitions]
    for partition, end_offset in (await consumer.end_offsets(partitions)).items():
        consumer.assign([partition])
        while await consumer.position(partition) < end_offset:
            records = await _poll(consumer, partition, _LETTERS_PER_COMMIT, timeout_ms)
            if batch := [record for record in records if record.offset < end_offset]:
                yield batch


async def _replayed(target: Target, topic: str) -> Ledger | None:
    """Return what `replay` has sent back, or None if the user may not read that."""
    settings = target.config(
        allow_auto_create_topics=False, fetch_max_wait_ms=_FETCH_WAIT_MS, isolation_level="read_committed"
    )
    async with open_admin(target) as admin, Consumer(settings) as consumer:
        ledger = Ledger(await consumer.partitions_for(topic))
        try:
            async for _ in ledger.load(admin, consumer, target.timeout_ms, waits=False):
                pass
        except KafkaError as error:
            if error.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                return None
            raise
    return ledger


async def _poll(
    consumer: Consumer, partition: TopicPartition, records_max: int, timeout_ms: int
) -> list[ConsumerRecord]:
    """Return records, or none if the position has moved past offsets without records. Raises KafkaError."""
    position = await consumer.position(partition)
    records = await consumer.poll(timeout_ms, max_records=records_max)
    if not records and await consumer.position(partition) == position:
        raise timed_out(f"{partition.topic}/{partition.partition}", f"offset {position} could not be read")
    return records


async def _send(producer: Producer, job: ConsumerRecord, partition: TopicPartition) -> Delivery:
    headers = [header for header in job.headers if not header[0].startswith(_HEADER_PREFIX)]
    # A topic that was created again may have fewer partitions.
    exists = partition.partition in (await producer.partitions_for(partition.topic)).partitions
    number = partition.partition if exists else None
    return await producer.send(partition.topic, job.value, key=job.key, partition=number, headers=headers)
