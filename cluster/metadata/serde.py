"""Serialize metadata classes to and from the protobuf messages of the same name.

Each class's codec is generated once from its type hints and the message descriptor, so fields are listed only in the
class and in `controller.proto`. Supported field types: bool, int, float, str, bytes, Uuid, IntEnum and nested classes,
each optionally `| None`; tuples of these; `tuple[int, ...] | None`; and unions of classes. A union maps to a message
with a single oneof whose fields are the class names in snake case.

For invalid input, `decode` raises only ValueError, naming the message and the field. Unknown fields are ignored, as
usual in protobuf.
"""

import re
from collections.abc import Callable
from dataclasses import is_dataclass
from enum import Enum, IntEnum, auto
from types import NoneType, UnionType
from typing import Any, Generic, TypeVar, Union, cast, get_args, get_origin, get_type_hints

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from cluster.ids import Uuid
from cluster.rpc import controller_pb2

T = TypeVar("T")

#: Copies a value into an existing message.
Fill = Callable[[Any, Any], None]
#: Converts a message to a value.
Read = Callable[[Any], Any]


class Codec(Generic[T]):
    """Encodes and decodes instances of one class. Equal values are encoded to equal bytes."""

    def __init__(self, cls: type[T], message_name: str) -> None:
        descriptor = controller_pb2.DESCRIPTOR.message_types_by_name[message_name]
        self._message = GetMessageClass(descriptor)
        self._fill, self._read = _compiled(cls, descriptor)
        self._name = message_name

    def encode(self, value: T) -> bytes:
        """Serialize `value`. Raises ValueError if a number is out of range for its field."""
        message = self._message()
        self._fill(message, value)
        return message.SerializeToString()

    def decode(self, data: bytes) -> T:
        """Deserialize `data`. Raises ValueError if it is malformed or has a value that the class does not allow."""
        try:
            message = self._message.FromString(data)
        except DecodeError as error:
            raise ValueError(f"{self._name}: {error}") from None
        return cast(T, self._read(message))


_CODECS: dict[type, Codec[Any]] = {}
_COMPILED: dict[type, tuple[Fill, Read]] = {}


def codec(cls: type[T]) -> Codec[T]:
    """Return the codec of `cls`, generating it on first use."""
    found = _CODECS.get(cls)
    if found is None:
        found = _CODECS[cls] = Codec(cls, cls.__name__)
    return found


def partial_codec(cls: type[T], whole: type) -> Codec[T]:
    """Return a codec that decodes a `whole` message into `cls`, which has a subset of its fields.

    Nested classes may also have a subset of their message's fields. The codec must not be used for encoding.
    """
    return Codec(cls, whole.__name__)


def snake_case(name: str) -> str:
    """Return the name of the oneof field for the class called `name`."""
    return re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()


def _compiled(cls: type, descriptor: Descriptor | None) -> tuple[Fill, Read]:
    """Return the cached functions that fill and read the message of `cls`."""
    assert descriptor is not None, f"{cls.__name__} maps to a field that is not a message"
    if cls not in _COMPILED:
        _COMPILED[cls] = _compile(cls, descriptor)
    return _COMPILED[cls]


def _compile(cls: type, descriptor: Descriptor) -> tuple[Fill, Read]:
    """Generate the fill and read functions as source code. That is twice as fast as one function call per field."""
    hints = get_type_hints(cls)
    fields = set(descriptor.fields_by_name)
    is_part = cls.__name__ != descriptor.name
    assert set(hints) == fields or (is_part and set(hints) < fields), f"{cls.__name__} and {descriptor.name} differ"
    scope: dict[str, Any] = {"cls": cls, "missing": _missing}
    fills: list[str] = []
    reads: list[str] = []
    for name, hint in hints.items():
        field = descriptor.fields_by_name[name]
        shape, inner = _shape(hint, field)
        fill, read = scope[f"fill_{name}"], scope[f"read_{name}"] = _converters(inner, field)
        fills.append(_fill_statement(name, shape, is_message=fill is not None))
        reads.append(
            f"{name}={_read_expression(field, shape, is_message=fill is not None, is_converted=read is not None)},"
        )
    functions = ["def fill(message, value):", *(fills or [" pass"]), "def read(message):", " return cls(", *reads, " )"]
    exec("\n".join(functions), scope)
    return scope["fill"], scope["read"]


class _Shape(Enum):
    ONE = auto()
    OPTIONAL = auto()
    MANY = auto()


def _shape(hint: Any, field: FieldDescriptor) -> tuple[_Shape, Any]:
    """Return whether a field is single, optional or repeated, and the type of its values."""
    if get_origin(hint) is tuple:
        return _Shape.MANY, get_args(hint)[0]
    if get_origin(hint) in (UnionType, Union) and NoneType in get_args(hint):  # `NewType | None` is a typing.Union
        members = [member for member in get_args(hint) if member is not NoneType]
        assert len(members) == 1, f"{field.full_name}: an optional union is not supported"
        assert field.has_presence, f"{field.full_name} must be optional"
        return _Shape.OPTIONAL, members[0]
    return _Shape.ONE, hint


def _converters(hint: Any, field: FieldDescriptor) -> tuple[Fill | None, Read | None]:
    """Return the converters for a single value. Scalars need no `Fill`, and need a `Read` only for validation."""
    if get_origin(hint) is tuple:
        return _int_list()
    if get_origin(hint) in (UnionType, Union):
        assert field.message_type is not None, f"{field.full_name} must be a message"
        return _union(get_args(hint), field.message_type)
    if _is_value_class(hint):
        return _compiled(hint, field.message_type)
    return None, _check(hint, field)


def _fill_statement(name: str, shape: _Shape, *, is_message: bool) -> str:
    """Return the source line that copies a field into a message. Default values are skipped."""
    match shape, is_message:
        case _Shape.MANY, True:
            return f" for item in value.{name}: fill_{name}(message.{name}.add(), item)"
        case _Shape.MANY, False:
            return f" if value.{name}: message.{name}.extend(value.{name})"
        case _Shape.OPTIONAL, False:
            return f" if value.{name} is not None: message.{name} = value.{name}"
        case _Shape.ONE, False:
            return f" if value.{name}: message.{name} = value.{name}"
        case _:
            condition = f"if value.{name} is not None: " if shape is _Shape.OPTIONAL else ""
            return f" {condition}message.{name}.SetInParent(); fill_{name}(message.{name}, value.{name})"


def _read_expression(field: FieldDescriptor, shape: _Shape, *, is_message: bool, is_converted: bool) -> str:
    """Return the source expression that reads a field from a message."""
    name = field.name
    if shape is _Shape.MANY:
        return f"tuple([read_{name}(item) for item in message.{name}])" if is_converted else f"tuple(message.{name})"
    value = f"read_{name}(message.{name})" if is_converted else f"message.{name}"
    if shape is _Shape.OPTIONAL:
        return f"{value} if message.HasField({name!r}) else None"
    return f"{value} if message.HasField({name!r}) else missing({field.full_name!r})" if is_message else value


def _missing(full_name: str) -> None:
    raise ValueError(f"{full_name} is missing")


def _int_list() -> tuple[Fill, Read]:
    """Return the converters for a list of integers that is wrapped in its own message."""

    def fill(message: Any, value: Any) -> None:
        message.values.extend(value)

    def read(message: Any) -> Any:
        return tuple(message.values)

    return fill, read


def _union(members: tuple[type, ...], descriptor: Descriptor) -> tuple[Fill, Read]:
    """Return the converters for a union of classes, which maps to a message with a single oneof."""
    (oneof,) = descriptor.oneofs
    names = {member: snake_case(member.__name__) for member in members}
    assert set(names.values()) == set(descriptor.fields_by_name), f"{descriptor.name} and its union differ"
    kind = oneof.name
    full_name = descriptor.full_name
    compiled = {
        member: _compiled(member, descriptor.fields_by_name[name].message_type) for member, name in names.items()
    }
    fills = {member: (name, compiled[member][0]) for member, name in names.items()}
    reads = {name: compiled[member][1] for member, name in names.items()}

    def fill(message: Any, value: Any) -> None:
        name, inner = fills[type(value)]
        nested = getattr(message, name)
        nested.SetInParent()
        inner(nested, value)

    def read(message: Message) -> Any:
        name = message.WhichOneof(kind)
        if name is None:
            raise ValueError(f"{full_name} is empty, or has a type that this version does not support")
        return reads[name](getattr(message, name))

    return fill, read


def _check(hint: Any, field: FieldDescriptor) -> Callable[[Any], Any] | None:
    """Return a function that validates a scalar and converts it to `hint`, or None if no conversion is needed."""
    full_name = field.full_name
    if hint is Uuid:

        def uuid(raw: bytes) -> Uuid:
            if len(raw) != 16:
                raise ValueError(f"{full_name}: an id must have 16 bytes, not {len(raw)}")
            return Uuid(raw)

        return uuid
    if isinstance(hint, type) and issubclass(hint, IntEnum):

        def enumeration(number: int) -> IntEnum:
            try:
                return hint(number)
            except ValueError:
                raise ValueError(f"{full_name}: {number} is not a valid {hint.__name__}") from None

        return enumeration
    assert hint in (bool, int, float, str, bytes), f"{full_name}: {hint} is not supported"
    return None


def _is_value_class(hint: Any) -> bool:
    return is_dataclass(hint) or (isinstance(hint, type) and issubclass(hint, tuple) and hasattr(hint, "_fields"))
