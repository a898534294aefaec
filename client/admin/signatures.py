"""Checks the arguments of an admin call against its annotations, before any request is sent.

Without that, `delete_topics("orders")` would delete the topics o, r, d, e and s. The check refuses only what cannot
have been meant: it takes any object with the fields of a class, and converts a plain tuple to a named one.
"""

import inspect
import re
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from functools import cache, wraps
from numbers import Real
from types import NoneType, UnionType
from typing import Any, TypeVar, Union, get_args, get_origin, get_type_hints

ClassT = TypeVar("ClassT", bound=type)


class _MismatchError(Exception):
    """A value does not have the annotated type."""


def check_arguments(cls: ClassT) -> ClassT:
    """Make each public async method of a class, inherited or not, raise a TypeError that names a wrong argument."""
    for name, method in inspect.getmembers(cls, inspect.iscoroutinefunction):
        if not name.startswith("_"):
            setattr(cls, name, _checked(method))
    return cls


def _checked(method: Callable[..., Awaitable[object]]) -> Callable[..., Awaitable[object]]:
    @wraps(method)
    async def checked(*args: object, **kwargs: object) -> object:
        signature, hints = _annotations(method)
        bound = signature.bind(*args, **kwargs)
        for name, value in bound.arguments.items():
            bound.arguments[name] = _checked_value(name, value, hints.get(name))
        return await method(*bound.args, **bound.kwargs)

    return checked


@cache
def _annotations(function: Callable[..., object]) -> tuple[inspect.Signature, dict[str, Any]]:
    return inspect.signature(function), get_type_hints(function)


def _convert(value: Any, hint: Any) -> object:
    """Return `value` as the annotated type. Raises _MismatchError."""
    if type(value) is hint:
        return value
    origin, parts = get_origin(hint), get_args(hint)
    if origin in (Union, UnionType):
        for part in parts:
            try:
                return _convert(value, part)
            except _MismatchError:
                continue
        raise _MismatchError
    if origin is Mapping:
        _require(isinstance(value, Mapping))
        return dict(zip(_convert_all(value.keys(), parts[0]), _convert_all(value.values(), parts[1]), strict=True))
    if isinstance(origin, type) and issubclass(origin, Iterable) and len(parts) == 1:
        # An empty string counts as an empty list.
        _require(value == "" if isinstance(value, str | bytes) else isinstance(value, Iterable))
        return _convert_all(value if isinstance(value, Collection) else list(value), parts[0])
    if hint in (str, NoneType):
        _require(isinstance(value, hint))
    elif hint in (int, float):
        _require(isinstance(value, Real))
    elif (fields := getattr(hint, "_fields", ())) and type(value) is tuple:
        _require(len(value) == len(fields))
        return hint(*map(_convert, value, _annotations(hint)[1].values()))
    else:
        _require(all(hasattr(value, field) for field in (*fields, *getattr(hint, "__dataclass_fields__", ()))))
    return value


def check_fields(value: object) -> None:
    """Raise a TypeError that names the first field of a dataclass whose value does not have the annotated type."""
    constructor: Callable[..., object] = type(value)
    for name, hint in _annotations(constructor)[1].items():
        _checked_value(f"{type(value).__name__}.{name}", getattr(value, name), hint)


def _checked_value(name: str, value: object, hint: Any) -> object:
    try:
        return _convert(value, hint)
    except _MismatchError:
        expected = re.sub(r"\w+\.", "", inspect.formatannotation(hint))
        raise TypeError(f"{name} must be {expected}, not {_shape(value)}") from None


def _convert_all(values: Collection[object], hint: Any) -> Collection[object]:
    """A collection whose elements all have exactly that type costs no Python call for each element."""
    return values if set(map(type, values)) <= {hint} else [_convert(each, hint) for each in values]


def _require(is_matching: bool) -> None:
    if not is_matching:
        raise _MismatchError


def _shape(value: object) -> str:
    """Name the type of a value and of its first element. The value itself may be a password."""
    name = type(value).__name__
    if isinstance(value, Mapping) and value:
        key = next(iter(value))
        return f"{name}[{_shape(key)}, {_shape(value[key])}]"
    if isinstance(value, list | set) and value:
        return f"{name}[{_shape(next(iter(value)))}]"
    return name
