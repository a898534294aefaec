"""Decides whether one JSON Schema accepts all that another does, keyword by keyword, as Confluent's registry does."""

import re
from collections.abc import Hashable, Iterator
from decimal import Decimal
from itertools import islice
from typing import Any, Final

from client.schemas.format import INCOMPATIBILITIES_MAX, Incompatibility, InvalidSchema
from client.schemas.json_schema.constraints import COMBINATIONS, Constraint

_BOUNDS: Final = {
    "string": ("minLength", "maxLength"),
    "number": ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"),
    "array": ("minItems", "maxItems", "minContains", "maxContains"),
    "object": ("minProperties", "maxProperties"),
}
#: What the policy LENIENT allows, although the reader then refuses some data.
_LENIENT: Final = re.compile(
    "(ADDITIONAL|UNEVALUATED)_PROPERTIES_.*|(OPTIONAL_PROPERTY|.*WITH_DEFAULT)_ADDED_TO_OPEN.*"
    "|PROPERTY_REMOVED_FROM_CLOSED.*|PROPERTY_.*_NOT_COVERED.*"
)
_STEPS_MAX: Final = 500_000
_RELAX: Final = "the {reader} schema must accept all that the {writer} schema does"

#: An error type, a path, what the reader's schema does there, and the cure.
_Finding = tuple[str, str, str, str]


def incompatibilities(reader: Constraint, writer: Constraint, *, lenient: bool) -> list[Incompatibility]:
    """Raises InvalidSchema if the comparison takes too many steps, and RecursionError."""
    return [
        Incompatibility(error_type=error_type, description=f"At #{path} the {{reader}} schema {what}", cure=cure)
        for error_type, path, what, cure in _Comparison(lenient).run(reader, writer)
    ]


class _Comparison:
    def __init__(self, lenient: bool) -> None:
        self._is_lenient = lenient
        #: Paths are relative to the pair. A pair that is being compared is assumed to be compatible.
        self._results: dict[tuple[Constraint, Constraint], list[_Finding]] = {}
        self._steps = 0

    def run(self, reader: Constraint, writer: Constraint) -> list[_Finding]:
        """Compare again while a pair turns out incompatible, because other results may have assumed the opposite."""
        while True:
            known = len(self._results)
            findings = self._compare(reader, writer, "")
            self._results = {pair: found for pair, found in self._results.items() if found}
            if findings or len(self._results) == known:
                return findings

    def _compare(self, reader: Constraint, writer: Constraint, path: str) -> list[_Finding]:
        self._steps += 1
        if self._steps > _STEPS_MAX:
            raise InvalidSchema(f"comparing the schemas takes more than {_STEPS_MAX:,} steps: use fewer alternatives")
        pair = (reader, writer)
        if pair not in self._results:
            self._results[pair] = []
            found = (each for each in self._findings(*pair) if not (self._is_lenient and _LENIENT.fullmatch(each[0])))
            self._results[pair] = list(islice(found, INCOMPATIBILITIES_MAX))
        return [(error_type, path + inner, what, cure) for error_type, inner, what, cure in self._results[pair]]

    def _reads(self, reader: Constraint, writer: Constraint) -> bool:
        return not self._compare(reader, writer, "")

    def _findings(self, reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
        if "$ref" in (reader.kind, writer.kind):
            reader, writer = (each.members[0] if each.kind == "$ref" else each for each in (reader, writer))
            yield from self._compare(reader, writer, "")
        elif reader.kind in COMBINATIONS and writer.kind in COMBINATIONS:
            yield from self._combinations(reader, writer)
        elif reader.kind != writer.kind:
            if not self._reads_other_kind(reader, writer):
                yield "TYPE_CHANGED", "", f"has {reader.kind} in place of {writer.kind}", _RELAX
        else:
            yield from _bounds(reader, writer)
            yield from _values(reader, writer)
            if reader.kind == "not" and not self._reads(writer.members[0], reader.members[0]):
                yield "NOT_TYPE_EXTENDED", "/not", "excludes more values", _RELAX
            if reader.kind in ("object", "array"):
                yield from self._members(reader, writer)
                yield from self._other_members(reader, writer)
                yield from self._dependencies(reader, writer)

    def _reads_other_kind(self, reader: Constraint, writer: Constraint) -> bool:
        if reader.kind == "any" or writer.kind == "nothing":
            return True
        if reader.kind in COMBINATIONS and (reader.kind != "allOf" or len(reader.members) == 1):
            return any(self._reads(member, writer) for member in reader.members)
        if writer.kind in COMBINATIONS and (writer.kind == "allOf" or len(writer.members) == 1):
            return any(self._reads(reader, member) for member in writer.members)
        # Kafka Connect has written bytes with different JSON types.
        return reader.keywords.get("connect.type") == writer.keywords.get("connect.type") == "bytes"

    def _combinations(self, reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
        reading, written = _distinct(reader.members), _distinct(writer.members)
        if reader.kind not in (writer.kind, "anyOf") and not (
            (len(written) == 1 and (len(reading) == 1 or reader.kind == "oneOf"))
            or (len(reading) == 1 and writer.kind == "allOf")
        ):
            yield "COMBINED_TYPE_CHANGED", "", f"has {reader.kind} in place of {writer.kind}", _RELAX
            return
        if len(reading) > len(written) and reader.kind == "allOf":
            yield "PRODUCT_TYPE_EXTENDED", "", "has more conditions", _RELAX
        if len(reading) < len(written) and writer.kind != "allOf":
            yield "SUM_TYPE_NARROWED", "", "has fewer alternatives", _RELAX
        candidates = {old: [new for new in reading if self._reads(new, old)] for old in written}
        partners: dict[Constraint, Constraint] = {}
        unmatched = [old for old in written if not _match(old, candidates, partners, set())]
        if len(partners) < min(len(reading), len(written)):
            yield "COMBINED_TYPE_SUBSCHEMAS_CHANGED", "", "has changed one of its conditions or alternatives", _RELAX
            if similar := [new for new in reading if new not in partners and new.kind == unmatched[0].kind]:
                yield from self._compare(similar[0], unmatched[0], "")

    def _members(self, reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
        """Compare the properties of objects, or the items of tuples."""
        noun, keyword = ("PROPERTY", "properties") if reader.kind == "object" else ("ITEM", "items")
        for name in writer.named | reader.named:
            new, old, path = reader.named.get(name), writer.named.get(name), f"/{keyword}/{name}"
            is_required = new is not None and name in reader.required and "default" not in new.keywords
            if new is not None and old is not None:
                if is_required and name not in writer.required:
                    yield "REQUIRED_ATTRIBUTE_ADDED", path, "requires the property", "give the property a default"
                yield from self._compare(new, old, path)
            elif old is not None and not _is_open(reader):
                if (cover := _cover(reader, name)) is not None:
                    yield from self._compare(cover, old, path)
                elif old.kind != "nothing":
                    yield f"{noun}_REMOVED_FROM_CLOSED_CONTENT_MODEL", path, "allows no value", "keep the definition"
            elif new is not None and not _is_open(writer):
                if (cover := _cover(writer, name)) is not None:
                    yield from self._compare(new, cover, path)
                if is_required:
                    error_type = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
                    yield error_type, path, "requires an additional property", "make it optional, or give it a default"
            elif new is not None and new.kind != "any":
                if noun == "PROPERTY" and name not in reader.required:
                    added = "OPTIONAL_PROPERTY"
                else:
                    added = noun if noun == "ITEM" else "REQUIRED_PROPERTY" + ("" if is_required else "_WITH_DEFAULT")
                cure = 'begin a subject with "additionalProperties": false, or set the compatibilityPolicy LENIENT'
                what = "restricts a value that the {writer} schema leaves open"
                yield f"{added}_ADDED_TO_OPEN_CONTENT_MODEL", path, what, _RELAX if noun == "ITEM" else cure

    def _other_members(self, reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
        noun = "Properties" if reader.kind == "object" else "Items"
        if reader.items is not None:
            if writer.items is None:
                yield "SCHEMA_ADDED", "/items", "restricts the items", _RELAX
            else:
                yield from self._compare(reader.items, writer.items, "/items")
        pairs = {
            "additional": (reader.additional, writer.additional),
            "unevaluated": (reader.unevaluated, writer.unevaluated),
        }
        for keyword, (new, old) in pairs.items():
            if new is None or new.kind == "any" or (old is not None and old.kind == "nothing"):
                continue
            if old is None or old.kind == "any" or new.kind == "nothing":
                error_type = f"{keyword}_{noun}_{'removed' if new.kind == 'nothing' else 'narrowed'}".upper()
                yield error_type, f"/{keyword}{noun}", f"allows fewer additional {noun.lower()}", _RELAX
            else:
                yield from self._compare(new, old, f"/{keyword}{noun}")

    def _dependencies(self, reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
        for name, new in reader.dependencies.items():
            old, path = writer.dependencies.get(name), f"/dependencies/{name}"
            if isinstance(new, Constraint):
                if isinstance(old, Constraint):
                    yield from self._compare(new, old, path)
                else:
                    yield "DEPENDENCY_SCHEMA_ADDED", path, "adds a dependency", _RELAX
            elif not isinstance(old, frozenset):
                yield "DEPENDENCY_ARRAY_ADDED", path, "adds a dependency", _RELAX
            elif not new <= old:
                yield f"DEPENDENCY_ARRAY_{'EXTENDED' if new > old else 'CHANGED'}", path, "requires more", _RELAX


def _bounds(reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
    for keyword in _BOUNDS.get(reader.kind, ()):
        new, old = reader.keywords.get(keyword), writer.keywords.get(keyword)
        # In draft 4, exclusiveMinimum and exclusiveMaximum are booleans.
        if new is None or isinstance(new, bool):
            continue
        name, is_upper = re.sub("(?=[A-Z])", "_", keyword).upper(), "max" in keyword.lower()
        if old is None or isinstance(old, bool):
            yield f"{name}_ADDED", f"/{keyword}", f"adds the bound {new}", _RELAX
        elif new < old if is_upper else new > old:
            yield (
                f"{name}_{'DECREASED' if is_upper else 'INCREASED'}",
                f"/{keyword}",
                f"has {new} in place of {old}",
                _RELAX,
            )


def _values(reader: Constraint, writer: Constraint) -> Iterator[_Finding]:
    new, old, kind = reader.keywords, writer.keywords, reader.kind
    if kind == "enum":
        allowed, written = set(map(_frozen, new["enum"])), set(map(_frozen, old["enum"]))
        if not written <= allowed:
            yield f"ENUM_ARRAY_{'NARROWED' if allowed < written else 'CHANGED'}", "/enum", "lacks values", _RELAX
    if kind == "const" and _frozen(new["const"]) != _frozen(old["const"]):
        yield "ENUM_ARRAY_CHANGED", "/const", "has another value", _RELAX
    if kind == "string" and new.get("pattern") not in (None, old.get("pattern")):
        yield f"PATTERN_{'CHANGED' if 'pattern' in old else 'ADDED'}", "/pattern", "has another pattern", _RELAX
    if kind == "array" and new.get("uniqueItems") and not old.get("uniqueItems"):
        yield "UNIQUE_ITEMS_ADDED", "/uniqueItems", "refuses repeated items", _RELAX
    if reader.is_integer and not writer.is_integer:
        yield "TYPE_NARROWED", "", "has integer in place of number", _RELAX
    if kind == "number" and "multipleOf" in new and not _divides(new["multipleOf"], old.get("multipleOf")):
        change = "EXPANDED" if _divides(old.get("multipleOf"), new["multipleOf"]) else "CHANGED"
        yield f"MULTIPLE_OF_{change if 'multipleOf' in old else 'ADDED'}", "/multipleOf", "refuses more numbers", _RELAX


def _divides(divisor: Any, number: Any) -> bool:
    try:
        return divisor is not None and number is not None and (divisor == number or Decimal(number) % divisor == 0)
    except ArithmeticError:
        return False


def _is_open(schema: Constraint) -> bool:
    others = (schema.additional, schema.unevaluated)
    return not schema.patterns and all(each is None or each.kind == "any" for each in others)


def _cover(schema: Constraint, name: str) -> Constraint | None:
    """Return the schema that applies to a property or an item without a definition of its own."""
    for pattern, covering in schema.patterns.items():
        try:
            if re.search(pattern, name):
                return covering
        except (re.error, OverflowError) as error:
            raise InvalidSchema(f"the pattern {pattern[:80]!r} cannot be evaluated ({error}): simplify it") from None
    other = schema.additional or schema.unevaluated
    return None if other is None or other.kind in ("any", "nothing") else other


def _distinct(members: list[Constraint]) -> list[Constraint]:
    return list({(each.kind, each.is_integer, _frozen(each.keywords)): each for each in members}.values())


def _match(
    old: Constraint,
    candidates: dict[Constraint, list[Constraint]],
    partners: dict[Constraint, Constraint],
    tried: set[Constraint],
) -> bool:
    """Give `old` a partner, if need be by moving others to other partners (Kuhn's algorithm)."""
    for new in sorted(candidates[old], key=partners.__contains__):
        if new not in tried:
            tried.add(new)
            if new not in partners or _match(partners[new], candidates, partners, tried):
                partners[new] = old
                return True
    return False


def _frozen(value: Any) -> Hashable:
    if isinstance(value, dict):
        return frozenset((key, _frozen(each)) for key, each in value.items())
    return tuple(map(_frozen, value)) if isinstance(value, list) else (isinstance(value, bool), value)
