"""Converts keys and values with the schema registry. The registry's client blocks, so all of it runs in threads."""

import asyncio
import threading
import time
from collections.abc import Callable
from typing import Final, NamedTuple, TypeVar

from client.consumer.record_reader import ConsumerRecord
from client.schemas.records.as_json import JsonDecoder, RegistryUnavailable, json_encoder
from client.schemas.registry import SchemaRegistry, SchemaRegistryError, SchemaText, SchemaVersion
from cluster.config.values import ConfigError
from tools.registry_target import RegistryTarget
from tools.rest import json_text
from tools.rest.errors import Code, RestError
from tools.rest.formats import Encoder

ResultT = TypeVar("ResultT")

#: Schemas are looked up again after this time, because a subject gets new versions, and a registry that is emptied
#: reuses its ids. While the registry is down, the known schemas stay in use.
_KEPT_S: Final = 30.0
_ENCODERS_MAX: Final = 100


class SchemaChoice(NamedTuple):
    """The id of a schema of `subject`, or else a text to register, a version, or the latest version."""

    subject: str
    #: The type of `text`. A registered schema has its own type, whatever the request's format is.
    schema_type: str | None = None
    text: str | None = None
    schema_id: int | None = None
    version: int | None = None


class SchemaEncoder(NamedTuple):
    schema_id: int
    version: int
    schema_type: str
    encode: Encoder


class Schemas:
    """The schemas that one caller has used. Only the work that is passed to `run` may call the other methods."""

    def __init__(self, target: RegistryTarget, protobuf_names: str) -> None:
        self._protobuf_names = protobuf_names
        self._target = target
        self._client: SchemaRegistry | None = None
        self._expires_s = 0.0
        #: Each encoder with the time at which it is made again.
        self._encoders: dict[SchemaChoice, tuple[SchemaEncoder, float]] = {}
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
        encoder, expires_s = self._encoders.get(choice, (None, 0.0))
        if encoder is not None and time.monotonic() < expires_s:
            return encoder
        try:
            encoder = _new_encoder(self._registry(), choice)
        except SchemaRegistryError as error:
            if encoder is None or not error.is_outage:
                self._encoders.pop(choice, None)
                raise
        if choice not in self._encoders and len(self._encoders) == _ENCODERS_MAX:
            del self._encoders[next(iter(self._encoders))]
        self._encoders[choice] = encoder, time.monotonic() + _KEPT_S
        return encoder

    def decode(self, record: ConsumerRecord, field: str) -> bytes:
        """Return the key or the value as JSON. Raises ValueError, and RestError if the registry is unavailable."""
        registry = self._registry()
        if field not in self._decoders:
            self._decoders[field] = JsonDecoder(
                registry, field, uses_avro_encoding=True, protobuf_names=self._protobuf_names, always_names_type=True
            )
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
            self._expires_s = time.monotonic() + _KEPT_S
            for decoder in self._decoders.values():
                decoder.renew(self._client)
        return self._client


def _new_encoder(registry: SchemaRegistry, choice: SchemaChoice) -> SchemaEncoder:
    found = _version_of(registry, choice)
    schema_id, schema_type = choice.schema_id or found.id, found.schema.schema_type
    try:
        encode = json_encoder(registry, schema_id, read_as=choice.subject, uses_avro_encoding=True)
    except ValueError as error:
        raise RestError(Code.INVALID_SCHEMA, f"schema {schema_id}: {error}") from None
    return SchemaEncoder(schema_id, found.version, schema_type, lambda value: encode(json_text.dump(value)))


def _version_of(registry: SchemaRegistry, choice: SchemaChoice) -> SchemaVersion:
    subject = choice.subject
    given = None if choice.text is None else SchemaText(choice.schema_type or "", choice.text)
    if choice.schema_id is None:
        if given is None:
            return registry.version(subject, choice.version)
        schema_id = registry.register(subject, given)
        return registry.look_up(subject, given)._replace(id=schema_id)
    schema = registry.schema(choice.schema_id, subject)
    try:
        found = registry.look_up(subject, schema)
    except SchemaRegistryError as error:
        if error.status != 404:
            raise
        message = f"schema {choice.schema_id} is no version of subject {subject} -> register it under that subject"
        raise RestError(Code.SERIALIZATION, message) from None
    if given is not None and registry.look_up(subject, given._replace(references=schema.references)) != found:
        raise RestError(Code.SERIALIZATION, f"the schema is not that of the id {choice.schema_id} -> send only one")
    return found
