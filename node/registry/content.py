"""What an id names: a schema's text with its references, metadata and rule set, and the GUID of these."""

import hashlib
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from node.registry.errors import Code, RegistryError

#: A JSON object.
Json = dict[str, Any]

INT32_MAX: Final = 2**31 - 1
#: The metadata property that holds the version which a registration asked for.
VERSION_PROPERTY: Final = "confluent:version"

#: The lists of a rule set, and the fields of a rule, in the order in which they are hashed.
_RULE_LISTS: Final = ("migrationRules", "domainRules", "encodingRules")
_RULE_FIELDS: Final = ("name", "doc", "kind", "mode", "type", "tags", "params", "expr", "onSuccess", "onFailure")
_MIGRATION_MODES: Final = ("UPGRADE", "DOWNGRADE", "UPDOWN")
_OTHER_MODES: Final = ("WRITE", "READ", "WRITEREAD")
_NOUNS: Final = {str: "a string", int: "an integer", bool: "true or false", list: "an array", dict: "an object"}


class Reference(NamedTuple):
    #: The name by which the schema's text imports the other schema.
    name: str
    subject: str
    version: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Content:
    schema_type: str
    text: str
    references: tuple[Reference, ...] = ()
    #: As `read_metadata` and `read_rule_set` return them, so that equal values compare equal.
    metadata: Json | None = None
    rule_set: Json | None = None

    def property(self, name: str) -> str | None:
        value: str | None = (self.metadata or {}).get("properties", {}).get(name)
        return value

    def guid(self) -> str:
        """Return the GUID that Confluent's registry computes. Different contents may have the same GUID."""
        digest = hashlib.md5(self.text.encode(errors="replace"), usedforsecurity=False)
        for name, subject, version in self.references:
            digest.update((name + subject).encode(errors="replace") + version.to_bytes(4, "big", signed=True))
        if self.metadata is not None:
            digest.update("".join(["\1", *_texts(list(self.metadata.values()))]).encode(errors="replace"))
        if self.rule_set is not None:
            rules = [list(rule.values()) for name in _RULE_LISTS for rule in self.rule_set.get(name, ())]
            digest.update("".join(["\1", *_texts(rules), self.rule_set.get("enableAt", "")]).encode(errors="replace"))
        return str(uuid.UUID(bytes=digest.digest()))

    def to_json(self, *, names_avro: bool = False) -> Json:
        """Return the fields of a record or a response. The type AVRO is implied unless `names_avro` is set."""
        return without_nulls(
            schemaType=self.schema_type if names_avro or self.schema_type != "AVRO" else None,
            references=[reference._asdict() for reference in self.references] or None,
            metadata=self.metadata,
            ruleSet=self.rule_set,
            schema=self.text,
        )


def read_content(fields: Json) -> Content:
    """Read the fields of a record or a request, and ignore unknown ones. Raises RegistryError."""
    return Content(
        schema_type=optional(fields, "schemaType", str) or "AVRO",
        text=optional(fields, "schema", str) or "",
        references=tuple(map(_read_reference, _objects(fields, "references"))),
        metadata=read_metadata(optional(fields, "metadata", dict)),
        rule_set=read_rule_set(optional(fields, "ruleSet", dict)),
    )


def optional(fields: Json, name: str, expected: type) -> Any:
    """Return a field, or None if it is absent. Raises RegistryError if it has another type."""
    value = fields.get(name)
    if expected is int and isinstance(value, str) and value.removeprefix("-").isdecimal() and len(value) < 12:
        value = int(value)
    if value is not None and type(value) is not expected:
        raise RegistryError(Code.BAD_REQUEST, f'The field "{name[:100]}" must be {_NOUNS[expected]}')
    if type(value) is int and abs(value) > INT32_MAX:
        raise RegistryError(Code.BAD_REQUEST, f'The field "{name}" must be at most {INT32_MAX}')
    return value


def without_nulls(**fields: Any) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


# Metadata.


def read_metadata(fields: Json | None) -> Json | None:
    """Return the known parts, sorted, without the empty ones. Raises RegistryError."""
    if fields is None:
        return None
    tags = optional(fields, "tags", dict) or {}
    return without_nulls(
        tags={path: _string_set(tags, path) for path in sorted(tags)} or None,
        properties=_string_map(fields, "properties") or None,
        sensitive=_string_set(fields, "sensitive") or None,
    )


def merge_metadata(*layers: Json | None) -> Json | None:
    """Return the union. A later layer overrides the tags of a path and the value of a property."""
    given = [layer for layer in layers if layer is not None]
    merged: Json = {
        part: {key: value for layer in given for key, value in layer.get(part, {}).items()}
        for part in ("tags", "properties")
    }
    merged["sensitive"] = [name for layer in given for name in layer.get("sensitive", ())]
    return read_metadata(merged) if given else None


def with_version_property(metadata: Json | None, version: int | None) -> Json | None:
    """Set `VERSION_PROPERTY`, or remove it if `version` is None. Metadata that is then empty becomes None."""
    fields = metadata or {}
    return read_metadata(fields | {"properties": fields.get("properties", {}) | {VERSION_PROPERTY: version}}) or None


# Rule sets. Clients run the rules; the registry only keeps them.


def read_rule_set(fields: Json | None) -> Json | None:
    """Return the known parts, without the empty ones. Raises RegistryError."""
    if fields is None:
        return None
    lists = {name: [_read_rule(rule) for rule in _objects(fields, name)] or None for name in _RULE_LISTS}
    return without_nulls(**lists, enableAt=optional(fields, "enableAt", str))


def check_rule_set(rule_set: Json | None) -> None:
    """Raise RegistryError for a rule that no client could run."""
    names = set()
    for list_name in _RULE_LISTS:
        modes = _MIGRATION_MODES if list_name == "migrationRules" else _OTHER_MODES
        for rule in (rule_set or {}).get(list_name, ()):
            name = rule.get("name")
            if not name or name in names or "type" not in rule:
                raise RegistryError(Code.INVALID_RULE_SET, f"The rule {name!r} needs a name of its own and a type")
            if rule["mode"] not in modes:
                raise RegistryError(Code.INVALID_RULE_SET, f"The mode of {name!r} must be one of {', '.join(modes)}")
            names.add(name)


def merge_rule_sets(*layers: Json | None) -> Json | None:
    """Return the union. A later rule replaces an earlier one of the same name, and runs after the others."""
    given = [layer for layer in layers if layer is not None]
    merged: Json = {}
    for layer in given:
        for list_name in _RULE_LISTS:
            rules = layer.get(list_name, [])
            names = {rule.get("name") for rule in rules}
            merged[list_name] = [rule for rule in merged.get(list_name, ()) if rule.get("name") not in names] + rules
        merged["enableAt"] = layer.get("enableAt", merged.get("enableAt"))
    return read_rule_set(merged) if given else None


def _read_rule(fields: Json) -> Json:
    rule = {name: None if name in ("tags", "params") else optional(fields, name, str) for name in _RULE_FIELDS}
    rule |= {
        "kind": rule["kind"] or "TRANSFORM",
        "mode": rule["mode"] or "WRITEREAD",
        "tags": _string_set(fields, "tags") or None,
        "params": _string_map(fields, "params") or None,
    }
    return without_nulls(**rule, disabled=bool(optional(fields, "disabled", bool)))


def _read_reference(fields: Json) -> Reference:
    name, subject = optional(fields, "name", str), optional(fields, "subject", str)
    version = optional(fields, "version", int)
    if name is None or not subject or version is None:
        raise RegistryError(Code.INVALID_SCHEMA, "Invalid schema: each reference needs a name, a subject and a version")
    return Reference(name, subject, version)


def _objects(fields: Json, name: str) -> list[Json]:
    items: list[Json] = optional(fields, name, list) or []
    if any(type(item) is not dict for item in items):
        raise RegistryError(Code.BAD_REQUEST, f'The field "{name}" must be an array of objects')
    return items


def _string_set(fields: Json, name: str) -> list[str]:
    items = optional(fields, name, list) or []
    if not all(isinstance(item, str) for item in items):
        raise RegistryError(Code.BAD_REQUEST, f'The field "{name[:100]}" must be an array of strings')
    return sorted(set(items))


def _string_map(fields: Json, name: str) -> dict[str, str]:
    """Numbers and booleans become strings, as in Confluent's registry."""
    items = optional(fields, name, dict) or {}
    if any(isinstance(value, list | dict) for value in items.values()):
        raise RegistryError(Code.BAD_REQUEST, f'The values in the field "{name}" must be strings')
    return {
        key: value if isinstance(value, str) else str(value).lower()
        for key, value in sorted(items.items())
        if value is not None
    }


def _texts(value: Any) -> Iterator[str]:
    """Yield all keys and strings in order. True counts as the character 1, false as nothing."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, bool):
        yield "\1" * value
    else:
        for item in value.items() if isinstance(value, Mapping) else value:
            yield from _texts(item)
