"""Applies a consumer's deserializers to its records. No I/O."""

from copy import copy
from typing import Any, Literal

from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError
from client.serializers import SerializationContext, converter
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
        #: Whether records stay as they are.
        self.is_identity = key_deserializer is None and value_deserializer is None

    def with_advice(self, advice: str) -> "RecordDecoder":
        other = copy(self)
        other._advice = advice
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
            if _is_outage(cause):
                raise
            error = DeserializationError(
                ErrorCode.INVALID_RECORD,
                f"the {field} cannot be deserialized: {type(cause).__name__}: {cause}",
                subject=f"{record.topic}/{record.partition} at offset {record.offset}",
                advice=self._advice,
            )
            error.record = record
            raise error from cause


def _is_outage(error: Exception) -> bool:
    """Return whether a service of the deserializer has failed. The record may then be valid, and is not to skip."""
    # Imported late because it loads an HTTP client.
    from client.schemas.registry import SchemaRegistryError

    if isinstance(error, SchemaRegistryError):
        return error.status != 404
    return isinstance(error, ConnectionError | TimeoutError)
