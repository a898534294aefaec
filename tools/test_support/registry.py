"""Empties a schema registry. Its ids go on counting, because an application may have cached the earlier ones."""

import json
from contextlib import suppress
from typing import Any, Final
from urllib.parse import quote

from client.consumer.consumer import Consumer
from client.schemas.registry import SchemaRegistry, SchemaRegistryError
from cluster.ids import TopicPartition
from tools.mirror.schema_ids import SCHEMAS_TOPIC
from tools.target import Target

_POLL_MS: Final = 20
_STILL_REFERENCED: Final = 42206


async def _stored_keys(target: Target) -> list[dict[str, Any]]:
    """Return the keys that have a value in the registry's topic, oldest first. Its API cannot list configs or modes."""
    partition, values = TopicPartition(SCHEMAS_TOPIC, 0), dict[bytes, bytes | None]()
    config = target.config(auto_offset_reset="earliest", isolation_level="read_uncommitted", fetch_max_wait_ms=_POLL_MS)
    async with Consumer(config) as consumer:
        end = (await consumer.end_offsets([partition]))[partition]
        consumer.assign([partition])
        while await consumer.position(partition) < end:
            values |= {each.key or b"": each.value for each in await consumer.poll(_POLL_MS)}
    keys = []
    for key in filter(values.get, values):
        # The registry skips a foreign record too.
        with suppress(ValueError, TypeError):
            keys.append(dict(json.loads(key)))
    return keys


async def empty_registry(registry: SchemaRegistry, target: Target) -> None:
    """Delete all modes, configs and versions. Raises KafkaError and SchemaRegistryError."""
    keys = await _stored_keys(target)

    def of_type(name: str) -> list[dict[str, Any]]:
        return [key for key in keys if key.get("keytype") == name]

    # A mode can forbid the other deletions, and an alias in a config would redirect them.
    for name in ("MODE", "CONFIG"):
        for key in of_type(name):
            _delete(registry, name.lower(), key.get("subject") or "")
    _delete_versions(registry, [(key["subject"], key["version"]) for key in reversed(of_type("SCHEMA"))])


def _delete_versions(registry: SchemaRegistry, versions: list[tuple[str, int]]) -> None:
    """A version that another one imports is deleted in a later round."""
    while versions:
        imported = []
        for subject, version in versions:
            try:
                for permanent in ("false", "true"):
                    _delete(registry, "subjects", subject, "versions", str(version), permanent=permanent)
            except SchemaRegistryError as error:
                imported.append((subject, version))
                if error.error_code != _STILL_REFERENCED or imported == versions:
                    raise
        versions = imported


def _delete(registry: SchemaRegistry, *segments: str, permanent: str = "") -> None:
    path = "".join(f"/{quote(each, safe='')}" for each in segments if each)
    try:
        registry._call("DELETE", path, object, permanent=permanent)
    except SchemaRegistryError as error:
        # 404 means that it is deleted already.
        if error.status != 404:
            raise
