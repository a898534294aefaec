from django.db import models
from django.db.models.functions import Now


class Order(models.Model):
    customer = models.TextField()
    cents = models.BigIntegerField()


class Total(models.Model):
    customer = models.TextField(primary_key=True)
    cents = models.BigIntegerField(default=0)


class Counted(models.Model):
    """The orders that are part of a total."""

    order_id = models.BigIntegerField(primary_key=True)


class Outbox(models.Model):
    """A record that the relay has not sent yet."""

    topic = models.TextField()
    key = models.TextField()
    value = models.JSONField(null=True)
    headers = models.JSONField()
    not_before = models.DateTimeField(db_default=Now(), db_index=True)
    #: Why the row can never be sent. Empty it to let the relay try again.
    error = models.TextField(default="")
