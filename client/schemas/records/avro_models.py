"""Converts between pydantic models and Avro. It imports pydantic, which is optional. No I/O."""

import math
from datetime import datetime, time
from decimal import Decimal
from enum import Enum
from typing import Any, Final

from pydantic_core import to_jsonable_python

from client.model_json import comparable, find_misreading
from client.schemas.avro.types import Type
from client.schemas.records.avro_codec import AvroCodec
from client.schemas.records.avro_python import PythonNotation
from client.schemas.records.avro_writer import Fit


class _ModelNotation(PythonNotation):
    """The values of `model_dump`, which keeps enums, tuples and objects such as URLs."""

    def to_bare(self, type: Type, value: Any) -> tuple[Any, Fit]:
        if isinstance(value, Enum):
            value = value.value
        try:
            return super().to_bare(type, value)
        except ValueError:
            if (
                type.kind != "string"
                or isinstance(value, bytes)
                or not isinstance(text := to_jsonable_python(value), str)
            ):
                raise
        return super().to_bare(type, text)[0], Fit.COERCED

    def name_in(self, value: Any) -> tuple[str, Any] | None:
        return None


_MODEL: Final = _ModelNotation()
#: The relative precision of Avro's float.
_FLOAT_PRECISION: Final = 2**-23


def encode_model(codec: AvroCodec, model: Any, value: Any, *, is_derived: bool) -> bytes:
    """Raises ValueError, also if `model` would read the value differently.

    A schema that is not derived from the model may round to a float or to milliseconds, and may have more fields.
    """
    plain = value.model_dump(by_alias=True, round_trip=True)
    data = codec.encode(plain, _MODEL)
    read = codec.decode(data) if is_derived else _unrounded(plain, codec.decode(data))
    if problem := find_misreading(model, value, lambda: to_model(model, read)):
        raise ValueError(
            f"{problem} -> give a datetime a time zone, or the type NaiveDatetime; avoid secrets, subclasses, and "
            "aliases or serializers that work in one direction"
        )
    return data


def _unrounded(sent: Any, read: Any) -> Any:
    """Return `read` without the fields that were not sent, and with the sent values in place of rounded ones."""
    if isinstance(sent, dict) and isinstance(read, dict):
        return {name: _unrounded(sent[name], each) for name, each in read.items() if name in sent}
    if isinstance(sent, list | tuple | set | frozenset) and isinstance(read, list):
        return list(map(_unrounded, sent, read))
    if isinstance(sent, float | Decimal) and isinstance(read, float):
        return sent if math.isclose(sent, read, rel_tol=_FLOAT_PRECISION, abs_tol=2**-149) else read
    if isinstance(sent, datetime | time):
        return sent if comparable(sent.replace(microsecond=sent.microsecond // 1000 * 1000)) == read else read
    return read


def to_model(model: Any, plain: Any) -> Any:
    """Raises ValueError. Also a strict model must take a str for an enum, and a list for a set."""
    return model.model_validate(plain, strict=False)
