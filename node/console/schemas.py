"""The API of the schema pages. The registry's client blocks, so each request runs in a thread."""

import asyncio
from typing import Any, Final

from client.schemas.display import difference, pretty, reasons
from client.schemas.registry import SchemaRegistry, SchemaRegistryError, SchemaVersion
from node.console.arguments import INT32_MAX, Arguments
from node.console.session import Session

#: The list shows at most this many subjects, as each needs a request of its own.
_LISTED_MAX: Final = 50


async def list_subjects(session: Session, arguments: Arguments) -> dict[str, Any]:
    if session.registry.address() is None:
        return {"has_registry": False}
    return await asyncio.to_thread(_subjects, session.registry.open(), arguments.text("filter", "").lower())


def _subjects(registry: SchemaRegistry, text: str) -> dict[str, Any]:
    names = [name for name in registry.subjects() if text in name.lower()]
    rows = []
    for name in names[:_LISTED_MAX]:
        try:
            rows.append(_summary(registry.version(name)))
        except SchemaRegistryError as error:
            if error.status != 404:
                raise
    return {"has_registry": True, "total": len(names), "subjects": rows}


def _summary(entry: SchemaVersion) -> dict[str, Any]:
    return {"name": entry.subject, "version": entry.version, "id": entry.id, "type": entry.schema.schema_type}


async def describe_subject(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return one version, by default the latest, and its difference from the version before it."""
    version = arguments.number("version", 0, high=INT32_MAX) or None
    return await asyncio.to_thread(_subject, session.registry.open(), arguments.text("name"), version)


def _subject(registry: SchemaRegistry, name: str, version: int | None) -> dict[str, Any]:
    entry, versions = registry.version(name, version), registry.versions(name)
    previous = max((each for each in versions if each < entry.version), default=None)
    lines = [] if previous is None else difference(registry.version(name, previous).schema, entry.schema, "", "")
    return _summary(entry) | {
        "versions": versions,
        "compatibility": registry.compatibility(name),
        "text": pretty(entry.schema),
        "references": [each._asdict() for each in entry.schema.references],
        "previous": previous,
        # The first two lines name the sides.
        "difference": lines[2:],
    }


async def check(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return why a subject would refuse `text`, given the type and the references of its latest version."""
    registry, name, text = session.registry.open(), arguments.text("name"), arguments.text("text")
    latest = await asyncio.to_thread(registry.version, name)
    return {"reasons": reasons(await asyncio.to_thread(registry.check, name, latest.schema._replace(text=text)))}
