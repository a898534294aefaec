"""Refuses the Python values that fastavro would write as other values, such as 19.99 as the long 19. No I/O.

Values that fastavro refuses by itself are not checked.
"""

import math
from collections.abc import Mapping
from numbers import Integral, Number
from typing import Any, Final

from client.schemas.avro.types import Type

INTEGER_BITS: Final = {"int": 32, "long": 64}
#: Numbers from here on are rounded to infinity in 32 bits.
_FLOAT_LIMIT: Final = 2.0**128 - 2.0**103
#: With this key a dict names its branch of a union, for fastavro.
_BRANCH_KEY: Final = "-type"
_SHOWN_CHARS_MAX: Final = 60


def check_value(type: Type, value: Any, path: str = "$") -> None:
    """Raises ValueError, which names the place."""
    kind = type.kind
    if kind == "union":
        _check_union(type, value, path)
    elif kind == "record" and isinstance(value, Mapping):
        for name, each in value.items():
            if name in type.fields:
                check_value(type.fields[name].type, each, f"{path}.{name}")
            elif name != _BRANCH_KEY:
                raise ValueError(f"{path}: {type.name} has no field {_shown(name)}")
    elif kind == "map" and isinstance(value, Mapping):
        for key, each in value.items():
            check_value(type.members[0], each, f"{path}.{key}")
    elif kind == "array" and isinstance(value, list | tuple):
        for at, each in enumerate(value):
            check_value(type.members[0], each, f"{path}[{at}]")
    elif _is_changed(kind, value):
        raise ValueError(f"{path}: expected {type.label}, not {_shown(value)}")


def _is_changed(kind: str, value: Any) -> bool:
    if isinstance(value, bool) and kind in ("int", "long", "float", "double"):
        return True
    if kind in INTEGER_BITS and isinstance(value, Number):
        limit = 1 << INTEGER_BITS[kind] - 1
        return not isinstance(value, Integral) or not -limit <= int(value) < limit
    if kind == "float" and isinstance(value, int | float):
        return _FLOAT_LIMIT <= abs(value) < math.inf
    if kind == "array":
        return isinstance(value, str | Mapping)
    return (kind == "boolean" and value not in (True, False)) or (kind == "null" and value is not None)


def _check_union(type: Type, value: Any, path: str) -> None:
    """One of the branches that fastavro may choose for the value must fit."""
    if isinstance(value, tuple) and len(value) == 2:
        label, value = value
        branches = [each for each in type.members if each.label == label]
    elif isinstance(value, Mapping):
        branches = [each for each in type.members if each.kind in ("record", "map")]
    else:
        kinds = ("array",) if isinstance(value, list) else ("float", "double") if isinstance(value, float) else ()
        branches = [each for each in type.members if each.kind in kinds]
    errors = []
    for branch in branches:
        try:
            check_value(branch, value, path)
        except ValueError as error:
            errors.append(error)
        else:
            return
    if errors:
        raise errors[0]


def _shown(value: Any) -> str:
    return repr(value)[:_SHOWN_CHARS_MAX]
