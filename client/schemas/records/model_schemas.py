"""Derives the Avro schema and the JSON Schema of a pydantic model. It imports pydantic, which is optional. No I/O."""

import json
import re
from typing import Any, Final

from pydantic.errors import PydanticUserError
from pydantic.json_schema import GenerateJsonSchema

_Node = dict[str, Any]

_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_SCALARS: Final = {"null": "null", "boolean": "boolean", "integer": "long", "number": "double", "string": "string"}
_FORMATS: Final[dict[str, Any]] = {
    "binary": "bytes",
    "base64url": "bytes",
    "date": {"type": "int", "logicalType": "date"},
    "time": {"type": "long", "logicalType": "time-micros"},
    **{f"uuid{version}": {"type": "string", "logicalType": "uuid"} for version in ("", *"1345678")},
}
_DEFAULT_TYPES: Final[dict[str, tuple[type, ...]]] = {
    "null": (type(None),),
    "boolean": (bool,),
    "long": (int,),
    "double": (int, float),
    "string": (str,),
}


def schema_text_of(model: Any, schema_type: str) -> str:
    """`schema_type` is AVRO or JSON. Raises TypeError."""
    return json.dumps(avro_schema_of(model) if schema_type == "AVRO" else json_schema_of(model))


def json_schema_of(model: Any) -> _Node:
    """Objects are closed unless they keep extra fields: a registry accepts no new property in an open object."""
    return _generate(model, _ClosedObjects)


def avro_schema_of(model: Any) -> Any:
    """Raises TypeError with the name of a field that has no Avro type."""
    root = _generate(model, _AvroHints)
    return _AvroTypes(root.get("$defs", {})).of(root, model.__name__, _avro_name(model.__name__))


def _generate(model: Any, generator: type[GenerateJsonSchema]) -> _Node:
    try:
        return dict(model.model_json_schema(schema_generator=generator))
    except PydanticUserError as error:
        raise TypeError(f"{model.__name__} has no schema: {error.message}") from None


class _ClosedObjects(GenerateJsonSchema):
    def generate(self, schema: Any, mode: Any = "validation") -> _Node:
        root = super().generate(schema, mode)
        for each in root, *root.get("$defs", {}).values():
            if "properties" in each:
                each.setdefault("additionalProperties", False)
        return root


class _AvroHints(GenerateJsonSchema):
    """Adds what a JSON Schema does not tell."""

    def decimal_schema(self, schema: Any) -> _Node:
        precision, scale = schema.get("max_digits"), schema.get("decimal_places")
        if precision is None or scale is None:
            return {"type": "string"}
        return {"avro": {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}}

    def datetime_schema(self, schema: Any) -> _Node:
        local = "local-" if schema.get("tz_constraint") == "naive" else ""
        return {"avro": {"type": "long", "logicalType": f"{local}timestamp-micros"}}

    def default_schema(self, schema: Any) -> _Node:
        if (factory := schema.get("default_factory")) in (list, set, frozenset, tuple, dict):
            schema = {**schema, "default": {} if factory is dict else []}
        return super().default_schema(schema)


class _AvroTypes:
    def __init__(self, definitions: dict[str, _Node]) -> None:
        self._definitions = definitions
        #: The named types so far.
        self._named: dict[str, _Node] = {}

    def of(self, node: _Node, path: str, name: str) -> Any:
        """`name` is for a named type, and `path` for errors."""
        if "$ref" in node:
            key = node["$ref"].rpartition("/")[2]
            return self.of(self._definitions[key], path, _avro_name(key))
        if "avro" in node:
            return node["avro"]
        if options := node.get("anyOf") or node.get("oneOf") or node.get("allOf"):
            return self._union([self.of(each, path, f"{name}_{it}") for it, each in enumerate(options)], path)
        symbols = [node["const"]] if "const" in node else node.get("enum", [])
        if self._is_enum(node, symbols):
            return self._define(name, node, path) or {"type": "enum", "name": name, "symbols": symbols}
        if "properties" in node and not node.get("additionalProperties"):
            return self._define(name, node, path) or self._record(node, path, name)
        kind, values = node.get("type"), node.get("additionalProperties")
        if kind == "array" and node.get("items") and "prefixItems" not in node:
            return {"type": "array", "items": self.of(node["items"], path, name)}
        if kind == "object" and isinstance(values, dict) and "properties" not in node:
            return {"type": "map", "values": self.of(values, path, name)}
        if kind not in _SCALARS:
            advice = "avoid Any, tuples of fixed length and extra fields, or pass a schema and model="
            raise TypeError(f"{path} has no Avro type -> {advice}")
        return _FORMATS.get(node.get("format", ""), "string") if kind == "string" else _SCALARS[kind]

    def _is_enum(self, node: _Node, symbols: list[Any]) -> bool:
        """An Enum class is one. So is a single Literal, which tells the records of a union apart."""
        is_class = any(node is each for each in self._definitions.values())
        is_valid = all(isinstance(each, str) and _NAME.fullmatch(each) for each in symbols)
        return is_valid and (is_class or "const" in node) and bool(symbols)

    def _define(self, name: str, node: _Node, path: str) -> str | None:
        """Return the name if the type is already defined."""
        if name not in self._named:
            self._named[name] = node
            return None
        if self._named[name] is not node:
            raise TypeError(f"{path} has the Avro name {name}, as another type has -> rename one of them")
        return name

    def _record(self, node: _Node, path: str, name: str) -> _Node:
        fields = []
        for key, part in node["properties"].items():
            if not _NAME.fullmatch(key):
                raise TypeError(f"{path}.{key} is no Avro name -> use only letters, digits and underscores")
            field = {"name": key, "type": self.of(part, f"{path}.{key}", f"{name}_{key}")}
            if "default" in part:
                branches = field["type"] if isinstance(field["type"], list) else [field["type"]]
                # The default of a union belongs to its first branch.
                if fitting := [each for each in branches if self._is_default(each, part["default"])][:1]:
                    ordered = fitting + [each for each in branches if each not in fitting]
                    field |= {"type": ordered if len(ordered) > 1 else ordered[0], "default": part["default"]}
            fields.append(field | ({"doc": part["description"]} if "description" in part else {}))
        return {"type": "record", "name": name, "fields": fields}

    def _is_default(self, avro_type: Any, value: Any) -> bool:
        """Return whether a default has the same JSON in Avro."""
        kind = avro_type if isinstance(avro_type, str) else avro_type.get("name") or avro_type["type"]
        if named := self._named.get(kind):
            return value in named.get("enum", [named["const"]] if "const" in named else [])
        if isinstance(avro_type, dict):
            return (kind, value) in (("array", []), ("map", {}))
        return type(value) in _DEFAULT_TYPES.get(kind, ())

    def _union(self, options: list[Any], path: str) -> Any:
        branches: dict[str, Any] = {}
        for each in (each for option in options for each in (option if isinstance(option, list) else [option])):
            kind = each if isinstance(each, str) else each.get("name") or each["type"]
            if branches.setdefault(kind, each) != each and kind not in self._named:
                raise TypeError(f"{path} has two types that Avro stores as {kind} -> use one, or wrap them in models")
        return list(branches.values()) if len(branches) > 1 else next(iter(branches.values()))


def _avro_name(name: str) -> str:
    return re.sub(r"\W", "_", name, flags=re.ASCII)
