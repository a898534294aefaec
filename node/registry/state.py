"""The registry's state, built by replaying the topic `_schemas`.

The state is the same whether or not the topic has been compacted. Replay never parses a schema, so whatever another
registry once accepted is served.
"""

import json
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from node.registry import records, subjects
from node.registry.content import Content, Json, optional, read_content
from node.registry.errors import RegistryError
from node.registry.records import Entry, Record

#: A subject and a version.
Place = tuple[str, int]


class State:
    """Only `replay` changes the state. No collection here holds an empty collection."""

    def __init__(self, default_compatibility: str = "BACKWARD") -> None:
        self.default_compatibility = default_compatibility
        #: By subject and version, including the soft-deleted versions.
        self.entries: dict[str, dict[int, Entry]] = {}
        #: By context and id. All entries with one id have the same text.
        self.entries_by_id: dict[tuple[str, int], dict[Place, Entry]] = {}
        #: The contexts and ids that have a GUID.
        self.ids_by_guid: dict[str, set[tuple[str, int]]] = {}
        #: By context. Never decreases, so that the id of a permanently deleted schema is not given out again.
        self.highest_ids: dict[str, int] = {}
        #: Records that the topic no longer has may have used the ids up to this one.
        self.id_floor = 0
        self.configs: dict[str | None, Json] = {}
        self.modes: dict[str | None, str] = {}
        self.contexts: set[str] = set()
        self._referrers: dict[Place, set[Place]] = {}
        #: The subjects that have a DELETE_SUBJECT record.
        self._deleted_subjects: set[str | None] = set()
        #: The subjects of which CLEAR_SUBJECT has removed versions. Their records are still in the topic.
        self._cleared_subjects: set[str] = set()
        #: A key as `records` writes it -> its spellings by other registries, which compaction takes for other keys.
        self._other_spellings: dict[bytes, set[bytes]] = {}

    def versions(self, subject: str, *, deleted: bool = False) -> list[Entry]:
        """Return the live versions, oldest first; with `deleted`, also the soft-deleted ones."""
        entries = self.entries.get(subject, {})
        return [entries[version] for version in sorted(entries) if deleted or not entries[version].is_deleted]

    def id_of(self, content: Content, context: str) -> int | None:
        for found_context, id in sorted(self.ids_by_guid.get(content.guid(), ())):
            if found_context == context and self.content_of(context, id) == content:
                return id
        return None

    def content_of(self, context: str, id: int) -> Content | None:
        return next((entry.content for entry in self.entries_by_id.get((context, id), {}).values()), None)

    def referrers(self, entry: Entry, *, deleted: bool) -> list[Entry]:
        """Return the live versions that refer to `entry`; with `deleted`, also the soft-deleted ones."""
        places = sorted(self._referrers.get((entry.subject, entry.version), ()))
        found = [self.entries[subject][version] for subject, version in places]
        return [each for each in found if deleted or not each.is_deleted]

    def deletion_keys(self, subject: str) -> list[bytes]:
        """Return the key of the subject's DELETE_SUBJECT record, if that may go with the subject's last version."""
        may_go = subject in self._deleted_subjects and subject not in self._cleared_subjects
        return [records.scope_key("DELETE_SUBJECT", subject)] if may_go else []

    def tombstones(self, keys: Iterable[bytes]) -> list[Record]:
        """Return the records that remove these keys for good."""
        spellings = [each for key in keys for each in (key, *sorted(self._other_spellings.get(key, ())))]
        # The last record also keeps compaction from removing the whole batch, which `store` relies on.
        return [*(Record(key, None) for key in spellings), records.highest_ids_record(self.highest_ids)]

    def replay(self, record: Record, timestamp_ms: int) -> str | None:
        """Apply a record. Return the reason if it had to be skipped."""
        try:
            key, value = json.loads(record.key), None if record.value is None else json.loads(record.value)
            if not isinstance(key, dict) or not isinstance(value, dict | None):
                return "the key or the value is not a JSON object"
            own_spelling = self._apply(key, value, timestamp_ms)
        except (ValueError, RecursionError, RegistryError) as error:
            return str(error)
        if own_spelling is not None and own_spelling != record.key:
            if value is None:
                _discard(self._other_spellings, own_spelling, record.key)
            else:
                self._other_spellings.setdefault(own_spelling, set()).add(record.key)
        return None

    def _apply(self, key: Json, value: Json | None, timestamp_ms: int) -> bytes | None:
        """Return the key as `records` writes it, if such a key is ever removed."""
        scope = optional(key, "subject", str) or None
        match key.get("keytype"):
            case "SCHEMA":
                subject, version = _required(key, "subject", str), _required(key, "version", int)
                self._apply_schema(subject, version, value, timestamp_ms)
                return records.schema_key(subject, version)
            case "CONFIG":
                self.configs.pop(scope, None)
                if value is not None:
                    self.configs[scope] = value
                return records.scope_key("CONFIG", scope)
            case "MODE":
                if value is None or value.get("mode") is None:
                    self.modes.pop(scope, None)
                else:
                    self.modes[scope] = _required(value, "mode", str)
                return records.scope_key("MODE", scope)
            case "CONTEXT":
                context = _required(key, "context", str)
                (self.contexts.discard if value is None else self.contexts.add)(context)
                return records.context_key(context)
            case "DELETE_SUBJECT":
                self._apply_deletion(scope, value)
                return records.scope_key("DELETE_SUBJECT", scope)
            case "CLEAR_SUBJECT" if value is not None:
                for subject in [each for each in self.entries if subjects.is_in_scope(each, scope)]:
                    for entry in self.versions(subject, deleted=True):
                        if entry.is_deleted:
                            self._remove(subject, entry.version)
                            self._cleared_subjects.add(subject)
            case "NOOP" if value is not None:
                highest_ids = optional(value, "highestIds", dict) or {}
                for context in highest_ids:
                    self._note_id(context, _required(highest_ids, context, int))
        return None

    def _apply_deletion(self, subject: str | None, value: Json | None) -> None:
        if value is None:
            self._deleted_subjects.discard(subject)
            return
        newest = _required(value, "version", int)
        self._deleted_subjects.add(subject)
        for entry in self.versions(subject or ""):
            if entry.version <= newest:
                self._put(replace(entry, is_deleted=True))

    def _apply_schema(self, subject: str, version: int, value: Json | None, timestamp_ms: int) -> None:
        if value is None:
            self._remove(subject, version)
            return
        id, content = _required(value, "id", int), read_content(value)
        known = self.content_of(subjects.context_of(subject), id)
        if known is not None and known.text != content.text:
            raise ValueError(f"the id {id} already names another schema")
        is_deleted = bool(optional(value, "deleted", bool))
        content = known if known is not None and known == content else content
        self._put(
            Entry(
                subject=subject,
                version=version,
                id=id,
                content=content,
                is_deleted=is_deleted,
                timestamp_ms=timestamp_ms,
            )
        )

    def _put(self, entry: Entry) -> None:
        self._remove(entry.subject, entry.version)
        context, place = subjects.context_of(entry.subject), (entry.subject, entry.version)
        self.entries.setdefault(entry.subject, {})[entry.version] = entry
        self.entries_by_id.setdefault((context, entry.id), {})[place] = entry
        self.ids_by_guid.setdefault(entry.content.guid(), set()).add((context, entry.id))
        for target in _targets(entry):
            self._referrers.setdefault(target, set()).add(place)
        self._note_id(context, entry.id)

    def _remove(self, subject: str, version: int) -> None:
        entry = self.entries.get(subject, {}).pop(version, None)
        if entry is None:
            return
        if not self.entries[subject]:
            del self.entries[subject]
        id_key = (subjects.context_of(subject), entry.id)
        namesakes = self.entries_by_id[id_key]
        del namesakes[subject, version]
        if not any(other.content == entry.content for other in namesakes.values()):
            _discard(self.ids_by_guid, entry.content.guid(), id_key)
        if not namesakes:
            del self.entries_by_id[id_key]
        for target in _targets(entry):
            _discard(self._referrers, target, (subject, version))

    def _note_id(self, context: str, id: int) -> None:
        self.highest_ids[context] = max(id, self.highest_ids.get(context, 0))


def _targets(entry: Entry) -> list[Place]:
    context = subjects.context_of(entry.subject)
    return [(subjects.qualified(each.subject, context), each.version) for each in entry.content.references]


def _discard(sets: dict[Any, set[Any]], key: Any, member: Any) -> None:
    if key in sets:
        sets[key].discard(member)
        if not sets[key]:
            del sets[key]


def _required(fields: Json, name: str, expected: type) -> Any:
    value = optional(fields, name, expected)
    if value is None:
        raise ValueError(f'the field "{name}" is missing')
    return value
