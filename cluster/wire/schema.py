"""The notation for message schemas: typed classes whose annotations define the wire format.

A schema reads like Kafka's own:

    class DeletableGroupResult(Struct):
        group_id: str = field("0+")
        error_code: int16 = field("0+")

Each field states its type and versions, and optionally its nullable versions, its tag (KIP-482) and its default.
Annotations are resolved on first use, which keeps imports fast. `decoder` and `encoder` implement the wire format, and
`registry` lists the APIs. Source: the protocol guide; KIP-482 (flexible versions, tagged fields), KIP-893 (nullable
structs).
"""

import sys
import types
from collections.abc import Callable, Sequence
from typing import Annotated, Any, ClassVar, Final, Generic, NamedTuple, TypeVar, Union, dataclass_transform
from typing import get_args as type_arguments
from typing import get_origin as type_origin

from cluster.ids import ZERO_UUID, Uuid, format_uuid
from cluster.seams import Buffer
from cluster.structures.value_class import value_class

#: Higher than any version that a header's int16 can carry.
_VERSION_END: Final = 1 << 15


@value_class(frozen=True, slots=True)
class Fixed:
    """A type of fixed size: its `struct` format character and its size in bytes."""

    code: str
    size: int


@value_class(frozen=True, slots=True)
class Variable:
    """A length-prefixed type: "str" (UTF-8), "bytes" (copied) or "records" (passed by reference)."""

    kind: str

    @property
    def length(self) -> Fixed:
        """The type of the length in versions that are not flexible."""
        return Fixed("h", 2) if self.kind == "str" else Fixed("i", 4)


# Protocol types without a Python equivalent. Type checkers see them as plain numbers and buffers.
int8 = Annotated[int, Fixed("b", 1)]
int16 = Annotated[int, Fixed("h", 2)]
int32 = Annotated[int, Fixed("i", 4)]
int64 = Annotated[int, Fixed("q", 8)]
uint16 = Annotated[int, Fixed("H", 2)]
float64 = Annotated[float, Fixed("d", 8)]
#: Arrays are decoded as lists, but any sequence can be encoded. The default is an empty tuple, which is safe to share.
Array = Sequence
#: Record batches. They are decoded as one memoryview of the input buffer, which the view keeps alive. They can be
#: encoded from one buffer or a sequence of buffers. A memoryview must have the format "B".
Records = Annotated[Union[bytes, bytearray, memoryview, Sequence[Buffer]], Variable("records")]  # noqa: UP007

_NATIVE: Final[dict[object, Fixed | Variable]] = {
    bool: Fixed("?", 1),
    Uuid: Fixed("16s", 16),
    str: Variable("str"),
    bytes: Variable("bytes"),
}


@value_class(frozen=True, slots=True)
class ArrayOf:
    """An array of one type."""

    element: "WireType"

    @property
    def length(self) -> Fixed:
        return Fixed("i", 4)


WireType = Fixed | Variable | ArrayOf | type["Struct"]


class Column(NamedTuple):
    """One resolved field of a schema. If `default` is a Struct class, each message gets a new instance of it."""

    name: str
    type: WireType
    versions: range
    nullable: range
    tag: int | None
    default: object


class _FieldDeclaration(NamedTuple):
    versions: str
    nullable: str
    tag: int | None
    default: object


_DEFAULT_FOR_TYPE: Final = object()


def field(versions: str, *, nullable: str = "none", tag: int | None = None, default: object = _DEFAULT_FOR_TYPE) -> Any:
    """Declare a field that exists in `versions`: "3+", "0-7" or "2". In other versions it has its default value.

    `nullable` lists the versions in which it may be None. A field with a `tag` is omitted if it equals its default; a
    tagged struct defaults to None. Without `default`, a field defaults to None if its annotation allows that, and
    otherwise to zero, empty, or a struct of defaults.
    """
    return _FieldDeclaration(versions, nullable, tag, default)


def parse_versions(text: str) -> range:
    """Parse a version range: "3+", "0-7", "2" or "none"."""
    if text == "none":
        return range(0)
    if text.endswith("+"):
        return range(int(text[:-1]), _VERSION_END)
    low, _, high = text.partition("-")
    return range(int(low), int(high or low) + 1)


@dataclass_transform(kw_only_default=True, eq_default=True)
class StructMeta(type):
    """Turns the field declarations of a class body into `__slots__`."""

    def __new__(mcs, name: str, bases: tuple[type, ...], namespace: dict[str, Any], **options: Any) -> "StructMeta":
        rows = {key: value for key, value in namespace.items() if isinstance(value, _FieldDeclaration)}
        for key in rows:
            del namespace[key]
        namespace["__slots__"] = tuple(rows)
        namespace["rows"] = rows
        return super().__new__(mcs, name, bases, namespace, **options)


class Struct(metaclass=StructMeta):
    """Base class of all schemas. Instances take keyword arguments, compare by value, and are mutable and unhashable."""

    rows: ClassVar[dict[str, Any]]

    def __init__(self, **values: Any) -> None:
        # The first construction of a class replaces this method by one with a parameter for each field.
        cls = type(self)
        constructor = _compile_constructor(cls)
        setattr(cls, "__init__", constructor)  # noqa: B010  (a type checker must keep the declared signature)
        constructor(self, **values)

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        return all(_same(getattr(self, name), getattr(other, name)) for name in self.rows)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{name}={self._shown(name)}' for name in self.rows)})"

    def _shown(self, name: str) -> str:
        value = getattr(self, name)
        if not isinstance(value, Buffer):
            return repr(value)
        # Show a UUID in full, but only the size of any other bytes value, which may be huge or contain a password.
        return format_uuid(Uuid(bytes(value))) if self.__annotations__[name] == "Uuid" else f"<{len(value)} bytes>"


def _same(one: object, other: object) -> bool:
    if isinstance(one, list | tuple) and isinstance(other, list | tuple):
        return len(one) == len(other) and all(map(_same, one, other))
    return one == other


class Message(Struct):
    """A top-level struct. Its `flexible` versions use compact lengths and tagged fields (KIP-482)."""

    versions: ClassVar[range]
    flexible: ClassVar[range]


class Data(Message):
    """A message without a header, which is stored in a bytes field or in an internal topic."""

    def __init_subclass__(cls, *, versions: str, flexible: str = "none") -> None:
        cls.versions = parse_versions(versions)
        cls.flexible = parse_versions(flexible)


class Api:
    """One API: its key, its name, the versions that the codec supports, and its request and response classes.

    A broker may serve fewer versions.
    """

    request: type["Request[Any]"]
    response: type["Response"]

    def __init__(self, key: int, name: str, *, versions: str, flexible: str) -> None:
        self.key: Final = key
        self.name: Final = name
        self.versions: Final = parse_versions(versions)
        self.flexible: Final = parse_versions(flexible)

    def __repr__(self) -> str:
        return f"{self.name}({self.key})"


class Response(Message):
    """The response of an API."""

    api: ClassVar[Api]

    def __init_subclass__(cls, *, api: Api) -> None:
        cls.api, cls.versions, cls.flexible = api, api.versions, api.flexible
        api.response = cls


ResponseT = TypeVar("ResponseT", bound=Response)


class Request(Message, Generic[ResponseT]):
    """The request of an API. The type parameter is its response class."""

    api: ClassVar[Api]

    def __init_subclass__(cls, *, api: Api) -> None:
        cls.api, cls.versions, cls.flexible = api, api.versions, api.flexible
        api.request = cls


def columns(cls: type[Struct]) -> tuple[Column, ...]:
    """Return the resolved fields of `cls` in wire order. Not cached, because only code generators call it."""
    scope = vars(sys.modules[cls.__module__])
    return tuple(_resolve(name, row, eval(cls.__annotations__[name], scope)) for name, row in cls.rows.items())


def _resolve(name: str, row: _FieldDeclaration, annotation: object) -> Column:
    optional = False
    if type_origin(annotation) in (Union, types.UnionType):
        (annotation,) = (part for part in type_arguments(annotation) if part is not type(None))
        optional = True
    wire_type = _wire_type(annotation)
    nullable = parse_versions(row.nullable)
    is_tagged_struct = row.tag is not None and isinstance(wire_type, type)
    assert optional == (row.nullable != "none" or is_tagged_struct), f"{name}: annotation and nullable disagree"
    default = row.default
    if default is _DEFAULT_FOR_TYPE:
        default = None if optional else _zero(wire_type)
    return Column(name, wire_type, parse_versions(row.versions), nullable, row.tag, default)


def _wire_type(annotation: object) -> WireType:
    if annotation in _NATIVE:
        return _NATIVE[annotation]
    if type_origin(annotation) is Annotated:
        wire_type = type_arguments(annotation)[1]
        assert isinstance(wire_type, Fixed | Variable)
        return wire_type
    if type_origin(annotation) is Sequence:
        return ArrayOf(_wire_type(type_arguments(annotation)[0]))
    assert isinstance(annotation, type), annotation
    assert issubclass(annotation, Struct), annotation
    return annotation


def _zero(wire_type: WireType) -> object:
    match wire_type:
        case Fixed(code="?"):
            return False
        case Fixed(code="16s"):
            return ZERO_UUID
        case Fixed(code="d"):
            return 0.0
        case Fixed():
            return 0
        case Variable(kind="str"):
            return ""
        case Variable():
            return b""
        case ArrayOf():
            return ()
        case _:
            return wire_type


def default_expression(column: Column, scope: dict[str, Any]) -> str:
    """Return source code for the default of `column`, adding any class that it needs to `scope`."""
    default = column.default
    return f"{class_name(default, scope)}()" if isinstance(default, type) else repr(default)


def class_name(cls: type, scope: dict[str, Any]) -> str:
    """Add `cls` to `scope` and return its unique name there. Classes of different modules may share a name."""
    name = base = f"{cls.__module__}.{cls.__qualname__}".replace(".", "_").replace("<locals>", "")
    number = 1
    while scope.setdefault(name, cls) is not cls:
        number += 1
        name = f"{base}_{number}"
    return name


def _compile_constructor(cls: type[Struct]) -> Callable[..., None]:
    scope: dict[str, Any] = {}
    parameters, assignments = [], []
    for column in columns(cls):
        name, default = column.name, default_expression(column, scope)
        if isinstance(column.default, type):
            parameters.append(f"{name}=None")
            assignments.append(f"    self.{name} = {default} if {name} is None else {name}")
        else:
            parameters.append(f"{name}={default}")
            assignments.append(f"    self.{name} = {name}")
    header = f"def __init__(self, {', '.join(['*', *parameters])}):" if parameters else "def __init__(self):"
    exec("\n".join([header, *(assignments or ["    pass"])]), scope)
    constructor: Callable[..., None] = scope["__init__"]
    return constructor
