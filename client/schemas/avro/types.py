"""The types of a parsed Avro schema. They form a graph, because a record may contain itself."""

from dataclasses import dataclass, field
from typing import Any, Final

PRIMITIVES: Final = frozenset({"null", "boolean", "int", "long", "float", "double", "bytes", "string"})
#: Stands for a missing default, because null is a default.
NO_DEFAULT: Final = object()


@dataclass(slots=True, eq=False)
class Type:
    """Any Avro type. All uses of a named type share one object."""

    #: A primitive's name, record, enum, fixed, array, map or union. Empty for a name that is used but not yet defined.
    kind: str
    #: The full name of a record, enum or fixed.
    name: str = ""
    doc: str | None = None
    #: Full names.
    aliases: list[str] = field(default_factory=list)
    #: The attributes that the specification does not reserve, such as `logicalType`.
    properties: dict[str, Any] = field(default_factory=dict)
    fields: dict[str, "Field"] = field(default_factory=dict)
    is_error: bool = False
    symbols: list[str] = field(default_factory=list)
    default_symbol: str | None = None
    size: int = 0
    #: The branches of a union, or the one type of an array's items or a map's values.
    members: list["Type"] = field(default_factory=list)

    @property
    def short_name(self) -> str:
        return self.name.rpartition(".")[2]

    @property
    def namespace(self) -> str:
        return self.name.rpartition(".")[0]

    @property
    def label(self) -> str:
        """The full name, or else the kind. A union has at most one branch with each label."""
        return self.name or self.kind


@dataclass(slots=True, eq=False, kw_only=True)
class Field:
    name: str
    type: Type
    doc: str | None
    default: Any
    order: str
    aliases: list[str]
    properties: dict[str, Any]
