"""Implements `cluster give-up-history`. The first broker does the work, because it has the keys of the store."""

import asyncio
from typing import Final

from cli.connection import open_admin
from cli.failures import CommandFailed
from cli.options import Target
from cli.terminal import echo
from client.admin.admin import Admin, ConfigChange, ConfigResource, ResourceType
from cluster.metadata.store_history import GIVE_UP, OTHER_HISTORY
from tools.admin_calls import checked

_WAIT_S: Final = 60


async def give_up(target: Target) -> None:
    async with open_admin(target) as admin:
        await give_up_history(admin)
    echo("the other history is given up, and the store has this cluster's metadata and a new restore point")


async def give_up_history(admin: Admin) -> None:
    """Raises CommandFailed and KafkaError."""
    if not any(OTHER_HISTORY in each for each in await _store_problems(admin)):
        raise CommandFailed("no broker reports another history of its store -> see blumfeld cluster status")
    await admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [ConfigChange(GIVE_UP, "true")])
    for _ in range(_WAIT_S):
        await asyncio.sleep(1)
        if not (problems := await _store_problems(admin)):
            return
    raise CommandFailed(
        f"the brokers have not finished within {_WAIT_S} s, and are still working. One reports: {problems[0]}"
    )


async def _store_problems(admin: Admin) -> list[str]:
    brokers = [each.node_id for each in (await admin.describe_cluster()).brokers]
    problems: list[str] = []
    for dirs in (await admin.describe_log_dirs(brokers)).values():
        problems += filter(None, (each.store_problem or each.export_problem for each in checked(dirs)))
    return problems
