"""Publishes a record if and only if a database transaction commits: at least once, and in order for each key."""

import logging
import signal
import threading
from datetime import timedelta

from django.db import InterfaceError, OperationalError, connection, transaction
from django.db.models.functions import Now
from opentelemetry import propagate
from pydantic import BaseModel

from blumfeld import Avro, ErrorCode, KafkaError, SchemaRegistryError, load_settings
from blumfeld.sync import Producer
from shop.events import MODELS
from shop.models import Outbox

log = logging.getLogger(__name__)
NEVER_ACCEPTED = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE, ErrorCode.INVALID_RECORD)


def publish(topic: str, key: str, value: BaseModel | None, delay: timedelta = timedelta()) -> None:
    """Call this inside the transaction that makes the change. A delayed record is not ordered with the others."""
    propagate.inject(headers := {})
    with transaction.atomic(savepoint=False), connection.cursor() as cursor:
        # A row gets its id before its commit. With this lock, the rows of one key commit in the order of their ids.
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext(%s), hashtext(%s))", [topic, key])
        fields = None if value is None else value.model_dump(mode="json")
        Outbox.objects.create(topic=topic, key=key, value=fields, headers=headers, not_before=Now() + delay)


def relay() -> None:
    settings, stopped = load_settings(), threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopped.set())
    serializers = {topic: Avro(settings.registry, model, register=False) for topic, model in MODELS.items()}
    with Producer(settings.producer, value_serializer=serializers, enable_tracing=True) as producer:
        while not stopped.is_set():
            try:
                pause_s = send_due_rows(producer)
            except (OperationalError, InterfaceError) as error:
                log.warning("the relay will try again: %s", error)
                connection.close()
                pause_s = 1
            stopped.wait(pause_s)


@transaction.atomic
def send_due_rows(producer: Producer) -> float:
    """Return the seconds until the next call. After a crash, rows that were sent but not deleted are sent again."""
    # A second relay waits for these locks. With SKIP LOCKED, it would pass the earlier rows of a key.
    due = Outbox.objects.select_for_update().filter(error="", not_before__lte=Now()).order_by("id")[:500]
    # Only the oldest row of each key is sent, so that no row passes one whose send fails.
    oldest = {(row.topic, row.key): row for row in reversed(list(due))}
    sends = {}
    waiting_topics: dict[str, BaseException] = {}
    for row in oldest.values():
        try:
            if row.topic not in waiting_topics:
                value = None if row.value is None else MODELS[row.topic].model_validate(row.value)
                sends[row] = producer.send(row.topic, value, key=row.key, headers=row.headers)
        except (KeyError, TypeError, ValueError, KafkaError, SchemaRegistryError) as error:
            on_failure(row, error, waiting_topics)
    # A failure must not end the transaction, or each attempt would repeat the rows that were acknowledged.
    acknowledged = [row.id for row, send in sends.items() if send.exception() is None]
    Outbox.objects.filter(id__in=acknowledged).delete()
    for row, send in sends.items():
        if (failure := send.exception()) is not None:
            on_failure(row, failure, waiting_topics)
    for topic, reason in waiting_topics.items():
        log.warning("the relay will try again to write to %s: %s", topic, reason)
    return 0 if acknowledged else 1 if waiting_topics else 0.1


def on_failure(row: Outbox, error: BaseException, waiting_topics: dict[str, BaseException]) -> None:
    """An outage, a missing schema or a missing permission ends, so it sets no row aside."""
    if isinstance(error, SchemaRegistryError) or (isinstance(error, KafkaError) and error.code not in NEVER_ACCEPTED):
        waiting_topics[row.topic] = error
    else:
        log.error("outbox row %d can never be sent, and is set aside: %r", row.id, error)
        Outbox.objects.filter(id=row.id).update(error=repr(error))
