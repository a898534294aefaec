"""JSON that is validated against a JSON Schema, by jsonschema."""

from collections.abc import Mapping
from decimal import Decimal
from functools import cached_property
from typing import Any, Final

from client.schemas.format import InvalidSchema
from client.schemas.records.codec import Misfit, dump_json, exact_fraction, load_json

_MESSAGE_CHARS_MAX: Final = 300


class JsonCodec:
    """See `Codec`. Values are validated when they are written, not when they are read."""

    def __init__(self, text: str, imports: Mapping[str, str]) -> None:
        self._text = text
        self._imports = imports

    def encode(self, value: Any) -> bytes:
        try:
            return self.encode_json(_text_of(value).encode())
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None

    def decode(self, data: bytes) -> Any:
        return load_json(data, parse_float=_read_float)

    def encode_json(self, text: bytes) -> bytes:
        from jsonschema.exceptions import best_match

        validator, value = self._validator, load_json(text, parse_float=exact_fraction)
        try:
            fault = best_match(validator.iter_errors(value))
        except Exception as error:
            # A faulty schema fails only here, and with the exception of whatever its keyword does.
            raise InvalidSchema(f"the JSON Schema cannot be applied: {str(error)[:_MESSAGE_CHARS_MAX]}") from None
        if fault is not None:
            raise ValueError(f"{fault.json_path}: {fault.message[-_MESSAGE_CHARS_MAX:]}")
        return text.strip()

    def decode_json(self, data: bytes) -> str:
        load_json(data)
        # In JSON, a line break can only be white space.
        return data.decode().replace("\r", "").replace("\n", " ")

    def ambiguity(self, data: bytes) -> None:
        return None

    def message_name(self, data: bytes) -> None:
        return None

    @cached_property
    def _validator(self) -> Any:
        from client.schemas.records.json_validator import validator_of

        return validator_of(self._text, self._imports)


class _RoundedFloat(float):
    """A number with more digits than a float has. It is written again as its `text`."""

    text: str


def _read_float(text: str) -> float:
    number = float(text)
    if repr(number) != text and Decimal(repr(number)) != Decimal(text):
        number = _RoundedFloat(text)
        number.text = text
    return number


def _text_of(value: Any) -> str:
    """Raises Misfit."""
    if isinstance(value, _RoundedFloat):
        return value.text
    if isinstance(value, Decimal) and value.is_finite():
        return str(value)
    if isinstance(value, list | tuple):
        return f"[{','.join([_part(index, each) for index, each in enumerate(value)])}]"
    if isinstance(value, dict):
        items = [(key if isinstance(key, str) else dump_json(key), each) for key, each in value.items()]
        return "{" + ",".join([f"{dump_json(name)}:{_part(name, each)}" for name, each in items]) + "}"
    try:
        return dump_json(value)
    except (ValueError, TypeError):
        raise Misfit.expected("a JSON value", value) from None


def _part(step: str | int, value: Any) -> str:
    try:
        return _text_of(value)
    except Misfit as error:
        raise error.below(step) from None
