"""Applies a consumer's deserializers to its records. No I/O."""

from copy import copy
from typing import Any, Literal

from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError, RetryLater
from client.serializers import SerializationContext, converter
from client.wording import describe_exception
from cluster.errors import ErrorCode


class DeserializationError(ClientError):
    """A deserializer has failed for `record`, whose key and value are bytes. Its exception is the `__cause__`."""

    record: ConsumerRecord


class RecordDecoder:
    """`advice` tells the program how to get past a record that cannot be decoded. The constructor raises TypeError."""

    def __init__(self, key_deserializer: object, value_deserializer: object, advice: str) -> None:
        self._deserializers = {
            "key": converter("key_deserializer", key_deserializer, "deserialize"),
            "value": converter("value_deserializer", value_deserializer, "deserialize"),
        }
        self._advice = advice
        self._is_for_run = False
        #: Whether records stay as they are.
        self.is_identity = key_deserializer is None and value_deserializer is None

    def for_run(self) -> "RecordDecoder":
        """Return a decoder that raises RetryLater for an outage."""
        other = copy(self)
        other._advice, other._is_for_run = "check the record's producer and the deserializer", True
        return other

    def decode(self, record: ConsumerRecord) -> ConsumerRecord[Any, Any]:
        """Raises DeserializationError."""
        return record._replace(key=self.decode_field(record, "key"), value=self.decode_field(record, "value"))

    def decode_field(self, record: ConsumerRecord, field: Literal["key", "value"]) -> Any:
        """Raises DeserializationError."""
        data, deserialize = getattr(record, field), self._deserializers[field]
        if data is None or deserialize is None:
            return data
        try:
            return deserialize(data, SerializationContext(record.topic, field, record.headers))
        except Exception as cause:
            if isinstance(cause, ConnectionError | TimeoutError | RetryLater) or _is_registry_outage(cause):
                if self._is_for_run:
                    raise RetryLater(f"the {field} cannot be deserialized: {describe_exception(cause)}") from cause
                raise
            error = DeserializationError(
                ErrorCode.INVALID_RECORD,
                f"the {field} cannot be deserialized: {type(cause).__name__}: {cause}",
                subject=f"{record.topic}/{record.partition} at offset {record.offset}",
                advice=self._advice,
            )
            error.record = record
            raise error from cause


def _is_registry_outage(error: BaseException) -> bool:
    """Return whether a schema registry has failed or refused the client. The record may then be valid."""
    # Imported late because it loads an HTTP client.
    from client.schemas.registry import SchemaRegistryError

    # Only a registry's own 404 has a longer code. A proxy without a backend may also respond with that status.
    return isinstance(error, SchemaRegistryError) and (error.status != 404 or error.error_code == 404)
