"""JSON that is validated against a JSON Schema, by jsonschema."""

from collections.abc import Mapping
from functools import cached_property
from typing import Any, Final
from urllib.parse import urljoin

from client.schemas.format import InvalidSchema
from client.schemas.records.codec import dump_json, load_json

_MESSAGE_CHARS_MAX: Final = 300


class JsonCodec:
    """See `Codec`. Values are validated when they are written, not when they are read."""

    def __init__(self, text: str, imports: Mapping[str, str]) -> None:
        self._text = text
        self._imports = imports

    def encode(self, value: Any) -> bytes:
        from jsonschema.exceptions import best_match

        validator = self._validator
        try:
            fault = best_match(validator.iter_errors(value))
        except Exception as error:
            # A faulty schema fails only here, and with the exception of whatever its keyword does.
            raise InvalidSchema(f"the JSON Schema cannot be applied: {str(error)[:_MESSAGE_CHARS_MAX]}") from None
        if fault is not None:
            raise ValueError(f"{fault.json_path}: {fault.message[-_MESSAGE_CHARS_MAX:]}")
        return dump_json(value).encode()

    def decode(self, data: bytes) -> Any:
        return load_json(data)

    def encode_json(self, text: bytes) -> bytes:
        self.encode(load_json(text))
        # The given text keeps the digits that a float would lose.
        return text.strip()

    def decode_json(self, data: bytes) -> str:
        load_json(data)
        # In JSON, a line break can only be white space.
        return data.decode().replace("\r", "").replace("\n", " ")

    @cached_property
    def _validator(self) -> Any:
        from jsonschema.validators import Draft7Validator, validator_for
        from referencing import Registry
        from referencing.jsonschema import specification_with

        document = load_json(self._text.encode())
        if not isinstance(document, dict | bool):
            raise InvalidSchema("a JSON Schema is an object, true or false")
        kind = validator_for(document, default=Draft7Validator)
        draft = specification_with(kind.META_SCHEMA["$schema"])
        base = draft.create_resource(document).id() or ""
        # With a registry of its own, jsonschema never opens the URL of a `$ref`.
        registry: Registry[Any] = Registry()
        for name, text in self._imports.items():
            resource = draft.create_resource(load_json(text.encode()))
            registry = registry.with_resources([(name, resource), (urljoin(base, name), resource)])
        return kind(document, registry=registry)
