"""The API of the schema pages. The registry's client blocks, so each request runs in a thread."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final
from urllib.parse import quote

from client.schemas.display import difference, pretty, reasons, side_by_side
from client.schemas.format import LEVELS, SCHEMA_TYPES
from client.schemas.records.samples import sample
from client.schemas.registry import (
    SchemaReference,
    SchemaRegistry,
    SchemaRegistryError,
    SchemaText,
    SchemaVersion,
    context_of,
)
from tools.console.session import Session
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.names import check_name

#: Each subject on a page, and each schema that imports the shown one, needs requests of its own.
_PAGE_SIZE: Final = 50
_REFERRERS_MAX: Final = 20
_CONCURRENT_REQUESTS: Final = 8


async def list_subjects(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return a page of the subjects whose names contain `filter`, or with `topic` of that topic's subjects."""
    if session.registry.address() is None:
        return {"has_registry": False}
    registry, text = session.registry.open(), arguments.text("filter", "").lower()
    names = [name for name in await asyncio.to_thread(registry.subjects) if text in name.lower()]
    if arguments.has("topic"):
        names = [name for name in names if _topic_of(name) == arguments.text("topic")]
    return await asyncio.to_thread(_page, registry, names, arguments.number("page", 0))


def _page(registry: SchemaRegistry, names: list[str], page: int) -> dict[str, Any]:
    def row(name: str) -> dict[str, Any] | None:
        try:
            return _summary(registry.version(name)) | {"compatibility": registry.compatibility(name)}
        except SchemaRegistryError as error:
            if error.status != 404:
                raise
            return None

    page = min(page, max(0, len(names) - 1) // _PAGE_SIZE)
    with ThreadPoolExecutor(_CONCURRENT_REQUESTS) as pool:
        rows = list(filter(None, pool.map(row, names[page * _PAGE_SIZE : (page + 1) * _PAGE_SIZE])))
    place = {"total": len(names), "page": page, "page_size": _PAGE_SIZE}
    return {"has_registry": True, "subjects": rows, "compatibility": registry.compatibility(), **place}


def _topic_of(subject: str) -> str:
    """Serializers name subjects TOPIC-key, TOPIC-value or TOPIC-TYPE, and the name of a type has no hyphen."""
    return subject.removeprefix(context_of(subject)).rpartition("-")[0]


def _summary(entry: SchemaVersion) -> dict[str, Any]:
    return {"name": entry.subject, "version": entry.version, "id": entry.id, "type": entry.schema.schema_type}


async def describe_subject(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return one version, by default the latest, beside the version `compare`, by default the one before it."""
    version, other = (arguments.number(each, 0, high=INT32_MAX) or None for each in ("version", "compare"))
    name = arguments.text("name")
    described = await asyncio.to_thread(_subject, session.registry.open(), name, version, other)
    snapshot, topic = (await session.current_monitor()).snapshot, _topic_of(name)
    return described | {"topic": topic if snapshot and any(row.topic == topic for row in snapshot.partitions) else None}


def _subject(registry: SchemaRegistry, name: str, version: int | None, other: int | None) -> dict[str, Any]:
    entry, versions = registry.version(name, version), registry.versions(name)
    previous = other or max((each for each in versions if each < entry.version), default=None)
    old = entry.schema if previous is None else registry.version(name, previous).schema
    referrers = registry.referrers(name, entry.version)
    return _summary(entry) | {
        "versions": versions,
        "compatibility": registry.compatibility(name),
        "text": pretty(entry.schema),
        "references": [each._asdict() for each in entry.schema.references],
        "referrers": [_referrer(registry, entry, each) for each in referrers[:_REFERRERS_MAX]],
        "referrer_count": len(referrers),
        "previous": previous,
        # The first two lines name the sides.
        "difference": difference(old, entry.schema, "", "")[2:],
        "sides": side_by_side(old, entry.schema),
    }


def _referrer(registry: SchemaRegistry, imported: SchemaVersion, id: int) -> dict[str, Any]:
    """Of a schema in another context only the id is known."""
    context = context_of(imported.subject)
    try:
        found = registry.find(id, context)
    except SchemaRegistryError as error:
        if error.status != 404:
            raise
        return {"id": id}
    is_right = any(imported.subject in (each.subject, context + each.subject) for each in found.schema.references)
    return _summary(found) if is_right else {"id": id}


async def sample_value(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return JSON in the shape of a subject's latest version."""
    registry = session.registry.open()
    subject, _, _, schema = await asyncio.to_thread(registry.version, arguments.text("name"))
    try:
        return {"text": await asyncio.to_thread(lambda: sample(schema, registry.imports(schema, subject)))}
    except ValueError as error:
        raise BadRequest(str(error)) from None


async def check(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return why a subject would refuse a schema."""
    registry = session.registry.open()
    schema = await _schema_of(registry, arguments)
    return {"reasons": reasons(await asyncio.to_thread(registry.check, arguments.text("name"), schema))}


async def register(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the version that has the schema, or the `reasons` why the subject refuses it."""
    registry, name = session.registry.open(), arguments.text("name")
    check_name("subject", name)
    schema = await _schema_of(registry, arguments)
    try:
        await asyncio.to_thread(registry.register, name, schema)
    except SchemaRegistryError as error:
        if error.status == 409 and (messages := await asyncio.to_thread(registry.check, name, schema)):
            return {"reasons": reasons(messages)}
        raise
    return _summary(await asyncio.to_thread(registry.look_up, name, schema))


async def _schema_of(registry: SchemaRegistry, arguments: Arguments) -> SchemaText:
    """Without `type`, the type and the references are those of the latest version."""
    text = arguments.text("text")
    if not arguments.has("type"):
        return (await asyncio.to_thread(registry.version, arguments.text("name"))).schema._replace(text=text)
    references = [
        SchemaReference(each.text("name"), each.text("subject"), each.number("version", low=1, high=INT32_MAX))
        for each in arguments.objects("references")
    ]
    return SchemaText(arguments.choice("type", SCHEMA_TYPES), text, references)


async def set_level(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Without `name`, set the default. With `is_default`, the subject follows the default again."""
    registry, name = session.registry.open(), arguments.text("name", "")
    if arguments.flag("is_default"):
        await asyncio.to_thread(_remove_level, registry, arguments.text("name"))
    else:
        await asyncio.to_thread(registry.set_compatibility, name, arguments.choice("level", LEVELS))
    return {}


def _remove_level(registry: SchemaRegistry, name: str) -> None:
    try:
        registry._call("DELETE", f"/config/{quote(name, safe='')}", object)
    except SchemaRegistryError as error:
        # The subject has no level of its own.
        if error.status != 404:
            raise


async def delete(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Delete a subject or one `version`, but not permanently: records stay readable."""
    version = arguments.number("version", low=1, high=INT32_MAX) if arguments.has("version") else None
    return {"versions": await asyncio.to_thread(session.registry.open().delete, arguments.text("name"), version)}
