"""Converts keys and values of any schema to and from JSON, for the commands and the console."""

import time
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from client.schemas.records.codec import Codec, codec_of
from client.schemas.records.wire import id_prefix, split_id
from client.schemas.registry import SchemaRegistry, SchemaRegistryError, SchemaText
from cluster.records.record import Headers

#: How long a failed lookup is remembered.
_RETRY_S: Final = 10.0
#: Any binary key or value may look as if it had an id. After this many unknown ids in `_RETRY_S`, lookups pause.
_UNKNOWN_IDS_MAX: Final = 20
_CODECS_MAX: Final = 1_000


class RegistryUnavailable(ValueError):
    """The registry has failed or refused the login, so the data may well be valid."""


class Decoded(NamedTuple):
    text: str
    schema_id: int | str
    schema_type: str


class JsonDecoder:
    """Decodes either the keys or the values of records. It blocks while it fetches a schema."""

    def __init__(self, registry: SchemaRegistry, field: str) -> None:
        self._registry = registry
        self._field = field
        self._codecs: dict[int | str, tuple[str, Codec]] = {}
        #: (time, id, reason), oldest first. The id is None if the registry has failed as a whole.
        self._failures: deque[tuple[float, int | str | None, str]] = deque()

    def decode(self, data: bytes | None, headers: Headers) -> Decoded | None:
        """Return None for data without a schema id. Raises ValueError with the reason why data cannot be decoded."""
        parts = None if data is None else split_id(data, self._field, headers)
        if parts is None:
            return None
        schema_id, payload = parts
        schema_type, codec = self._codecs.get(schema_id) or self._fetch(schema_id)
        try:
            return Decoded(codec.decode_json(payload), schema_id, schema_type)
        except ValueError as error:
            raise ValueError(f"schema {schema_id}: {error}") from None

    def _fetch(self, schema_id: int | str) -> tuple[str, Codec]:
        while self._failures and self._failures[0][0] < time.monotonic() - _RETRY_S:
            self._failures.popleft()
        for _, failed_id, reason in self._failures:
            if failed_id in (schema_id, None):
                raise (RegistryUnavailable if failed_id is None else ValueError)(reason)
        if len(self._failures) >= _UNKNOWN_IDS_MAX:
            raise ValueError(f"schema {schema_id} was not looked up, because many other ids are unknown")
        try:
            schema = self._registry.schema(schema_id)
            found = schema.schema_type, codec_of(schema, self._registry.imports(schema))
        except (SchemaRegistryError, ValueError) as error:
            is_general = isinstance(error, SchemaRegistryError) and error.status != 404
            reason = str(error) if is_general else f"schema {schema_id}: {error}"
            self._failures.append((time.monotonic(), None if is_general else schema_id, reason))
            raise (RegistryUnavailable if is_general else ValueError)(reason) from None
        if len(self._codecs) == _CODECS_MAX:
            del self._codecs[next(iter(self._codecs))]
        self._codecs[schema_id] = found
        return found


def json_encoder(registry: SchemaRegistry, source: str | int, message: str | None = None) -> Callable[[bytes], bytes]:
    """Return a function that encodes JSON with a subject's latest version, or with the schema of an id.

    Raises SchemaRegistryError and ValueError. The function raises ValueError.
    """
    schema: SchemaText
    if isinstance(source, int):
        schema_id, schema = source, registry.schema(source)
    else:
        _, _, schema_id, schema = registry.version(source)
    prefix, codec = id_prefix(schema_id), codec_of(schema, registry.imports(schema), message)
    return lambda text: prefix + codec.encode_json(text)
