"""jsonschema's validators, with decimal arithmetic and the regular expressions of ECMA 262."""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from decimal import Decimal
from fractions import Fraction
from functools import cache, lru_cache
from typing import Any, Final
from urllib.parse import urljoin

from jsonschema import Draft7Validator, ValidationError, validators
from referencing import Registry
from referencing.jsonschema import specification_with
from regress import Regex, RegressError

from client.schemas.format import InvalidSchema
from client.schemas.records.codec import exact_fraction, load_json

#: With the flag for Unicode, ECMA 262 refuses needless escapes such as `\-`, which many schemas have.
_ESCAPED_PUNCTUATION: Final = re.compile(r"\\([ -/:-@\[-`{-~])")

_Errors = Iterator[ValidationError]


def validator_of(text: str, imports: Mapping[str, str]) -> Any:
    """Return a validator for values whose fractions come from `exact_fraction`. Raises ValueError."""
    document = load_json(text.encode(), parse_float=exact_fraction)
    if not isinstance(document, dict | bool):
        raise InvalidSchema("a JSON Schema is an object, true or false")
    kind: Any = validators.validator_for(document, default=Draft7Validator)
    draft = specification_with(kind.META_SCHEMA["$schema"])
    base = draft.create_resource(document).id() or ""
    resources = {
        name: draft.create_resource(load_json(each.encode(), parse_float=exact_fraction))
        for name, each in imports.items()
    }

    def by_relative_name(uri: str) -> Any:
        """The name of an import's own import is relative to that import. No URL is ever opened."""
        return resources[max((name for name in resources if f"/{uri}".endswith(f"/{name.lstrip('./')}")), key=len)]

    registry: Registry[Any] = Registry(retrieve=by_relative_name)  # type: ignore[call-arg]
    for name, resource in resources.items():
        registry = registry.with_resources([(name, resource), (urljoin(base, name), resource)])
    return _extended(kind)(document, registry=registry)


@cache
def _extended(kind: Any) -> Any:
    def is_integer(_: Any, value: Any) -> bool:
        is_whole = isinstance(value, Decimal) and value == value.to_integral_value()
        return bool(kind.TYPE_CHECKER.is_type(1.0 if is_whole else value, "integer"))

    def additional_properties(validator: Any, allowed: Any, value: Any, schema: Any) -> _Errors:
        if isinstance(value, dict) and (patterns := schema.get("patternProperties")):
            value = {name: value[name] for name in value if not any(_matches(each, name) for each in patterns)}
        declared = {"properties": schema.get("properties", {})}
        yield from kind.VALIDATORS["additionalProperties"](validator, allowed, value, declared)

    def evolve(validator: Any, **changes: Any) -> Any:
        """jsonschema goes back to its own class where a `$ref` leads to a schema with `$schema`."""
        evolved = inherited_evolve(validator, **changes)
        if isinstance(evolved, extended):
            return evolved
        fields = {each.alias: getattr(evolved, each.name) for each in evolved.__attrs_attrs__ if each.init}
        return _extended(evolved.__class__)(**fields)

    keywords = {
        "multipleOf": _multiple_of,
        "pattern": _pattern,
        "patternProperties": _pattern_properties,
        "additionalProperties": additional_properties,
    }
    types = kind.TYPE_CHECKER.redefine("integer", is_integer)
    extended = validators.extend(kind, keywords, type_checker=types)  # type: ignore[no-untyped-call]
    inherited_evolve, extended.evolve = extended.evolve, evolve
    return extended


def _multiple_of(validator: Any, step: Any, value: Any, schema: Any) -> _Errors:
    if validator.is_type(value, "number") and Fraction(value) % Fraction(step):
        yield ValidationError(f"{value} is not a multiple of {step}")


def _pattern(validator: Any, pattern: str, value: Any, schema: Any) -> _Errors:
    if isinstance(value, str) and not _matches(pattern, value):
        yield ValidationError(f"{value!r} does not match {pattern!r}")


def _pattern_properties(validator: Any, patterns: Any, value: Any, schema: Any) -> _Errors:
    if not isinstance(value, dict):
        return
    for name in value:
        for pattern, member in patterns.items():
            if _matches(pattern, name):
                yield from validator.descend(value[name], member, path=name, schema_path=pattern)


def _matches(pattern: str, text: str) -> bool:
    """Return whether the pattern occurs in `text`. Raises InvalidSchema."""
    return _search(pattern)(text.encode(errors="replace").decode()) is not None


@lru_cache(maxsize=512)
def _search(pattern: str) -> Callable[[str], object]:
    with suppress(RegressError):
        return Regex(_ESCAPED_PUNCTUATION.sub(lambda match: f"\\x{ord(match[1]):02x}", pattern), "u").find
    with suppress(re.error, OverflowError):
        # Schemas that were written for Java or Python have such things as `(?i)` and `\A`.
        return re.compile(pattern).search
    try:
        return Regex(pattern).find
    except RegressError as error:
        raise InvalidSchema(f"the pattern {pattern[:80]!r} cannot be evaluated ({error}): simplify it") from None
