"""Checks the arguments of an admin call against its annotations, before any request is sent.

Without that, `delete_topics("orders")` would delete the topics o, r, d, e and s. The check refuses only what cannot
have been meant: it takes any object with the fields of a class, and does not look into a generator.
"""

import inspect
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cache, wraps
from numbers import Real
from types import NoneType, UnionType
from typing import Any, ParamSpec, TypeVar, Union, get_args, get_origin, get_type_hints

P = ParamSpec("P")
ResultT = TypeVar("ResultT")


def check_arguments(method: Callable[P, ResultT]) -> Callable[P, ResultT]:
    """Wrap a method so that it raises a TypeError that names an argument of a wrong type."""

    @wraps(method)
    def checked(*args: P.args, **kwargs: P.kwargs) -> ResultT:
        signature, hints = _annotations(method)
        for name, value in signature.bind(*args, **kwargs).arguments.items():
            if name in hints and not _fits(value, hints[name]):
                expected = re.sub(r"\w+\.", "", inspect.formatannotation(hints[name]))
                raise TypeError(f"{name} must be {expected}, not {_shape(value)}")
        return method(*args, **kwargs)

    return checked


@cache
def _annotations(method: Callable[..., object]) -> tuple[inspect.Signature, dict[str, Any]]:
    return inspect.signature(method), get_type_hints(method)


def _fits(value: object, hint: Any) -> bool:
    origin, parts = get_origin(hint), get_args(hint)
    if origin in (Union, UnionType):
        return any(_fits(value, part) for part in parts)
    if origin is Mapping:
        return isinstance(value, Mapping) and all(_fits(k, parts[0]) and _fits(v, parts[1]) for k, v in value.items())
    if isinstance(origin, type) and issubclass(origin, Iterable) and len(parts) == 1:
        if isinstance(value, str | bytes) or not isinstance(value, Iterable):
            # An empty string has always worked as an empty list.
            return value == ""
        return not isinstance(value, Collection) or all(_fits(each, parts[0]) for each in value)
    if hint in (str, NoneType):
        return isinstance(value, hint)
    if hint in (int, float):
        return isinstance(value, Real)
    tuple_fields = getattr(hint, "_fields", ())
    if isinstance(value, tuple) and len(value) == len(tuple_fields):
        return True
    return all(hasattr(value, field) for field in (*tuple_fields, *getattr(hint, "__dataclass_fields__", ())))


def _shape(value: object) -> str:
    """Name the type of a value and of its first element. The value itself may be a password."""
    name = type(value).__name__
    if isinstance(value, Mapping) and value:
        key = next(iter(value))
        return f"{name}[{_shape(key)}, {_shape(value[key])}]"
    if isinstance(value, list | set) and value:
        return f"{name}[{_shape(next(iter(value)))}]"
    return name
