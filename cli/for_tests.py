"""Implements `group wait`, `group evict`, `topic clear`, `topic compact` and `cluster reset`."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from cli.failures import CommandFailed
from cli.terminal import echo
from client.admin.admin import Admin
from client.schemas.registry import SchemaRegistryError
from cluster.diagnostics.printable import one_line
from tools.changes.topics import clear_topic, topic_as_seen
from tools.registry_target import RegistryTarget
from tools.target import Target
from tools.test_support import groups
from tools.test_support.reset import reset
from tools.test_support.topics import compact_topic

_WAIT_MS: Final = 30_000


@asynccontextmanager
async def _connected(target: Target) -> AsyncIterator[Admin]:
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        try:
            yield admin
        except (TimeoutError, SchemaRegistryError) as error:
            raise CommandFailed(one_line(str(error))) from None


async def wait(target: Target, group: str, members: int | None, topics: Sequence[str], *, consumed: bool) -> None:
    async with _connected(target) as admin:
        if consumed:
            patient = replace(target, timeout_ms=target.timeout_or(_WAIT_MS))
            read = await groups.wait_until_consumed(admin, patient, group, topics)
            if not topics:
                echo(one_line(f"waited only for the topics that {group} shows: {', '.join(sorted(read))}"), err=True)
        else:
            await groups.wait_for_members(admin, group, members, target.timeout_or(_WAIT_MS))


async def evict(target: Target, group: str, members: Sequence[str]) -> None:
    async with _connected(target) as admin:
        evicted = await groups.evict(admin, group, members)
    echo(one_line(f"evicted {', '.join(evicted)}" if evicted else f"{group} has no members"))


async def clear(target: Target, topics: Sequence[str]) -> None:
    async with _connected(target) as admin:
        for topic in topics:
            await topic_as_seen(admin, topic)
        for topic in topics:
            await clear_topic(admin, topic)
            echo(f"cleared {topic}")


async def compact(target: Target, topic: str) -> None:
    async with _connected(target) as admin:
        await compact_topic(admin, topic, target.timeout_or(_WAIT_MS))
    echo(f"compacted {topic}")


async def reset_cluster(registry: RegistryTarget, *, keep_topics: bool) -> None:
    async with _connected(registry.target) as admin:
        target = replace(registry.target, timeout_ms=registry.target.timeout_or(_WAIT_MS))
        if warning := await reset(admin, registry.open, target, keep_topics=keep_topics):
            echo(f"warning: {one_line(warning)}", err=True)
    echo(f"deleted all groups{' and records' if keep_topics else ', topics and subjects'}")
