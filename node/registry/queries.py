"""Finds subjects, versions and ids in the state. Each function raises RegistryError for what does not exist."""

from typing import Final

from node.registry import subjects
from node.registry.errors import no_schema, no_subject, no_version
from node.registry.records import Entry
from node.registry.state import State

LATEST: Final = -1


def versions_of(state: State, subject: str, *, deleted: bool = False) -> list[Entry]:
    """Return at least one version, oldest first."""
    entries = state.versions(subject, deleted=deleted)
    if not entries:
        raise no_subject(subject)
    return entries


def version_of(state: State, subject: str, version: int, *, deleted: bool = False) -> Entry:
    """Return a version, which may be `LATEST`."""
    entry = state.entries.get(subject, {}).get(version)
    if entry is not None and (deleted or not entry.is_deleted):
        return entry
    entries = versions_of(state, subject, deleted=deleted)
    if version != LATEST:
        raise no_version(version)
    return next((entry for entry in reversed(entries) if not entry.is_deleted), entries[-1])


def entries_with_id(state: State, id: int, subject: str) -> list[Entry]:
    """Return the versions that have an id, including soft-deleted ones. Those of `subject` come first.

    `subject` selects the context. A subject that names no context is also looked for in the other contexts.
    """
    context, name = subjects.split(subject)
    contexts = [context, *sorted(state.contexts)] if name and context == subjects.DEFAULT_CONTEXT else [context]
    for each in contexts:
        entries, wanted = state.entries_by_id.get((each, id), {}).values(), subjects.join(each, name)
        own = (wanted, wanted + subjects.COMPANION_SUFFIX)
        if any(entry.subject in own for entry in entries):
            return sorted(entries, key=lambda entry: (entry.subject not in own, entry.is_deleted))
    if (context, id) not in state.entries_by_id:
        raise no_schema(id)
    return sorted(state.entries_by_id[context, id].values(), key=lambda entry: entry.is_deleted)


def ids_with_guid(state: State, guid: str) -> list[tuple[str, int]]:
    """Return at least one context and id."""
    if guid.lower() not in state.ids_by_guid:
        raise no_schema(guid)
    return sorted(state.ids_by_guid[guid.lower()])


def subjects_with_prefix(state: State, prefix: str) -> list[str]:
    """Return the sorted subjects, including those with only soft-deleted versions."""
    return sorted(subject for subject in state.entries if subjects.has_prefix(subject, prefix))
