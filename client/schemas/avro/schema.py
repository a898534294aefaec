"""The Avro implementation of `client.schemas.format`."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Self

from client.schemas.avro.compatibility import incompatibilities
from client.schemas.avro.parser import Parser
from client.schemas.avro.printer import Form, print_type
from client.schemas.avro.types import Type
from client.schemas.format import Incompatibility, InvalidSchema, Links


class AvroSchema:
    """See `Schema`. The format `resolved` is the text with all imported types inline."""

    def __init__(self, root: Type, imported: frozenset[str]) -> None:
        self._root = root
        self._imported = imported
        self.text = print_type(root, imported)

    def normalized(self, *, sorts_values: bool = True) -> str:
        with _limited_depth():
            return print_type(self._root, self._imported, form=Form.NORMALIZED if sorts_values else Form.SORTED)

    def fingerprint(
        self, *, normalize: bool = False, ignore_indexes: bool = False, ignore_dropped: bool = False
    ) -> str:
        form = Form.LOSSY if ignore_dropped else Form.NORMALIZED if normalize else Form.CANONICAL
        with _limited_depth():
            return print_type(self._root, form=form) if self._imported or form else self.text

    def formatted(self, name: str) -> str:
        return self.fingerprint() if name == "resolved" else self.text

    def incompatibilities(self, writer: Self, *, lenient: bool = False) -> list[Incompatibility]:
        with _limited_depth():
            return incompatibilities(self._root, writer._root)


def parse(text: str, imports: Mapping[str, str], *, strict: bool) -> AvroSchema:
    """See `client.schemas.format.parse`."""
    parser = Parser()
    with _limited_depth():
        for name, imported_text in imports.items():
            try:
                parser.parse(imported_text, strict=False)
            except InvalidSchema as error:
                raise InvalidSchema(f"the reference {name}: {error}") from None
        imported = frozenset(parser.named)
        return AvroSchema(parser.parse(text, strict=strict), imported)


def links(text: str) -> Links:
    parser = Parser()
    with _limited_depth():
        parser.declare(text, strict=False)
    named = parser.named
    return Links([name for name in named if named[name].kind], [name for name in named if not named[name].kind])


def outline(text: str) -> str:
    """Return the fields' names, the symbols and the docs of the types that the text defines."""
    try:
        return " ".join(sorted(_words(json.loads(text))))
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
        return ""


def _words(node: Any) -> Iterator[str]:
    match node:
        case list():
            for member in node:
                yield from _words(member)
        case {"type": "array", "items": inner} | {"type": "map", "values": inner}:
            yield from _words(inner)
        case {"type": "enum", "symbols": symbols}:
            yield from symbols
        case {"type": "record" | "error", "fields": fields}:
            # Normalization drops a record's empty doc.
            docs = (each.get("doc") for each in (node, *fields))
            yield from (json.dumps(doc) for doc in docs if doc and isinstance(doc, str))
            for field in fields:
                yield field["name"]
                yield from _words(field["type"])


@contextmanager
def _limited_depth() -> Iterator[None]:
    """Types that contain each other by name can nest more deeply than their text does."""
    try:
        yield
    except RecursionError:
        raise InvalidSchema("the types or their defaults are nested too deeply: flatten them") from None
