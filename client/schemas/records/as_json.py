"""Converts keys and values of any schema to and from JSON, for the commands and the console."""

import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, NamedTuple

from client.schemas.records.codec import Codec, log_warning
from client.schemas.records.codec_factory import SharedCodecs, codec_of
from client.schemas.records.wire import id_prefix, split_id
from client.schemas.registry import SchemaRegistry, SchemaRegistryError, SchemaVersion, context_of
from cluster.records.record import Headers

#: How long a failed lookup is remembered.
_RETRY_S: Final = 10.0
#: Any binary key or value may look as if it had an id. After this many unknown ids in `_RETRY_S`, lookups pause.
_UNKNOWN_IDS_MAX: Final = 20
_CODECS_MAX: Final = 1_000
_LONG_BYTES: Final = 8

#: The subject of a topic's keys or values, which selects the context, and an id or a GUID.
_Key = tuple[str, int | str]


class RegistryUnavailable(ValueError):
    """The registry has failed or refused the login, so the data may well be valid."""


class Decoded(NamedTuple):
    text: str
    schema_id: int | str
    schema_type: str
    #: A version that has the schema, if the registry names one.
    subject: str | None = None
    version: int | None = None
    #: The full name of a Protobuf message.
    message: str | None = None
    #: See `Codec.ambiguity`.
    warning: str | None = None

    def origin(self) -> dict[str, Any]:
        """Return what is known of the schema, as JSON."""
        facts = zip(("id", "type", "subject", "version", "message", "warning"), self[1:], strict=True)
        return {name: value for name, value in facts if value}


@dataclass(slots=True)
class _Known:
    entry: SchemaVersion
    codec: Codec
    #: Whether a subject of the topic has the schema, or a record of the topic that cannot be a long.
    is_of_topic: bool
    is_outdated: bool = False


class JsonDecoder:
    """Decodes either the keys or the values of records. It blocks while it fetches a schema."""

    def __init__(
        self,
        registry: SchemaRegistry,
        field: str,
        warn: Callable[[str], None] = log_warning,
        *,
        uses_avro_encoding: bool = False,
        protobuf_names: str = "schema",
        always_names_type: bool = False,
    ) -> None:
        self._registry = registry
        self._field = field
        self._codecs = SharedCodecs(
            partial(
                codec_of,
                warn=warn,
                uses_avro_encoding=uses_avro_encoding,
                protobuf_names=protobuf_names,
                always_names_type=always_names_type,
            )
        )
        self._known: dict[_Key, _Known] = {}
        #: (time, key, reason), oldest first. The key is None if the registry has failed as a whole.
        self._failures: deque[tuple[float, _Key | None, str]] = deque()
        #: Whether the registry was down at its last failure as a whole, and did not refuse the login.
        self._is_outage = False

    def renew(self, registry: SchemaRegistry) -> None:
        """Look each known schema up again at its next use. It stays in use while the registry is down."""
        self._registry = registry
        for known in self._known.values():
            known.is_outdated = True

    def decode(
        self, data: bytes | None, headers: Headers, topic: str = "", *, is_certain: bool = False
    ) -> Decoded | None:
        """Return None for data without a schema id. Raises ValueError with the reason why data cannot be decoded.

        `is_certain` says that the data has a schema id, even if it could be a plain long.
        """
        if data is None:
            return None
        if (parts := split_id(data, self._field, headers)) is None:
            if is_certain:
                raise ValueError("there is no schema id")
            return None
        schema_id, payload = parts
        key = (topic and f"{topic}-{self._field}", schema_id)
        known = self._known.get(key)
        if known is None or known.is_outdated:
            known = self._fetch_or_keep(key, topic, known)
        subject, version, _, schema = known.entry
        try:
            text, message = known.codec.decode_json(payload), known.codec.message_name(payload)
        except ValueError as error:
            raise ValueError(f"schema {schema_id}: {error}") from None
        known.is_of_topic |= len(data) != _LONG_BYTES or len(payload) >= len(data)
        # A subject that is named after a record's type may serve any topic.
        is_shared = text.startswith("{") and not subject.endswith(("-key", "-value"))
        if not (known.is_of_topic or is_shared or is_certain):
            raise ValueError(
                f"the 8 bytes are a long, or have schema {schema_id} of {subject} -> choose the decoding long or schema"
            )
        return Decoded(text, schema_id, schema.schema_type, subject, version, message, known.codec.ambiguity(payload))

    def _fetch_or_keep(self, key: _Key, topic: str, known: _Known | None) -> _Known:
        try:
            return self._fetch(key, topic)
        except RegistryUnavailable:
            if known is None or not self._is_outage:
                raise
            known.is_outdated = False
            return known

    def _fetch(self, key: _Key, topic: str) -> _Known:
        subject, schema_id = key
        while self._failures and self._failures[0][0] < time.monotonic() - _RETRY_S:
            self._failures.popleft()
        for _, failed, reason in self._failures:
            if failed in (key, None):
                raise (RegistryUnavailable if failed is None else ValueError)(reason)
        if len(self._failures) >= _UNKNOWN_IDS_MAX:
            raise ValueError(f"schema {schema_id} was not looked up, because many other ids are unknown")
        try:
            entry = self._registry.find(schema_id, subject)
            codec = self._codecs.of(entry.schema, self._registry.imports(entry.schema, entry.subject))
        except (SchemaRegistryError, ValueError) as error:
            is_general = False
            if isinstance(error, SchemaRegistryError) and error.status != 404:
                is_general, self._is_outage = True, error.is_outage
            reason = str(error) if is_general else f"schema {schema_id}: {error}"
            self._failures.append((time.monotonic(), None if is_general else key, reason))
            raise (RegistryUnavailable if is_general else ValueError)(reason) from None
        if len(self._known) == _CODECS_MAX:
            del self._known[next(iter(self._known))]
        owner = entry.subject.removeprefix(context_of(entry.subject))
        self._known[key] = _Known(entry, codec, not topic or owner in ("", subject))
        return self._known[key]


def json_encoder(
    registry: SchemaRegistry,
    source: str | int,
    message: str | None = None,
    *,
    read_as: str = "",
    warn: Callable[[str], None] = log_warning,
    uses_avro_encoding: bool = False,
) -> Callable[[bytes], bytes]:
    """Return a function that encodes JSON with a subject's latest version, or with the schema of an id.

    `read_as` is the subject with which readers will look up the id. Raises SchemaRegistryError and ValueError. The
    function raises ValueError.
    """
    entry = registry.find(source, read_as) if isinstance(source, int) else registry.version(source)
    if read_as and source not in (read_as, entry.id) and _is_shadowed(registry, entry, read_as):
        context = context_of(entry.subject).strip(":") or "."
        warn(
            f"for {read_as}, the id {entry.id} names a schema of another context -> give readers the registry "
            f"URL/contexts/{context}"
        )
    imports = registry.imports(entry.schema, entry.subject)
    codec = codec_of(entry.schema, imports, message, warn, uses_avro_encoding=uses_avro_encoding)
    return lambda text: id_prefix(entry.id) + codec.encode_json(text)


def _is_shadowed(registry: SchemaRegistry, entry: SchemaVersion, read_as: str) -> bool:
    try:
        return registry.schema(entry.id, read_as) != entry.schema
    except SchemaRegistryError as error:
        if error.status not in (403, 404):
            raise
        return False
