"""Copiers in Python: `python -m tests.interop.python_copiers CLIENT ...`; see copiers.py."""

import asyncio
import sys
from typing import Any

import aiokafka
import confluent_kafka
from aiokafka.errors import ProducerFenced
from confluent_kafka import KafkaError, KafkaException

from blumfeld import AbortableError, ErrorCode, FatalError, sync

_SESSION_TIMEOUT_MS = 6000
_HEARTBEAT_MS = 500
_TRANSACTION_TIMEOUT_MS = 10_000
_TIMEOUT_S = 30


def tell(text: object) -> None:
    print(text, flush=True)


def _reading(bootstrap: str, group: str) -> dict[str, Any]:
    return {
        "bootstrap.servers": bootstrap,
        "group.id": group,
        "session.timeout.ms": _SESSION_TIMEOUT_MS,
        "heartbeat.interval.ms": _HEARTBEAT_MS,
        "isolation.level": "read_committed",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }


def _writing(bootstrap: str, transactional_id: str) -> dict[str, Any]:
    return {
        "bootstrap.servers": bootstrap,
        "transactional.id": transactional_id,
        "transaction.timeout.ms": _TRANSACTION_TIMEOUT_MS,
    }


def blumfeld_copier(bootstrap: str, source: str, target: str, group: str, transactional_id: str, batch: int) -> None:
    try:
        with (
            sync.Consumer(_reading(bootstrap, group)) as consumer,
            sync.Producer(_writing(bootstrap, transactional_id)) as producer,
        ):
            consumer.subscribe([source])
            tell("ready")
            while True:
                _copy_with_blumfeld(consumer, producer, target, batch)
    except FatalError as error:
        if error.code not in (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH):
            raise
        tell("fenced")


def _copy_with_blumfeld(consumer: sync.Consumer, producer: sync.Producer, target: str, batch: int) -> None:
    """Copy one batch of records in a transaction."""
    records = consumer.poll(100, max_records=batch)
    if not records:
        return
    try:
        with producer.transaction():
            for record in records:
                producer.send(target, record.value, key=record.key, partition=record.partition)
            producer.send_offsets(consumer.consumed(), consumer.group_metadata)
        tell(len(records))
    except AbortableError as error:
        print(error, file=sys.stderr, flush=True)
        consumer.seek_to_committed()


def confluent_copier(bootstrap: str, source: str, target: str, group: str, transactional_id: str, batch: int) -> None:
    consumer = confluent_kafka.Consumer(_reading(bootstrap, group))
    consumer.subscribe([source])
    while True:
        producer = confluent_kafka.Producer(_writing(bootstrap, transactional_id))
        try:
            producer.init_transactions(_TIMEOUT_S)
            tell("ready")
            while True:
                _copy_with_confluent(consumer, producer, target, batch)
        except KafkaException as raised:
            error = raised.args[0]
            if error.code() == KafkaError._FENCED:
                tell("fenced")
                return
            print(error, file=sys.stderr, flush=True)
            _rewind_confluent(consumer)


def _copy_with_confluent(consumer: Any, producer: Any, target: str, batch: int) -> None:
    """Copy one batch of records in a transaction. Raises KafkaException after a fatal producer error."""
    messages = [message for message in consumer.consume(batch, 0.1) if message.error() is None]
    if not messages:
        return
    producer.begin_transaction()
    try:
        for message in messages:
            producer.produce(target, message.value(), message.key(), partition=message.partition())
        producer.send_offsets_to_transaction(
            consumer.position(consumer.assignment()), consumer.consumer_group_metadata(), _TIMEOUT_S
        )
        while True:
            try:
                producer.commit_transaction(_TIMEOUT_S)
                break
            except KafkaException as raised:
                if not raised.args[0].retriable():
                    raise
        tell(len(messages))
    except KafkaException as raised:
        if raised.args[0].fatal():
            raise
        print(raised.args[0], file=sys.stderr, flush=True)
        producer.abort_transaction(_TIMEOUT_S)
        _rewind_confluent(consumer)


def _rewind_confluent(consumer: Any) -> None:
    """Seek back to the group's committed offsets."""
    for partition in consumer.committed(consumer.assignment(), _TIMEOUT_S):
        if partition.offset < 0:
            partition.offset = confluent_kafka.OFFSET_BEGINNING
        consumer.seek(partition)


def aiokafka_copier(bootstrap: str, source: str, target: str, group: str, transactional_id: str, batch: int) -> None:
    asyncio.run(_copy_with_aiokafka(bootstrap, source, target, group, transactional_id, batch))


async def _copy_with_aiokafka(
    bootstrap: str, source: str, target: str, group: str, transactional_id: str, batch: int
) -> None:
    in_transaction = asyncio.Lock()

    class Listener(aiokafka.ConsumerRebalanceListener):
        """After a rebalance, aiokafka resumes at the committed offsets, without waiting for an open transaction."""

        async def on_partitions_revoked(self, revoked: object) -> None:
            async with in_transaction:
                pass

        async def on_partitions_assigned(self, assigned: object) -> None:
            pass

    consumer = aiokafka.AIOKafkaConsumer(
        bootstrap_servers=bootstrap.split(","),
        group_id=group,
        session_timeout_ms=_SESSION_TIMEOUT_MS,
        heartbeat_interval_ms=_HEARTBEAT_MS,
        isolation_level="read_committed",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        # aiokafka 0.14 keeps asking a former leader for a partition's first offset until its metadata expires.
        metadata_max_age_ms=5000,
    )
    consumer.subscribe([source], listener=Listener())
    await consumer.start()
    while True:
        producer = aiokafka.AIOKafkaProducer(
            bootstrap_servers=bootstrap.split(","),
            transactional_id=transactional_id,
            transaction_timeout_ms=_TRANSACTION_TIMEOUT_MS,
        )
        try:
            await producer.start()
            tell("ready")
            while True:
                batches = await consumer.getmany(timeout_ms=100, max_records=batch)
                if not batches:
                    continue
                async with in_transaction, producer.transaction():
                    offsets = {}
                    for partition, records in batches.items():
                        for record in records:
                            await producer.send(target, record.value, record.key, partition=partition.partition)
                        offsets[partition] = records[-1].offset + 1
                    await producer.send_offsets_to_transaction(offsets, group)
                tell(sum(map(len, batches.values())))
        except ProducerFenced:
            tell("fenced")
            return
        except aiokafka.errors.KafkaError as error:
            print(repr(error), file=sys.stderr, flush=True)
            await producer.stop()
            for partition in consumer.assignment():
                committed = await consumer.committed(partition)
                if committed is None:
                    await consumer.seek_to_beginning(partition)
                else:
                    consumer.seek(partition, committed)


COPIERS = {"confluent-kafka": confluent_copier, "aiokafka": aiokafka_copier, "blumfeld": blumfeld_copier}

if __name__ == "__main__":
    client, *rest, size = sys.argv[1:]
    COPIERS[client](*rest, int(size))
