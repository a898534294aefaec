"""Writes a pydantic model as JSON that its class reads back as the same value. No I/O.

Dumping is not the inverse of validation: it turns NaN into null, masks secrets, adds computed fields, and may use other
aliases. Validators and serializers are arbitrary code, so only reading each value back can tell.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import fields, is_dataclass
from datetime import datetime, timezone
from functools import partial
from typing import Any


def check_model(model: object) -> None:
    """Raises TypeError."""
    if not (isinstance(model, type) and hasattr(model, "model_validate_json")):
        raise TypeError(f"model must be a pydantic model class, not {model!r}")


def check_instance(model: type, value: object) -> None:
    """Raises TypeError."""
    if not isinstance(value, model):
        raise TypeError(f"expected {model.__name__}, not {type(value).__name__}")


def dump_model(model: Any, value: Any, *, with_computed: bool = True) -> str:
    """Raises TypeError, and ValueError with the name of a field that `model` would refuse or read differently."""
    check_instance(model, value)
    # Other readers may use the computed fields, so `round_trip` omits them only if the model refuses them.
    for options in ({}, {"round_trip": True}) if with_computed else ({"round_trip": True},):
        text: str = value.model_dump_json(by_alias=True, **options)
        if (problem := find_misreading(model, value, partial(model.model_validate_json, text))) is None:
            return text
    raise ValueError(
        f"{problem} -> avoid NaN, infinity, secrets, "
        "subclasses, and aliases or serializers that work in one direction; to write the value regardless, use the "
        "serializer `lambda value: value.model_dump_json(by_alias=True)`"
    )


def find_misreading(model: Any, value: Any, read_back: Callable[[], Any]) -> str | None:
    """Name the first field of `value` that `read_back` refuses or changes, or return None."""
    try:
        path, problem = _difference(value, read_back(), is_root=True), "would be read back as another value"
    except ValueError as error:
        if not hasattr(error, "errors"):
            raise
        first = error.errors()[0]
        path, problem = first["loc"], f"could not be read back ({first['msg']})"
    return None if path is None else f"{'.'.join(map(str, (model.__name__, *path)))} {problem}"


def _difference(sent: Any, read: Any, *, is_root: bool = False) -> tuple[object, ...] | None:
    """Return the path of the first part that differs, or None."""
    if comparable(sent) == comparable(read) or (sent != sent and read != read):
        return None
    parts: list[tuple[object, Any, Any]]
    if hasattr(type(read), "model_fields") and isinstance(sent, type(read)):
        # Only the root is written by its own class. Below it, pydantic omits the fields that a subclass adds.
        if not is_root:
            for name, field in type(sent).model_fields.items():
                if not field.exclude and not hasattr(read, name):
                    return (name,)
        names = [name for name, field in type(read).model_fields.items() if not field.exclude]
        parts = [(name, getattr(sent, name, None), getattr(read, name)) for name in names]
        parts += [(name, each, getattr(read, name, None)) for name, each in (sent.model_extra or {}).items()]
    elif is_dataclass(read) and type(sent) is type(read):
        parts = [(each.name, getattr(sent, each.name, None), getattr(read, each.name, None)) for each in fields(read)]
    elif isinstance(sent, dict) and isinstance(read, dict) and len(sent) == len(read):
        parts = list(zip(sent, sent.values(), read.values(), strict=True))
    elif isinstance(sent, list | tuple | deque) and isinstance(read, list | tuple | deque) and len(sent) == len(read):
        parts = list(zip(range(len(sent)), sent, read, strict=True))
    else:
        return None if _is_same_json(sent, read) else ()
    for name, sent_part, read_part in parts:
        if (path := _difference(sent_part, read_part)) is not None:
            return (name, *path)
    return None


def comparable(value: Any) -> Any:
    """Fix a time's offset. In an hour that its zone repeats or skips, a time equals none of another zone (PEP 495)."""
    if isinstance(value, datetime) and (offset := value.utcoffset()) is not None:
        return value.replace(tzinfo=timezone(offset))
    return frozenset(map(comparable, value)) if isinstance(value, set | frozenset) else value


def _is_same_json(sent: Any, read: Any) -> bool:
    """Return whether one is the JSON form of the other, as a date in a field of type Any is read as its text."""
    from pydantic_core import to_jsonable_python

    return not hasattr(sent, "get_secret_value") and any(
        to_jsonable_python(one, serialize_unknown=True) == other for one, other in ((sent, read), (read, sent))
    )
