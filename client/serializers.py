"""Serializers, which convert between a program's keys and values and the bytes of records. No I/O.

A serializer is a plain function of one argument, or an object that also receives a `SerializationContext`. Neither is
called for None, which stays Kafka's null.
"""

import json
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, Protocol, Self, cast, overload

from client.model_json import check_model, dump_model
from cluster.records.record import Headers

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    #: What a producer takes, and what a consumer returns. The defaults apply without a serializer.
    SentKeyT = TypeVar("SentKeyT", default=bytes | bytearray | memoryview | str)
    SentValueT = TypeVar("SentValueT", default=bytes | bytearray | memoryview | str)
    KeyT = TypeVar("KeyT", default=bytes)
    ValueT = TypeVar("ValueT", default=bytes)
else:
    # `typing.TypeVar` takes a default only from Python 3.13 on.
    from typing import TypeVar

    SentKeyT, SentValueT = TypeVar("SentKeyT"), TypeVar("SentValueT")
    KeyT, ValueT = TypeVar("KeyT"), TypeVar("ValueT")

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
T_contra = TypeVar("T_contra", contravariant=True)
ModelT = TypeVar("ModelT", bound="_Model")


class SerializationContext(NamedTuple):
    """The record to which a key or value belongs."""

    topic: str
    field: Literal["key", "value"]
    headers: Headers


class Serializer(Protocol[T_contra]):
    """Converts a key or value to bytes. It is called by `send`, in the caller's thread."""

    def serialize(self, value: T_contra, context: SerializationContext, /) -> bytes | str | None: ...


class Deserializer(Protocol[T_co]):
    """Converts bytes to a key or value. It is called in the thread that reads the record."""

    def deserialize(self, data: bytes, context: SerializationContext, /) -> T_co: ...


AnySerializer = Serializer[T] | Callable[[T], bytes | str | None]
#: One serializer for all topics, or one for each.
Serializers = AnySerializer[T] | Mapping[str, AnySerializer[T] | None]
AnyDeserializer = Deserializer[T] | Callable[[bytes], T]
#: Either kind of serializer or deserializer, as the clients call it.
Converter = Callable[[Any, SerializationContext], Any]


class _Model(Protocol):
    """What the serializers need of a pydantic model."""

    @classmethod
    def model_validate_json(cls, json_data: bytes, /) -> Self: ...

    def model_dump_json(self, *, by_alias: bool) -> str: ...


class Json(Generic[T]):
    """A serializer and deserializer: `Json()` for dicts, lists and scalars, `Json(Order)` for a pydantic model."""

    @overload
    def __init__(self: "Json[Any]") -> None: ...

    @overload
    def __init__(self: "Json[ModelT]", model: type[ModelT]) -> None: ...

    def __init__(self, model: type[_Model] | None = None) -> None:
        if model is not None:
            check_model(model)
        self._model = model

    def serialize(self, value: T, context: SerializationContext, /) -> str:
        if self._model is None:
            # NaN and the infinities are not JSON, and other languages cannot read them.
            return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False)
        return dump_model(self._model, value)

    def deserialize(self, data: bytes, context: SerializationContext, /) -> T:
        return cast("T", json.loads(data) if self._model is None else self._model.model_validate_json(data))


def converter(argument: str, given: object, method: Literal["serialize", "deserialize"]) -> Converter | None:
    """Return the function that applies the constructor argument `given`, or None for none. Raises TypeError."""
    if given is None:
        return None
    bound: Converter | None = getattr(given, method, None)
    if bound is not None and isinstance(given, type):
        raise TypeError(f"{argument} must be an instance, not a class: write {given.__name__}()")
    if bound is not None:
        return bound
    if not callable(given):
        raise TypeError(f"{argument} must be a function or have a method `{method}`, but is {type(given).__name__}")
    return lambda value, _context: given(value)
