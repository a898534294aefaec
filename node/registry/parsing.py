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
#: The results whose owners are gone are dropped whenever the cache has doubled, and grown by this much.
_SPARE_CHARS: Final = 20_000
#: This many of the last results stay without an owner, which those for a subject's first version do not have yet.
_RECENT_COUNT: Final = 8

_Key = tuple[str, str, tuple[tuple[str, str], ...], bool]
#: The context and the id of a stored schema.
_Owner = tuple[str, int]


class SchemaCache:
    """Parses schemas. The key of a result is all of its input, so no result ever becomes stale."""

    def __init__(self) -> None:
        #: The least recently used comes first. A result's owner is a version of a subject that has used the result.
        self._schemas: dict[_Key, tuple[Schema, _Owner | None]] = {}
        self._size_chars = 0
        self._prune_at_chars = _SPARE_CHARS

    def parse(self, state: State, subject: str, content: Content, *, strict: bool = False) -> Schema:
        """Parse `content` as a version of `subject`. Raises InvalidSchema."""
        imports = _imports(state, subject, content)
        key = (content.schema_type, content.text, tuple(imports.items()), strict)
        schema, owner = self._schemas.pop(key, (None, None))
        if schema is None:
            schema = format.parse(content.schema_type, content.text, imports, strict=strict)
            self._size_chars += _size_chars(key)
        self._schemas[key] = schema, owner if owner in state.entries_by_id else _owner_for(state, subject)
        if self._size_chars > self._prune_at_chars:
            self._prune(state)
        while self._size_chars > _CACHED_CHARS_MAX and self._schemas:
            oldest = next(iter(self._schemas))
            del self._schemas[oldest]
            self._size_chars -= _size_chars(oldest)
        return schema

    def _prune(self, state: State) -> None:
        for key, (_, owner) in list(self._schemas.items())[:-_RECENT_COUNT]:
            if owner not in state.entries_by_id:
                del self._schemas[key]
                self._size_chars -= _size_chars(key)
        self._prune_at_chars = 2 * self._size_chars + _SPARE_CHARS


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


def _owner_for(state: State, subject: str) -> _Owner | None:
    entries = state.entries.get(subject)
    return (subjects.context_of(subject), next(reversed(entries.values())).id) if entries else None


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
