"""Members of consumer groups in Python: `python -m tests.interop.python_members CLIENT ...`; see members.py."""

import asyncio
import json
import os
import sys
import threading
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

import aiokafka
import confluent_kafka
import kafka
from aiokafka.abc import ConsumerRebalanceListener as AiokafkaListener
from kafka.consumer.subscription_state import ConsumerRebalanceListener as KafkaPythonListener

_HEARTBEAT_MS = 500
_POLL_MS = 100
_RECORDS_MAX = 20


def _session_timeout_ms(instance: str | None) -> int:
    return 6_000 if instance is None else 30_000


class EventPrinter:
    """Prints a member's events and tracks its assignment."""

    def __init__(self) -> None:
        self._owned: set[int] = set()
        self.closing = threading.Event()
        threading.Thread(target=self._wait_for_end, daemon=True).start()

    def _wait_for_end(self) -> None:
        sys.stdin.read()
        self.closing.set()

    def assigned(self, partitions: Iterable[Any]) -> None:
        self._owned.update(partition.partition for partition in partitions)
        self._tell_owned()

    def revoked(self, partitions: Iterable[Any]) -> None:
        self._owned.difference_update(partition.partition for partition in partitions)
        self._tell_owned()

    def _tell_owned(self) -> None:
        self._tell(event="assigned", partitions=sorted(self._owned))

    def record(self, partition: int, offset: int, value: bytes) -> None:
        self._tell(event="record", partition=partition, offset=offset, value=int(value))

    def committed(self, offsets: dict[int, int]) -> None:
        """Print the committed offset of each partition."""
        for partition, offset in sorted(offsets.items()):
            self._tell(event="committed", partition=partition, offset=offset)

    def refused(self, error: Exception) -> None:
        self._tell(event="refused", error=repr(error))

    def _tell(self, **fields: object) -> None:
        print(json.dumps(fields), flush=True)


def confluent_member(
    bootstrap: str, topic: str, group: str, instance: str | None, strategy: str = "range,roundrobin"
) -> None:
    printer = EventPrinter()
    config: dict[str, Any] = {
        "bootstrap.servers": bootstrap,
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    if os.environ.get("GROUP_PROTOCOL") == "consumer":
        config["group.protocol"] = "consumer"
    else:
        config["session.timeout.ms"] = _session_timeout_ms(instance)
        config["heartbeat.interval.ms"] = _HEARTBEAT_MS
        config["partition.assignment.strategy"] = strategy
    if instance is not None:
        config["group.instance.id"] = instance
    consumer = confluent_kafka.Consumer(config)
    consumer.subscribe(
        [topic],
        on_assign=lambda _, partitions: printer.assigned(partitions),
        on_revoke=lambda _, partitions: printer.revoked(partitions),
    )
    while not printer.closing.is_set():
        messages = [message for message in consumer.consume(_RECORDS_MAX, _POLL_MS / 1000) if message.error() is None]
        for message in messages:
            printer.record(message.partition() or 0, message.offset() or 0, message.value() or b"")
        if messages:
            try:
                offsets = consumer.commit(asynchronous=False)
                printer.committed({item.partition: item.offset for item in offsets or () if item.error is None})
            except confluent_kafka.KafkaException as error:
                printer.refused(error)
    consumer.close()


def cooperative_confluent_member(bootstrap: str, topic: str, group: str, instance: str | None) -> None:
    confluent_member(bootstrap, topic, group, instance, "cooperative-sticky")


def load_partitions(consumer: kafka.KafkaConsumer, topic: str) -> None:
    """Call this before the first poll, which otherwise may assign no partitions, and must then join again.

    kafka-python 3.0 never completes that second join if a poll times out during it, and sends no more heartbeats.
    """
    assert consumer.partitions_for_topic(topic)


def kafka_python_member(bootstrap: str, topic: str, group: str, instance: str | None) -> None:
    printer = EventPrinter()

    class Listener(KafkaPythonListener):  # type: ignore[misc]
        def on_partitions_assigned(self, assigned: Any) -> None:
            printer.assigned(assigned)

        def on_partitions_revoked(self, revoked: Any) -> None:
            printer.revoked(revoked)

    consumer = kafka.KafkaConsumer(
        bootstrap_servers=bootstrap.split(","),
        group_id=group,
        group_instance_id=instance,
        session_timeout_ms=_session_timeout_ms(instance),
        heartbeat_interval_ms=_HEARTBEAT_MS,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    consumer.subscribe([topic], listener=Listener())
    load_partitions(consumer, topic)
    if instance is not None:
        # kafka-python 3.0 repeats a join that completes between two polls, and a leader's second join is a rebalance.
        consumer._coordinator.ensure_active_group()
    while not printer.closing.is_set():
        try:
            batches = consumer.poll(_POLL_MS, max_records=_RECORDS_MAX)
        except kafka.errors.UnknownBrokerIdError:
            # kafka-python chooses a leader, and sends ListOffsets after newer metadata has removed that broker.
            continue
        for records in batches.values():
            for record in records:
                printer.record(record.partition, record.offset, record.value)
        if batches:
            try:
                consumer.commit()
                printer.committed({item.partition: records[-1].offset + 1 for item, records in batches.items()})
            except kafka.errors.KafkaError as error:
                printer.refused(error)
    consumer.close()


def aiokafka_member(bootstrap: str, topic: str, group: str, instance: str | None) -> None:
    asyncio.run(_aiokafka_member(bootstrap, topic, group, instance))


async def _aiokafka_member(bootstrap: str, topic: str, group: str, instance: str | None) -> None:
    printer = EventPrinter()

    class Listener(AiokafkaListener):  # type: ignore[misc]
        async def on_partitions_assigned(self, assigned: Any) -> None:
            printer.assigned(assigned)

        async def on_partitions_revoked(self, revoked: Any) -> None:
            printer.revoked(revoked)

    consumer = aiokafka.AIOKafkaConsumer(
        bootstrap_servers=bootstrap.split(","),
        group_id=group,
        group_instance_id=instance,
        session_timeout_ms=_session_timeout_ms(instance),
        heartbeat_interval_ms=_HEARTBEAT_MS,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    consumer.subscribe([topic], listener=Listener())
    await consumer.start()
    while not printer.closing.is_set():
        batches = await consumer.getmany(timeout_ms=_POLL_MS, max_records=_RECORDS_MAX)
        for records in batches.values():
            for record in records:
                printer.record(record.partition, record.offset, record.value)
        if batches:
            try:
                await consumer.commit()
                printer.committed({item.partition: records[-1].offset + 1 for item, records in batches.items()})
            except aiokafka.errors.KafkaError as error:
                printer.refused(error)
    # If a fetch's broker died, aiokafka leaks that fetch's cancellation to the caller of `stop`.
    with suppress(asyncio.CancelledError):
        await consumer.stop()


MEMBERS = {
    "confluent-kafka": confluent_member,
    "confluent-kafka, cooperative": cooperative_confluent_member,
    "kafka-python": kafka_python_member,
    "aiokafka": aiokafka_member,
}

if __name__ == "__main__":
    client, *rest = sys.argv[1:]
    bootstrap, topic, group = rest[:3]
    MEMBERS[client](bootstrap, topic, group, rest[3] if len(rest) > 3 else None)
