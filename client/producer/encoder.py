"""Turns the arguments of `send` into a record. It changes no state, so a wrong argument cannot affect other records."""

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final, Literal

from client.arguments import INT64_MAX, check_integer, check_name, check_text, wrong_type
from client.config import ClientConfig
from client.producer.accumulator import record_size
from client.serializers import Converter, SerializationContext, converter
from cluster.records.batch import NO_TIMESTAMP
from cluster.records.record import Headers, RecordFields
from cluster.seams import Clock

if TYPE_CHECKING:
    from client.tracing import Tracing

try:
    from cluster.records._codec import prepare_record as prepare_in_c

    _HAS_C = True
except ImportError:
    _HAS_C = False

#: Pairs of a name and a value, or a dict of them.
HeaderPairs = Iterable[tuple[str, bytes | str | None]] | Mapping[str, bytes | str | None]

_ADVICE: Final = {field: f": pass a {field}_serializer to the Producer, such as Json()" for field in ("key", "value")}


class RecordEncoder:
    """Any thread may use it. The constructor raises TypeError."""

    tracing: "Tracing | None" = None

    def __init__(self, clock: Clock, key_serializer: object, value_serializer: object) -> None:
        self._clock = clock
        self._serialize_key = _serializer("key", key_serializer)
        self._serialize_value = _serializer("value", value_serializer)
        self.has_serializer = key_serializer is not None or value_serializer is not None
        #: Whether a record may go into a batch as it is, without `encode`.
        self.is_optional = not self.has_serializer

    def encode(
        self, topic: str, key: Any, value: Any, timestamp_ms: int | None, headers: HeaderPairs
    ) -> tuple[RecordFields, int]:
        """Return an immutable record and its `record_size`. Raises TypeError, ValueError, or as a serializer does."""
        if not isinstance(topic, str):
            raise wrong_type("topic", "a str", topic)
        if timestamp_ms is None:
            timestamp_ms = self._clock.wall_ms()
        else:
            # The highest value is left out, because its difference from NO_TIMESTAMP does not fit into 64 bits.
            timestamp_ms = check_integer("timestamp_ms", timestamp_ms, NO_TIMESTAMP, INT64_MAX - 1)
        if self.has_serializer:
            # A serializer's context has the encoded headers.
            bare = prepare_in_c(None, None, 0, headers) if _HAS_C else None
            headers = _encode_headers(headers) if bare is None else bare[0][3]
            key = _encode_field("key", key, self._serialize_key, topic, headers)
            value = _encode_field("value", value, self._serialize_value, topic, headers)
        prepared = prepare_in_c(key, value, timestamp_ms, headers) if _HAS_C else None
        return prepared or prepare_in_python(key, value, timestamp_ms, headers)


class TracingEncoder(RecordEncoder):
    """The encoder for enable.tracing=true. The constructor also raises ConfigError."""

    tracing: "Tracing"

    def __init__(self, config: ClientConfig, clock: Clock, key_serializer: object, value_serializer: object) -> None:
        # Imported late because it needs an optional package.
        from client.tracing import Tracing

        super().__init__(clock, key_serializer, value_serializer)
        self.tracing = Tracing(config)
        self.is_optional = False

    def encode(
        self, topic: str, key: Any, value: Any, timestamp_ms: int | None, headers: HeaderPairs
    ) -> tuple[RecordFields, int]:
        with self.tracing.creating(topic, _encode_headers(headers)) as traced_headers:
            return super().encode(topic, key, value, timestamp_ms, traced_headers)


def prepare_in_python(key: object, value: object, timestamp_ms: int, headers: object) -> tuple[RecordFields, int]:
    """This is the reference for `_codec.c`, and handles what that declines."""
    pairs = () if headers == () else _encode_headers(headers)
    record = _to_bytes("key", key, _ADVICE["key"]), _to_bytes("value", value, _ADVICE["value"]), timestamp_ms, pairs
    return record, record_size(record)


def _serializer(field: Literal["key", "value"], given: object) -> Converter | None:
    argument = f"{field}_serializer"
    if not isinstance(given, Mapping):
        return converter(argument, given, "serialize")
    by_topic = {topic: converter(f"{argument}[{topic!r}]", each, "serialize") for topic, each in given.items()}
    for topic in by_topic:
        check_name(f"each topic of {argument}", topic)

    def serialize(value: object, context: SerializationContext) -> object:
        if context.topic not in by_topic:
            raise ValueError(f"{argument} has no entry for the topic {context.topic!r}: add one, or None for bytes")
        chosen = by_topic[context.topic]
        return _to_bytes(field, value, _ADVICE[field]) if chosen is None else chosen(value, context)

    return serialize


def _encode_field(
    field: Literal["key", "value"], given: object, serialize: Converter | None, topic: str, headers: Headers
) -> bytes | None:
    if serialize is None or given is None:
        return _to_bytes(field, given, _ADVICE[field])
    try:
        data = serialize(given, SerializationContext(topic, field, headers))
    except (TypeError, ValueError) as error:
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(f"{field} cannot be serialized: {error}") from error
    return _to_bytes(f"the result of {field}_serializer", data)


def _encode_headers(headers: object) -> Headers:
    if headers is None:
        return ()
    if isinstance(headers, str | bytes) or not isinstance(headers, Iterable):
        raise wrong_type("headers", "a dict or a list of (name, value) pairs", headers)
    pairs = []
    for pair in headers.items() if isinstance(headers, Mapping) else headers:
        if not isinstance(pair, tuple | list) or len(pair) != 2:
            raise wrong_type("each of headers", "a (name, value) pair", pair)
        name, value = pair
        check_text("each name in headers", name)
        pairs.append((name, _to_bytes("each value in headers", value)))
    return tuple(pairs)


def _to_bytes(argument: str, given: Any, advice: str = "") -> bytes | None:
    """Copy a buffer, because its owner may change it after `send` has returned."""
    if given is None or type(given) is bytes:
        return given
    if isinstance(given, str):
        return check_text(argument, given)
    try:
        view = memoryview(given)
    except (TypeError, ValueError):
        view = None
    # The numbers of NumPy are buffers without a dimension.
    if view is None or not view.ndim:
        raise TypeError(f"{argument} must be bytes, a str or None, not {type(given).__name__}{advice}")
    return view.tobytes()
