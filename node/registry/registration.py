"""Looks up a schema under a subject, checks its compatibility, and decides on its registration.

Methods raise RegistryError, and InvalidSchema for a text that cannot be parsed or compared.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from client.schemas.format import IMPORTS_MAX, TEXT_BYTES_MAX, InvalidSchema, Schema
from node.registry import records, subjects
from node.registry.configs import check_writable, config_in_scope, mode_in_scope
from node.registry.content import (
    INT32_MAX,
    VERSION_PROPERTY,
    Content,
    Json,
    check_rule_set,
    merge_metadata,
    merge_rule_sets,
    with_version_property,
)
from node.registry.errors import Code, RegistryError, no_schema
from node.registry.parsing import SchemaCache, referenced_entry
from node.registry.queries import LATEST, versions_of
from node.registry.records import Change, Entry
from node.registry.spellings import find_respelling
from node.registry.state import State

#: A refusal quotes this much of the earlier version.
_QUOTED_CHARS_MAX: Final = 10_000


class Subject:
    """One subject in a state that does not change while this object is in use."""

    def __init__(
        self, state: State, cache: SchemaCache, name: str, warn: Callable[[str], None], *, normalize: bool
    ) -> None:
        self._state = state
        self._cache = cache
        self._name = name
        self._warn = warn
        self._context = subjects.context_of(name)
        self._config = config_in_scope(state, name)
        self._normalizes = normalize or self._config.get("normalize", False)
        self._all = state.versions(name, deleted=True)
        self._live = [entry for entry in self._all if not entry.is_deleted]

    def look_up(self, request: Content, *, deleted: bool) -> Entry:
        """Return the version that is this schema, as it was given or as registering would complete it."""
        entries = versions_of(self._state, self._name, deleted=deleted)
        entry = self._find(self._canonical(request, strict=False), entries, is_lookup=True) if request.text else None
        if entry is None and (completed := self._completed(request, 0)) != request:
            entry = self._find(self._canonical(completed, strict=False), entries, is_lookup=True)
        if entry is None:
            raise no_schema()
        return entry

    def incompatibilities(self, request: Content, earlier: list[Entry] | None = None) -> list[str]:
        """Return why the level forbids this schema after the versions `earlier`, by default the live ones."""
        content = self._canonical(request, strict=self._config.get("validateNewSchemas", True))
        # The metadata that a registration would inherit selects the compatibility group.
        content = replace(content, metadata=self._completed(request, 0).metadata)
        return self._check(content, self._live if earlier is None else earlier)

    def decide_register(self, request: Content, *, id: int | None, version: int, force: bool) -> Change:
        """Return the entry as the result. `version` is 0 for any, and `LATEST` for a schema that must be the newest."""
        subjects.check_subject(self._name)
        check_writable(self._state, self._name)
        check_rule_set(request.rule_set)
        if mode_in_scope(self._state, self._name) == "IMPORT":
            if id is None:
                raise _not_permitted(f"Subject {self._name} is not in read-write mode: an import needs an id")
            return self._decide_import(self._canonical(request, strict=False), id, version)
        if id is not None:
            raise _not_permitted(
                f"Subject {self._name} is not in import mode: leave out the id, or set the mode IMPORT"
            )
        # What a subject already has is found even if a new schema would be refused for its faults.
        content = self._canonical(self._completed(request, version), strict=False)
        candidates = self._live[-1:] if version == LATEST else [e for e in self._live if version in (0, e.version)]
        existing = self._find(content, candidates)
        if existing is not None:
            return Change(existing)
        if version > 0 and version != self._next_version():
            raise InvalidSchema(f"Version is not one more than previous version: the next is {self._next_version()}")
        self._check_new(content, request.text or content.text)
        if not force and (messages := self._check(content, self._live)):
            # A writer of an earlier version must go on, even if its spelling cannot become a new version.
            if (existing := self._find(content, candidates, is_lookup=True)) is not None:
                return Change(existing)
            raise RegistryError(
                Code.INCOMPATIBLE,
                f'Schema being registered is incompatible with an earlier schema for subject "{self._name}", '
                f"details: [{', '.join(messages)}]",
            )
        known_id = self._state.id_of(content, self._context)
        return self._new_version(content, self._next_id() if known_id is None else known_id, self._next_version())

    def _decide_import(self, content: Content, id: int, version: int) -> Change:
        if self._state.content_of(self._context, id) not in (None, content):
            raise _not_permitted(f"Overwrite new schema with id {id} is not permitted: the id names another schema")
        for entry in reversed(self._live):
            if entry.id == id and (version <= 0 or version == entry.version):
                return Change(entry)
        if any(entry.version == version and entry.id != id for entry in self._all):
            raise _not_permitted(f"Version {version} of {self._name} is another schema: delete it permanently first")
        return self._new_version(content, id, version if version > 0 else self._next_version())

    def _new_version(self, content: Content, id: int, version: int) -> Change:
        if max(id, version) > INT32_MAX:
            raise _not_permitted(f"An import has taken the highest id or version, {INT32_MAX}: use another context")
        entry = Entry(subject=self._name, version=version, id=id, content=content)
        written = [records.schema_record(entry)]
        if self._context != subjects.DEFAULT_CONTEXT and self._context not in self._state.contexts:
            written.insert(0, records.context_record(self._context))
        replaced = [
            records.schema_key(self._name, old.version)
            for old in self._all
            if old.is_deleted and old.id == id and old.version < version
            if not self._state.referrers(old, deleted=True)
        ]
        return Change(entry, written + self._state.tombstones(replaced) if replaced else written)

    def _next_version(self) -> int:
        return self._all[-1].version + 1 if self._all else 1

    def _next_id(self) -> int:
        return self._state.highest_ids.get(self._context, 0) + 1

    def _completed(self, request: Content, version: int) -> Content:
        """Add what the request inherits from the newest version and from the config."""
        content, config = request, self._config
        if self._live:
            newest = self._live[-1].content
            content = replace(
                request if request.text else newest,
                metadata=newest.metadata if request.metadata is None else request.metadata,
                rule_set=newest.rule_set if request.rule_set is None else request.rule_set,
            )
        metadata = merge_metadata(config.get("defaultMetadata"), content.metadata, config.get("overrideMetadata"))
        rule_set = merge_rule_sets(config.get("defaultRuleSet"), content.rule_set, config.get("overrideRuleSet"))
        content = replace(content, metadata=metadata, rule_set=rule_set)
        if version == 0 and content.property(VERSION_PROPERTY) is None:
            return content
        number = version if version > 0 else self._next_version()
        return replace(content, metadata=with_version_property(metadata, number))

    def _canonical(self, content: Content, *, strict: bool) -> Content:
        """Return the content as it is stored: with the canonical text, and a number for each referenced version."""
        if not content.text.strip():
            raise InvalidSchema('Empty schema: put the text into the field "schema", as a string')
        if len(content.references) > IMPORTS_MAX:
            raise InvalidSchema(f"the schema has more than {IMPORTS_MAX:,} references")
        _check_size(content.text)
        references = [
            reference._replace(version=referenced_entry(self._state, self._name, reference).version)
            for reference in content.references
        ]
        content = replace(content, references=tuple(references))
        schema = self._cache.parse(self._state, self._name, content, strict=strict)
        if self._normalizes:
            content = replace(content, text=schema.normalized(), references=tuple(sorted(set(references))))
        else:
            content = replace(content, text=schema.text)
        _check_size(content.text)
        return content

    def _check_new(self, content: Content, given_text: str) -> None:
        if self._config.get("validateNewSchemas", True):
            try:
                self._cache.parse(self._state, self._name, replace(content, text=given_text), strict=True)
            except InvalidSchema as error:
                if content.schema_type != "AVRO":
                    raise
                cure = 'to keep a schema that an older registry accepted, set "validateNewSchemas": false in the config'
                raise InvalidSchema(f"{error}; {cure}") from None
        for reference in content.references:
            if referenced_entry(self._state, self._name, reference).is_deleted:
                raise InvalidSchema(
                    f"version {reference.version} of the referenced subject {reference.subject} is deleted: "
                    "refer to a live version"
                )

    def _find(self, content: Content, entries: list[Entry], *, is_lookup: bool = False) -> Entry | None:
        """Return the newest of `entries` that is this schema, if need be in another spelling."""
        annotations = _annotations(content)
        similar = [entry for entry in reversed(entries) if _annotations(entry.content) == annotations]
        for entry in similar:
            if (entry.content.text, entry.content.references) == (content.text, content.references):
                return entry
        others = [entry for entry in similar if content.references in ((), entry.content.references)]
        found = find_respelling(content, others, self._parse, normalize=self._normalizes, ignore_indexes=False)
        if found is None and is_lookup and content.schema_type == "PROTOBUF":
            # Writers that may not register look up the descriptor of a file that was registered as text.
            found = find_respelling(content, others, self._parse, normalize=self._normalizes, ignore_indexes=True)
            if found is not None:
                self._warn(
                    f"a client got version {found.version} of the subject {found.subject} for a schema whose nested "
                    "messages have other indexes, so records whose type is a nested message will be misread -> "
                    "register the descriptor, or declare maps last"
                )
        return found

    def _check(self, content: Content, earlier: list[Entry]) -> list[str]:
        level = self._config["compatibilityLevel"]
        if group := self._config.get("compatibilityGroup"):
            earlier = [entry for entry in earlier if entry.content.property(group) == content.property(group)]
        if level == "NONE":
            return []
        for entry in reversed(earlier if level.endswith("_TRANSITIVE") else earlier[-1:]):
            if messages := list(self._differences(content, entry, level)):
                return [
                    *messages,
                    f"{{oldSchemaVersion: {entry.version}}}",
                    f"{{oldSchema: '{entry.content.text[:_QUOTED_CHARS_MAX]}'}}",
                    f"{{validateFields: 'false', compatibility: '{level}'}}",
                ]
        return []

    def _differences(self, content: Content, entry: Entry, level: str) -> Iterator[str]:
        if content.schema_type != entry.content.schema_type:
            yield f"Incompatible because of different schema type: use {entry.content.schema_type} or another subject"
            return
        try:
            old = self._parse(entry.content)
        except InvalidSchema as error:
            yield f"The old schema cannot be compared, because {error}; delete that version, or set the level NONE"
            return
        new, lenient = self._parse(content), self._config.get("compatibilityPolicy") == "LENIENT"
        if not level.startswith("FORWARD"):
            yield from (
                each.message(reader="new", writer="old") for each in new.incompatibilities(old, lenient=lenient)
            )
        if not level.startswith("BACKWARD"):
            yield from (
                each.message(reader="old", writer="new") for each in old.incompatibilities(new, lenient=lenient)
            )

    def _parse(self, content: Content) -> Schema:
        return self._cache.parse(self._state, self._name, content)


def _annotations(content: Content) -> tuple[str, Json | None, Json | None]:
    """Return what two spellings of one schema must share."""
    metadata = content.metadata and with_version_property(content.metadata, None)
    return content.schema_type, metadata or None, content.rule_set or None


def _check_size(text: str) -> None:
    if len(text.encode(errors="replace")) > TEXT_BYTES_MAX:
        cure = "move types into referenced schemas"
        raise RegistryError(Code.TOO_LARGE, f"The schema is larger than {TEXT_BYTES_MAX:,} bytes: {cure}")


def _not_permitted(message: str) -> RegistryError:
    return RegistryError(Code.NOT_PERMITTED, message)
