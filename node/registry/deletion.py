"""Decides on deletions. A soft delete hides a version, which is still served by its id; a permanent one removes it."""

from dataclasses import replace

from node.registry import companions, records, subjects
from node.registry.configs import check_unreferenced, check_writable
from node.registry.errors import Code, RegistryError
from node.registry.parsing import SchemaCache
from node.registry.queries import version_of, versions_of
from node.registry.records import Change, Entry, Record
from node.registry.state import State

_SOFT_DELETED = "was soft deleted.Set permanent=true to delete permanently"
_NOT_SOFT_DELETED = "was not deleted first before being permanently deleted"


def decide_delete_version(
    state: State, subject: str, version: int, *, permanent: bool, cache: SchemaCache | None = None
) -> Change:
    entry = version_of(state, subject, version, deleted=True)
    name = f"Subject '{subject}' Version {entry.version}"
    if companions.is_companion(entry) and not permanent:
        # A tool that copies a registry imports each soft-deleted version, and then deletes it.
        return Change(entry.version)
    if entry.is_deleted and not permanent:
        raise RegistryError(Code.VERSION_SOFT_DELETED, f"{name} {_SOFT_DELETED}")
    check_writable(state, subject)
    check_unreferenced(state, [entry], permanent=permanent)
    if not permanent:
        return Change(entry.version, [records.schema_record(replace(entry, is_deleted=True))])
    if not entry.is_deleted:
        raise RegistryError(Code.VERSION_NOT_SOFT_DELETED, f"{name} {_NOT_SOFT_DELETED}")
    return Change(entry.version, _removal(state, cache or SchemaCache(), subject, [entry]))


def decide_delete_subject(state: State, subject: str, *, permanent: bool, cache: SchemaCache | None = None) -> Change:
    entries, live = versions_of(state, subject, deleted=True), state.versions(subject)
    if all(map(companions.is_companion, entries)) and not permanent:
        return Change([entry.version for entry in entries])
    if not live and not permanent:
        raise RegistryError(Code.SUBJECT_SOFT_DELETED, f"Subject '{subject}' {_SOFT_DELETED}")
    check_writable(state, subject)
    # A version may import an earlier one of its subject, and its companion versions then do so too.
    check_unreferenced(
        state, entries + companions.of_subject(state, subject) if permanent else live, permanent=permanent
    )
    if not permanent:
        # Compaction replaces the subject's previous record of this type, so this one covers all versions.
        record = records.scope_record("DELETE_SUBJECT", subject, {"version": entries[-1].version})
        return Change([entry.version for entry in live], [record])
    if live:
        raise RegistryError(Code.SUBJECT_NOT_SOFT_DELETED, f"Subject '{subject}' {_NOT_SOFT_DELETED}")
    return Change([entry.version for entry in entries], _removal(state, cache or SchemaCache(), subject, entries))


def decide_delete_context(state: State, context: str) -> Change:
    if any(subjects.context_of(subject) == context for subject in state.entries):
        cure = "delete its subjects permanently first"
        raise RegistryError(Code.CONTEXT_NOT_EMPTY, f"The context {context} is not empty: {cure}")
    return Change(None, state.tombstones([records.context_key(context)]) if context in state.contexts else [])


def _removal(state: State, cache: SchemaCache, subject: str, entries: list[Entry]) -> list[Record]:
    """The subject's config, mode and DELETE_SUBJECT record go with its last version."""
    for entry in entries:
        if owners := companions.owners(state, cache, entry):
            raise RegistryError(
                Code.STILL_REFERENCED,
                f"Version {entry.version} of {subject} has other message indexes for version {owners[0].version} of "
                f"{owners[0].subject}, and records may have its id: delete that version permanently instead",
            )
    left_over = companions.left_over(state, cache, subject, entries)
    keys = [records.schema_key(entry.subject, entry.version) for entry in entries + left_over]
    if len(entries) == len(state.entries[subject]):
        settings = (("CONFIG", state.configs), ("MODE", state.modes))
        keys += [records.scope_key(key_type, subject) for key_type, scopes in settings if subject in scopes]
        keys += state.deletion_keys(subject)
    return state.tombstones(keys)
