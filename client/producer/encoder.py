"""Turns the arguments of `send` into a record. It changes no state, so a wrong argument cannot affect other records."""

from collections.abc import Iterable, Mapping
from typing import Any, Final, Literal

from client.arguments import INT64_MAX, check_integer, check_text, wrong_type
from client.serializers import Converter, SerializationContext, converter
from cluster.records.batch import NO_TIMESTAMP
from cluster.records.record import Headers, NewRecord
from cluster.seams import Clock

#: Pairs of a name and a value, or a dict of them.
HeaderPairs = Iterable[tuple[str, bytes | str | None]] | Mapping[str, bytes | str | None]

#: It creates a NamedTuple in less than half the time of the constructor.
_new_tuple: Final = tuple.__new__


class RecordEncoder:
    """Any thread may use it. The constructor raises TypeError."""

    def __init__(self, clock: Clock, key_serializer: object, value_serializer: object) -> None:
        self._clock = clock
        self._serialize_key = converter("key_serializer", key_serializer, "serialize")
        self._serialize_value = converter("value_serializer", value_serializer, "serialize")

    def encode(self, topic: str, key: Any, value: Any, timestamp_ms: int | None, headers: HeaderPairs) -> NewRecord:
        """Return an immutable record. Raises TypeError, ValueError, or another exception of a serializer."""
        if not isinstance(topic, str):
            raise wrong_type("topic", "a str", topic)
        if timestamp_ms is None:
            timestamp_ms = self._clock.wall_ms()
        else:
            # The highest value is left out, because its difference from NO_TIMESTAMP does not fit into 64 bits.
            timestamp_ms = check_integer("timestamp_ms", timestamp_ms, NO_TIMESTAMP, INT64_MAX - 1)
        pairs = () if headers == () else _encode_headers(headers)
        if key is not None and (self._serialize_key is not None or type(key) is not bytes):
            key = _encode_field("key", key, self._serialize_key, topic, pairs)
        if value is not None and (self._serialize_value is not None or type(value) is not bytes):
            value = _encode_field("value", value, self._serialize_value, topic, pairs)
        return _new_tuple(NewRecord, (key, value, timestamp_ms, pairs))


def _encode_field(
    field: Literal["key", "value"], given: object, serialize: Converter | None, topic: str, headers: Headers
) -> bytes | None:
    if serialize is None:
        return _to_bytes(field, given, f": pass a {field}_serializer to the Producer, such as Json()")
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
