"""Shows a value as text for a repair, and turns the changed text into bytes with the value's own schema."""

from collections.abc import Callable
from functools import lru_cache
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import Decoded, json_encoder
from tools.registry_target import RegistryTarget
from tools.search.decoding import Outcome

_ENCODERS_MAX: Final = 100


class EditError(Exception):
    """A value cannot be changed. The message names the record and the cure."""

    def __init__(self, record: ConsumerRecord, problem: str) -> None:
        super().__init__(f"the value of {record.topic}/{record.partition} at offset {record.offset} {problem}")


def editable_text(record: ConsumerRecord, decoded: Outcome) -> str:
    """Raises EditError."""
    if isinstance(decoded, Decoded):
        if any(name == "__value_schema_id" for name, _ in record.headers):
            raise EditError(record, "has its schema id in a header, so it cannot be changed -> send it as it is")
        return decoded.text
    try:
        if record.value is not None and b"\0" not in record.value:
            return record.value.decode()
    except UnicodeDecodeError:
        pass
    reason = f": {decoded}" if isinstance(decoded, str) else ""
    raise EditError(record, f"is not text{reason} -> name the registry that has its schema, or leave the record out")


class ValueEncoder:
    def __init__(self, registry: RegistryTarget) -> None:
        def encoder(schema_id: int, message: str | None, topic: str) -> Callable[[bytes], bytes]:
            return json_encoder(registry.open(), schema_id, message, read_as=f"{topic}-value")

        self._encoder = lru_cache(_ENCODERS_MAX)(encoder)

    def encode(self, record: ConsumerRecord, decoded: Outcome, text: bytes) -> bytes:
        """It blocks while it fetches a schema. Raises EditError and SchemaRegistryError."""
        if not isinstance(decoded, Decoded):
            return text
        try:
            return self._encoder(int(decoded.schema_id), decoded.message, record.topic)(text)
        except ValueError as error:
            raise EditError(record, f"no longer fits its schema {decoded.schema_id}: {error}") from None
