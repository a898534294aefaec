"""Turns JSON Schema documents into a graph of constraints, and checks the types of their keywords.

A `$ref` is resolved only within the given documents. Nothing is ever downloaded.
"""

from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, Final
from urllib.parse import unquote, urldefrag, urljoin

from client.schemas.format import InvalidSchema
from client.schemas.json_text import shown

COMBINATIONS: Final = ("allOf", "anyOf", "oneOf")

_NUMBER: Final = (int, Decimal)
_SCHEMA: Final = (dict, bool)
#: A kind of value -> its keywords, and the JSON types that each allows.
_KEYWORDS: Final[dict[str, dict[str, tuple[type, ...]]]] = {
    "array": {
        **dict.fromkeys(("minItems", "maxItems", "minContains", "maxContains"), _NUMBER),
        **dict.fromkeys(("additionalItems", "unevaluatedItems", "contains"), _SCHEMA),
        "items": (*_SCHEMA, list),
        "prefixItems": (list,),
        "uniqueItems": (bool,),
    },
    "object": {
        **dict.fromkeys(("minProperties", "maxProperties"), _NUMBER),
        **dict.fromkeys(("additionalProperties", "unevaluatedProperties", "propertyNames"), _SCHEMA),
        **dict.fromkeys(("properties", "patternProperties"), (dict,)),
        **dict.fromkeys(("dependencies", "dependentRequired", "dependentSchemas"), (dict,)),
        "required": (list,),
    },
    "number": {
        **dict.fromkeys(("minimum", "maximum", "multipleOf"), _NUMBER),
        **dict.fromkeys(("exclusiveMinimum", "exclusiveMaximum"), (*_NUMBER, bool)),
    },
    "string": {"minLength": _NUMBER, "maxLength": _NUMBER, "pattern": (str,), "format": (str,)},
    "boolean": {},
    "null": {},
}
_DATA_KEYWORDS: Final = ("enum", "const", "default", "examples")
_NAMED_SCHEMAS: Final = ("properties", "patternProperties", "definitions", "$defs")


@dataclass(slots=True, eq=False)
class Constraint:
    """One demand on a value. A schema with several, such as a type and an enum, is an `allOf` of them."""

    #: A kind of value, a combination, `any`, `nothing`, `enum`, `const`, `not`, `if`, `$ref` or `metaschema`.
    kind: str
    keywords: dict[str, Any] = field(default_factory=dict)
    is_integer: bool = False
    #: The parts of a combination, or the one target of `not` or `$ref`.
    members: list["Constraint"] = field(default_factory=list)
    #: An object's properties, or a tuple's items by their index.
    named: dict[str, "Constraint"] = field(default_factory=dict)
    patterns: dict[str, "Constraint"] = field(default_factory=dict)
    dependencies: dict[str, "Constraint | frozenset[str]"] = field(default_factory=dict)
    required: frozenset[str] = frozenset()
    #: The schema of all items of an array that is not a tuple.
    items: "Constraint | None" = None
    additional: "Constraint | None" = None
    unevaluated: "Constraint | None" = None


class Loader:
    """Loads one document, whose `$ref`s may name the `imports`."""

    def __init__(self, imports: dict[str, Any], *, strict: bool) -> None:
        self._imports = imports
        self._is_strict = strict
        #: Documents, and the schemas in them that have an id or an anchor, by URI.
        self._resources: dict[str, Any] = {}
        #: By `id()` of a JSON object: its base URI, and whether its draft heeds keywords beside `$ref`.
        self._scopes: dict[int, tuple[str, bool]] = {}
        self._loaded: dict[int, Constraint] = {}
        self._unresolved: list[Constraint] = []
        #: The documents that a `$ref` names and that were not given, spelled as in the `$ref`.
        self.missing: set[str] = set()

    def load(self, document: Any) -> Constraint:
        """Raises InvalidSchema, RecursionError, and ValueError for a malformed URI."""
        for name, each in (*self._imports.items(), ("", document)):
            self._resources[name] = each
            draft = str(each.get("$schema")) if isinstance(each, dict) else ""
            self._index(each, name, "/draft/20" in draft)
        root = self._schema(document, "#")
        while self._unresolved:
            reference = self._unresolved.pop()
            reference.members.append(self._target(reference.keywords))
        return root

    def _index(self, node: Any, base: str, is_recent: bool, *, has_keywords: bool = True) -> None:
        if isinstance(node, list):
            for each in node:
                self._index(each, base, is_recent)
        elif isinstance(node, dict):
            if isinstance(own := node.get("$id", node.get("id")), str):
                uri = _join(base, own).removesuffix("#")
                self._resources.setdefault(uri, node)
                base = urldefrag(uri).url
            for keyword in ("$anchor", "$dynamicAnchor"):
                if isinstance(node.get(keyword), str):
                    self._resources.setdefault(f"{base}#{node[keyword]}", node)
            self._scopes[id(node)] = (base, is_recent)
            for keyword, each in node.items():
                if not (has_keywords and keyword in _DATA_KEYWORDS):
                    self._index(each, base, is_recent, has_keywords=not has_keywords or keyword not in _NAMED_SCHEMAS)

    def _target(self, node: dict[str, Any]) -> Constraint:
        reference = node["$ref"]
        uri = _join(self._scopes.get(id(node), ("", False))[0], reference)
        document, _, fragment = uri.partition("#")
        target = self._resources.get(document, self._imports.get(reference.partition("#")[0]))
        if target is None and document.startswith(("http://json-schema.org/", "https://json-schema.org/")):
            return Constraint("metaschema")
        if target is None:
            self.missing.add(reference.partition("#")[0])
        if fragment and not fragment.startswith("/"):
            target = self._resources.get(uri)
        for token in unquote(fragment).split("/")[1:]:
            if isinstance(target, list):
                target = {str(index): each for index, each in enumerate(target)}
            target = target.get(token.replace("~1", "/").replace("~0", "~")) if isinstance(target, dict) else None
        if target is None and self._is_strict:
            raise InvalidSchema(
                f"the $ref {shown(reference)} is not defined in the schema or its references, and nothing is "
                "downloaded: register the other schema, and add a reference with this name"
            )
        return self._schema(True if target is None else target, reference)

    def _schema(self, node: Any, path: str) -> Constraint:
        if isinstance(node, bool):
            return Constraint("any" if node else "nothing")
        if not isinstance(node, dict):
            raise InvalidSchema(f"{path} is {shown(node)}: expected a schema, which is an object or a boolean")
        if id(node) not in self._loaded:
            parts = self._parts(node, path) or [Constraint("any", node)]
            self._loaded[id(node)] = parts[0] if len(parts) == 1 else Constraint("allOf", node, members=parts)
        return self._loaded[id(node)]

    def _parts(self, node: dict[str, Any], path: str) -> list[Constraint]:
        _check_types(
            node, {"$ref": (str,), "type": (str, list), **dict.fromkeys(("enum", *COMBINATIONS), (list,))}, path
        )
        parts = []
        if "$ref" in node:
            parts.append(Constraint("$ref", node))
            self._unresolved.append(parts[0])
            if not self._scopes.get(id(node), ("", False))[1]:
                return parts
        parts += [Constraint(keyword, node) for keyword in ("enum", "const", "if") if keyword in node]
        for keyword in COMBINATIONS:
            if keyword in node:
                members = [self._schema(each, f"{path}/{keyword}/{n}") for n, each in enumerate(node[keyword])]
                parts.append(Constraint(keyword, node, members=members))
        if "not" in node:
            parts.append(Constraint("not", node, members=[self._schema(node["not"], f"{path}/not")]))
        if isinstance(node.get("type"), list):
            if len(node["type"]) > len(_KEYWORDS) + 1:
                raise InvalidSchema(f"{path}/type repeats a type: name each once")
            return [*parts, Constraint("anyOf", node, members=[self._typed(each, node, path) for each in node["type"]])]
        implied = [kind for kind, keywords in _KEYWORDS.items() if keywords.keys() & node.keys()]
        return parts + [self._typed(kind, node, path) for kind in ([node["type"]] if "type" in node else implied)]

    def _typed(self, name: Any, node: dict[str, Any], path: str) -> Constraint:
        kind = "number" if name == "integer" else name
        if not isinstance(kind, str) or kind not in _KEYWORDS:
            raise InvalidSchema(f"{path}/type is {shown(name)}: expected one of integer, {', '.join(_KEYWORDS)}")
        _check_types(node, _KEYWORDS[kind], path)
        typed = Constraint(kind, node, is_integer=name == "integer")

        def child(keyword: str) -> Constraint | None:
            return self._schema(node[keyword], f"{path}/{keyword}") if keyword in node else None

        def children(keyword: str, schemas: dict[Any, Any]) -> dict[str, Constraint]:
            return {str(key): self._schema(each, f"{path}/{keyword}/{key}") for key, each in schemas.items()}

        if kind == "object":
            typed.named = children("properties", node.get("properties", {}))
            typed.patterns = children("patternProperties", node.get("patternProperties", {}))
            typed.required = _names(node.get("required", []), f"{path}/required")
            typed.additional, typed.unevaluated = child("additionalProperties"), child("unevaluatedProperties")
            for keyword in ("dependencies", "dependentRequired", "dependentSchemas"):
                for key, each in node.get(keyword, {}).items():
                    place = f"{path}/{keyword}/{key}"
                    typed.dependencies[key] = (
                        _names(each, place) if isinstance(each, list) else self._schema(each, place)
                    )
        elif kind == "array":
            typed.unevaluated = child("unevaluatedItems")
            if "prefixItems" in node:
                typed.named = children("prefixItems", dict(enumerate(node["prefixItems"])))
                typed.additional = child("items")
            elif isinstance(node.get("items"), list):
                typed.named = children("items", dict(enumerate(node["items"])))
                typed.additional = child("additionalItems")
            else:
                typed.items, typed.additional = child("items"), child("additionalItems")
        return typed


def _join(base: str, reference: str) -> str:
    """`urljoin` drops a base whose scheme it does not know, such as `urn:`."""
    return base + reference if reference.startswith("#") else urljoin(base, reference)


def _check_types(node: dict[str, Any], allowed: dict[str, tuple[type, ...]], path: str) -> None:
    for keyword, value in node.items():
        if keyword in allowed and type(value) not in allowed[keyword]:
            noun = {int: "a number", str: "a string", bool: "a boolean", list: "an array", dict: "an object"}
            raise InvalidSchema(f"{path}/{keyword} is {shown(value)}: expected {noun[allowed[keyword][0]]}")


def _names(values: list[Any], path: str) -> frozenset[str]:
    if not all(isinstance(value, str) for value in values):
        raise InvalidSchema(f"{path} is {shown(values)}: expected names of properties")
    return frozenset(values)
