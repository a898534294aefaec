"""Implements `topic give-up`. Imported only when it runs."""

import asyncio
from collections.abc import Sequence
from typing import Final

from cli.connection import open_admin
from cli.failures import CommandFailed
from cli.options import Target
from cli.terminal import echo
from cli.topic.run import require_topic, use_current_broker_or_warn
from client.admin.admin import Admin
from client.admin.cluster import DamagedOffsets
from client.network.retry import Deadline
from cluster.errors import KafkaError
from cluster.host.clock import SystemClock

_CHECK_INTERVAL_MS: Final = 200


async def give_up(target: Target, name: str, partitions: Sequence[int], *, force: bool, dry_run: bool) -> None:
    async with open_admin(target) as admin:
        await use_current_broker_or_warn(admin)
        await require_topic(admin, name, partitions)
        found = await _damage(admin, name, partitions)
        if not found:
            echo(f"no corrupt records are known in {name}")
        if dry_run:
            for node_id, damage in found:
                outlook = "no intact replica is left" if damage.is_lost else "an intact replica may exist"
                echo(f"{damage} on broker {node_id}: {outlook}")
            return
        for node_id, damage in found:
            if not (damage.is_lost or force):
                raise CommandFailed(
                    f"broker {node_id} is still looking for an intact replica of {damage}: start all replicas, or "
                    "use --force"
                )
        for node_id, damage in found:
            try:
                await admin.give_up_damaged(node_id, damage)
            except KafkaError:
                # This replica may already have copied the gap from one that was told first.
                if (node_id, damage) in await _damage(admin, name, partitions):
                    raise
        deadline = Deadline(SystemClock(), target.timeout_ms)
        while True:
            remaining = await _damage(admin, name, partitions)
            # A replica's report may change while the replica waits for the gap that another one writes.
            if not any(_overlap(old, new) for _, old in found for _, new in remaining):
                break
            if not deadline.remaining_ms():
                raise CommandFailed("the brokers are still rewriting their segments: see blumfeld cluster status")
            await asyncio.sleep(_CHECK_INTERVAL_MS / 1000)
    for damage in dict.fromkeys(damage for _, damage in found):
        echo(f"gave up {damage}")
    if remaining:
        node_id, damage = remaining[0]
        raise CommandFailed(f"{damage} are still unavailable on broker {node_id}: run this command again")


def _overlap(one: DamagedOffsets, other: DamagedOffsets) -> bool:
    shares_offsets = one.first_offset <= other.last_offset and other.first_offset <= one.last_offset
    return one.partition == other.partition and shares_offsets


async def _damage(admin: Admin, name: str, partitions: Sequence[int]) -> list[tuple[int, DamagedOffsets]]:
    """Return the damage in these partitions, each with its broker. Raises KafkaError if a broker does not respond."""
    found = []
    for node_id, dirs in (await admin.describe_log_dirs()).items():
        if isinstance(dirs, KafkaError):
            raise dirs
        found += [
            (node_id, damage)
            for each in dirs
            for damage in each.damage
            if damage.partition.topic == name and (not partitions or damage.partition.partition in partitions)
        ]
    return found
