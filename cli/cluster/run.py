"""Implements the `cluster` commands. Imported only when one of them runs."""

import asyncio
from collections.abc import Collection, Mapping
from typing import Final

from cli.cluster.health_view import health_json, health_text
from cli.connection import open_admin
from cli.failures import EXIT_UNHEALTHY, CommandFailed, fail_on_errors
from cli.options import Target
from cli.output import as_json, count, join_ids, table
from cli.terminal import echo
from client.admin.admin import (
    Admin,
    AlterOperation,
    ConfigChange,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    ResourceType,
)
from client.admin.health import check_health as check_health
from client.admin.health import try_describe_quorum as try_describe_quorum
from client.network.retry import Deadline
from cluster.errors import KafkaError
from cluster.host.clock import SystemClock

#: Pause between two checks of `status --wait`.
_CHECK_INTERVAL_MS: Final = 500
#: Minimum timeout of the last check of `status --wait`, so that it reports a real problem instead of timing out.
_CHECK_TIMEOUT_MS_MIN: Final = 3000


async def status(target: Target, *, wait: bool, style: str) -> None:
    deadline = Deadline(SystemClock(), target.timeout_ms)
    timeout_ms = target.timeout_ms
    async with Admin(target.config()) as admin:
        while True:
            try:
                health = await check_health(admin, timeout_ms)
            except KafkaError:
                if not wait or not deadline.remaining_ms():
                    raise
            else:
                problems = health.problems()
                if not problems or not wait or not deadline.remaining_ms():
                    break
            await asyncio.sleep(deadline.cap(_CHECK_INTERVAL_MS) / 1000)
            timeout_ms = max(deadline.remaining_ms(), _CHECK_TIMEOUT_MS_MIN)
    echo(as_json(health_json(health)) if style == "json" else health_text(health))
    if problems:
        raise CommandFailed(f"the cluster is not healthy: {problems[0]}", EXIT_UNHEALTHY)


async def unregister(target: Target, node_id: int, *, force: bool) -> None:
    async with open_admin(target) as admin:
        if any(broker.node_id == node_id for broker in (await admin.describe_cluster()).brokers):
            raise CommandFailed(f"broker {node_id} is running and would register again -> stop it first")
        assigned_topics = [
            topic.name
            for topic in await admin.list_topics(internal=True)
            if any(node_id in partition.replicas for partition in topic.partitions.values())
        ]
        if assigned_topics and not force:
            raise CommandFailed(
                f"broker {node_id} holds replicas of {count(len(assigned_topics), 'topic')} -> move them first, as in: "
                f"blumfeld topic reassign {assigned_topics[0]} --to ID,ID,...; or leave them assigned to it: --force"
            )
        await admin.unregister_broker(node_id)
    echo(f"unregistered broker {node_id}")


async def show(target: Target, broker: int | None, words: Collection[str], *, everything: bool) -> None:
    async with open_admin(target) as admin:
        ids = [each.node_id for each in (await admin.describe_cluster()).brokers] if broker is None else [broker]
        configs_by_broker = dict(
            zip(ids, await asyncio.gather(*(_broker_configs(admin, node_id) for node_id in ids)), strict=True)
        )
    #: (key, value, source) -> the brokers that have it.
    values: dict[tuple[str, str, str], list[int]] = {}
    errors = [entries for entries in configs_by_broker.values() if isinstance(entries, KafkaError)]
    for node_id, entries in configs_by_broker.items():
        if isinstance(entries, KafkaError):
            continue
        for entry in entries:
            if (everything or entry.source is not ConfigSource.DEFAULT) and all(word in entry.name for word in words):
                value = "(hidden)" if entry.is_sensitive else entry.value or ""
                values.setdefault((entry.name, value, _SOURCES[entry.source]), []).append(node_id)
    rows = [
        (name, "all" if len(brokers) == len(ids) > 1 else join_ids(brokers), source, value)
        for (name, value, source), brokers in sorted(values.items())
    ]
    if rows:
        echo(table(("KEY", "BROKERS", "FROM", "VALUE"), rows))
    elif not errors:
        echo("no such settings; --all also shows keys with default values", err=True)
    fail_on_errors(errors)


async def _broker_configs(admin: Admin, node_id: int) -> tuple[ConfigEntry, ...] | KafkaError:
    resource = ConfigResource(ResourceType.BROKER, str(node_id))
    try:
        return (await admin.describe_configs([resource])).get(resource, ())
    except KafkaError as error:
        return error


_SOURCES: Final = {
    ConfigSource.UNKNOWN: "?",
    ConfigSource.TOPIC: "topic",
    ConfigSource.DYNAMIC_BROKER: "the cluster, for this broker",
    ConfigSource.DYNAMIC_DEFAULT_BROKER: "the cluster",
    ConfigSource.STATIC_BROKER: "its file",
    ConfigSource.DEFAULT: "default",
}


async def alter(target: Target, broker: int | None, changes: Mapping[str, str], removals: Collection[str]) -> None:
    updates = [ConfigChange(key, value) for key, value in changes.items()]
    updates += [ConfigChange(key, None, AlterOperation.DELETE) for key in removals]
    async with open_admin(target) as admin:
        await admin.alter_configs(ConfigResource(ResourceType.BROKER, "" if broker is None else str(broker)), updates)
    summary = [f"{key}={value}" for key, value in changes.items()] + [f"{key} unset" for key in removals]
    echo(f"altered {'all brokers' if broker is None else f'broker {broker}'}  {' '.join(summary)}")
    for key in (*changes, *removals):
        if (warning := _unknown_key_warning(key)) is not None:
            echo(f"warning: {warning}", err=True)


def _unknown_key_warning(name: str) -> str | None:
    """Brokers store any key, as Kafka's do, so a mistyped one would go unnoticed."""
    from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
    from cluster.config.values import did_you_mean

    if name in BROKER_KEYS or name.startswith("listener.name."):
        return None
    hint = did_you_mean(name, BROKER_KEYS)
    if name in TOPIC_KEYS and TOPIC_KEYS[name].broker_key:
        hint = f"; the broker-level default is called {TOPIC_KEYS[name].broker_key}"
    return f"{name} is not a broker key of Blumfeld, whose brokers ignore it{hint}"
