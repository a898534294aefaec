"""Converts between pydantic models and Avro. It imports pydantic, which is optional. No I/O."""

from enum import Enum
from typing import Any, Final

from pydantic_core import to_jsonable_python

from client.model_json import find_misreading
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


def encode_model(codec: AvroCodec, model: Any, value: Any, *, is_derived: bool) -> bytes:
    """Raises ValueError, also if `model` would read the value differently.

    A schema that is not derived from the model may round, as it does for a dict.
    """
    plain = value.model_dump(by_alias=True, round_trip=True)
    data = codec.encode(plain, _MODEL)
    if problem := find_misreading(model, value, lambda: to_model(model, codec.decode(data) if is_derived else plain)):
        raise ValueError(
            f"{problem} -> give a datetime a time zone, or the type NaiveDatetime; avoid secrets, subclasses, and "
            "aliases or serializers that work in one direction"
        )
    return data


def to_model(model: Any, plain: Any) -> Any:
    """Raises ValueError. Also a strict model must take a str for an enum, and a list for a set."""
    return model.model_validate(plain, strict=False)
