"""Converts keys and values with the schema registry. The registry's client blocks, so all of it runs in threads."""

import asyncio
import threading
import time
from collections.abc import Callable
from typing import Final, NamedTuple, TypeVar

from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import JsonDecoder, RegistryUnavailable, json_encoder
from client.schemas.registry import SchemaRegistry, SchemaText
from cluster.config.values import ConfigError
from tools.registry_target import RegistryTarget
from tools.rest import json_text
from tools.rest.errors import Code, RestError
from tools.rest.formats import Encoder

ResultT = TypeVar("ResultT")

#: Schemas are kept this long, because a subject gets new versions, and a registry that is emptied reuses its ids.
_KEPT_S: Final = 30.0
_ENCODERS_MAX: Final = 100


class SchemaChoice(NamedTuple):
    """A schema to register under `subject`, or else an id, a version of `subject`, or its latest version."""

    subject: str
    schema: SchemaText | None = None
    schema_id: int | None = None
    version: int | None = None


class SchemaEncoder(NamedTuple):
    schema_id: int
    schema_type: str
    encode: Encoder


class Schemas:
    """The schemas that one caller has used. Only the work that is passed to `run` may call the other methods."""

    def __init__(self, target: RegistryTarget) -> None:
        self._target = target
        self._client: SchemaRegistry | None = None
        self._expires_s = 0.0
        self._encoders: dict[SchemaChoice, SchemaEncoder] = {}
        self._decoders: dict[str, JsonDecoder] = {}
        self._turn = asyncio.Lock()
        #: A thread goes on when its request is cancelled.
        self._lock = threading.Lock()

    async def run(self, work: Callable[[], ResultT]) -> ResultT:
        def locked() -> ResultT:
            with self._lock:
                return work()

        async with self._turn:
            return await asyncio.to_thread(locked)

    def encoder(self, choice: SchemaChoice) -> SchemaEncoder:
        """Raises RestError and SchemaRegistryError."""
        registry = self._registry()
        if choice not in self._encoders:
            if len(self._encoders) == _ENCODERS_MAX:
                self._encoders.clear()
            self._encoders[choice] = _new_encoder(registry, choice)
        return self._encoders[choice]

    def decode(self, record: ConsumerRecord, field: str) -> bytes:
        """Return the key or the value as JSON. Raises ValueError, and RestError if the registry is unavailable."""
        registry = self._registry()
        if field not in self._decoders:
            self._decoders[field] = JsonDecoder(registry, field, uses_avro_encoding=True)
        try:
            # Eight bytes that start with a zero may be a long, which many keys are.
            decoded = self._decoders[field].decode(
                getattr(record, field), record.headers, record.topic, is_certain=field == "value"
            )
        except RegistryUnavailable as error:
            raise RestError(Code.KAFKA_RETRIABLE, str(error)) from None
        if decoded is None:
            raise ValueError("there is no schema id")
        return decoded.text.encode()

    def _registry(self) -> SchemaRegistry:
        if self._client is None or time.monotonic() > self._expires_s:
            try:
                self._client = self._target.open()
            except ConfigError as error:
                raise RestError(Code.INVALID_SCHEMA, f"the REST proxy cannot use schemas: {error}") from None
            self._encoders, self._decoders, self._expires_s = {}, {}, time.monotonic() + _KEPT_S
        return self._client


def _new_encoder(registry: SchemaRegistry, choice: SchemaChoice) -> SchemaEncoder:
    if choice.schema is not None:
        schema_id = registry.register(choice.subject, choice.schema)
    elif choice.schema_id is not None:
        schema_id = choice.schema_id
    else:
        schema_id = registry.version(choice.subject, choice.version).id
    try:
        encode = json_encoder(registry, schema_id, read_as=choice.subject, uses_avro_encoding=True)
    except ValueError as error:
        raise RestError(Code.INVALID_SCHEMA, f"schema {schema_id}: {error}") from None
    schema_type = registry.schema(schema_id, choice.subject).schema_type
    return SchemaEncoder(schema_id, schema_type, lambda value: encode(json_text.dump(value)))
