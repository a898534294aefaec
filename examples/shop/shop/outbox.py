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
                if not send_due_rows(producer):
                    stopped.wait(0.1)
            except (OperationalError, InterfaceError, KafkaError, SchemaRegistryError) as error:
                log.warning("the relay will try again: %s", error)
                connection.close()
                stopped.wait(1)


@transaction.atomic
def send_due_rows(producer: Producer) -> int:
    """A row is deleted only after its record is acknowledged. After a crash in between, it is sent again."""
    # A second relay waits for these locks. With SKIP LOCKED, it would pass the earlier rows of a key.
    due = Outbox.objects.select_for_update().filter(error="", not_before__lte=Now()).order_by("id")[:500]
    # Only the oldest row of each key is sent, so that no row passes one whose send fails.
    oldest = {(row.topic, row.key): row for row in reversed(list(due))}
    sends = {}
    for row in oldest.values():
        try:
            value = None if row.value is None else MODELS[row.topic].model_validate(row.value)
            sends[row] = producer.send(row.topic, value, key=row.key, headers=row.headers)
        except (KeyError, TypeError, ValueError, KafkaError) as error:
            set_aside_or_raise(row, error)
    errors = {row: send.exception() for row, send in sends.items()}
    for row, error in errors.items():
        if error is not None:
            set_aside_or_raise(row, error)
    Outbox.objects.filter(id__in=[row.id for row, error in errors.items() if error is None]).delete()
    return len(oldest)


def set_aside_or_raise(row: Outbox, error: BaseException) -> None:
    """An outage or a missing permission ends, so it sets no row aside."""
    if isinstance(error, KafkaError) and error.code not in NEVER_ACCEPTED:
        raise error
    log.error("outbox row %d can never be sent, and is set aside: %r", row.id, error)
    Outbox.objects.filter(id=row.id).update(error=repr(error))
