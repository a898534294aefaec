"""The handlers of the two consumers. Each runs in several threads, and may get a record more than once."""

import os
from smtplib import SMTPRecipientsRefused

from django.core.mail import send_mail
from django.db import InterfaceError, OperationalError, connection, transaction
from django.db.models import F

from blumfeld import Avro, BadRecord, ConsumerRecord, RetryLater, ShareRecord, load_settings
from blumfeld.sync import Consumer, ShareConsumer
from shop.events import Email, OrderPlaced
from shop.models import Counted, Total


def add_to_total(record: ConsumerRecord[bytes, OrderPlaced]) -> None:
    if (order := record.value) is None:
        raise BadRecord("the record has no order")
    try:
        # The order's id is stored in the same transaction as the total, so a repeated record changes nothing.
        with transaction.atomic():
            _, is_new = Counted.objects.get_or_create(order_id=order.id)
            if is_new:
                Total.objects.get_or_create(customer=order.customer)
                Total.objects.filter(customer=order.customer).update(cents=F("cents") + order.cents)
    except (OperationalError, InterfaceError) as error:
        # Outside a request, Django never replaces this thread's broken connection by itself.
        connection.close()
        raise RetryLater(f"the database is down: {error}") from error


def totals() -> None:
    settings = load_settings()
    orders = Avro(settings.registry, OrderPlaced)
    with Consumer(settings.consumer, group_id="totals", value_deserializer=orders, enable_tracing=True) as consumer:
        consumer.subscribe("orders")
        consumer.run(add_to_total, dead_letter_topic="orders.dead", health_listener=os.environ.get("HEALTH"))


def send_email(job: ShareRecord[bytes, Email]) -> None:
    """A mail server has no transactions, so after a crash a customer may get an e-mail twice."""
    if (email := job.value) is None:
        raise BadRecord("the job has no e-mail")
    try:
        send_mail(email.subject, "", "shop@example.com", [email.to])
    except SMTPRecipientsRefused as error:
        is_final = all(code >= 500 for code, _ in error.recipients.values())
        raise (BadRecord if is_final else RetryLater)(f"the address is refused: {error}") from None
    except OSError as error:
        raise RetryLater(f"the mail server is down: {error}") from error


def mailer() -> None:
    settings = load_settings()
    emails = Avro(settings.registry, Email)
    with ShareConsumer(
        settings.share_consumer, group_id="mailer", value_deserializer=emails, enable_tracing=True
    ) as queue:
        queue.subscribe("emails")
        queue.run(send_email, health_listener=os.environ.get("HEALTH"))
