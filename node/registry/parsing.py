"""Parses a schema together with the versions that it refers to, and keeps recent results."""

from typing import Final

from client.schemas import format
from client.schemas.format import IMPORTED_BYTES_MAX, IMPORTS_MAX, InvalidSchema, Schema
from node.registry import subjects
from node.registry.content import Content, Reference
from node.registry.queries import LATEST
from node.registry.records import Entry
from node.registry.state import State

#: The cache holds parsed schemas whose texts, with their imports, have at most this many characters together.
_CACHED_CHARS_MAX: Final = 4_000_000
#: What a cached schema counts for beyond its text.
_OVERHEAD_CHARS: Final = 200

_Key = tuple[str, str, tuple[tuple[str, str], ...], bool]


class SchemaCache:
    """Parses schemas. The key of a result is all of its input, so no result ever becomes stale."""

    def __init__(self) -> None:
        #: The least recently used comes first.
        self._schemas: dict[_Key, Schema] = {}
        self._size_chars = 0

    def parse(self, state: State, subject: str, content: Content, *, strict: bool = False) -> Schema:
        """Parse `content` as a version of `subject`. Raises InvalidSchema."""
        imports = _imports(state, subject, content)
        key = (content.schema_type, content.text, tuple(imports.items()), strict)
        schema = self._schemas.pop(key, None)
        if schema is None:
            schema = format.parse(content.schema_type, content.text, imports, strict=strict)
            self._size_chars += _size_chars(key)
        self._schemas[key] = schema
        while self._size_chars > _CACHED_CHARS_MAX and self._schemas:
            oldest = next(iter(self._schemas))
            del self._schemas[oldest]
            self._size_chars -= _size_chars(oldest)
        return schema


def referenced_entry(state: State, subject: str, reference: Reference) -> Entry:
    """Return the version that a schema of `subject` refers to, which may be soft-deleted. Raises InvalidSchema."""
    target = subjects.qualified(reference.subject, subjects.context_of(subject))
    entry = state.entries.get(target, {}).get(reference.version)
    if reference.version == LATEST:
        entry = next(reversed(state.versions(target)), None)
    if entry is None:
        raise InvalidSchema(
            f'No schema reference found for subject "{target[:200]}" and version {reference.version}: '
            "register that schema first"
        )
    return entry


def _imports(state: State, subject: str, content: Content) -> dict[str, str]:
    """Return the texts by name, each after those that it imports. The first reference with a name counts."""
    imports: dict[str, str] = {}
    names: set[str] = set()
    size_chars = 0
    path = [("", subject, content, iter(content.references))]
    while True:
        name, owner, current, references = path[-1]
        reference = next(references, None)
        if reference is None:
            path.pop()
            if not path:
                return imports
            imports[name] = current.text
        elif reference.name not in names:
            entry = referenced_entry(state, owner, reference)
            names.add(reference.name)
            size_chars += len(entry.content.text)
            if len(names) > IMPORTS_MAX or size_chars > IMPORTED_BYTES_MAX:
                raise InvalidSchema(
                    f"the references, with theirs, exceed {IMPORTS_MAX:,} schemas or {IMPORTED_BYTES_MAX:,} bytes: "
                    "refer only to the types that the schema uses"
                )
            path.append((reference.name, entry.subject, entry.content, iter(entry.content.references)))


def _size_chars(key: _Key) -> int:
    return _OVERHEAD_CHARS + len(key[1]) + sum(len(text) for _, text in key[2])
