"""An operator who knows nothing but what `blumfeld cluster status` prints, and does what it advises."""

import logging
import random
import re
from contextlib import nullcontext, suppress
from types import SimpleNamespace
from unittest.mock import patch

from cli.cluster import lost_brokers
from cli.cluster.health_view import health_text
from cli.failures import CommandFailed
from client.admin.health import check_health
from cluster.errors import KafkaError
from tests.sim.injection.schedule import LastingKind
from tests.sim.lasting.faults import PROCESSES
from tests.sim.simulator.real_clients import connect
from tools.copying.calls import BackupAdmin

log = logging.getLogger(__name__)

_TIMEOUT_MS = 15_000
_IDS = r"(\d+(?:[, ]+\d+)*)"


class Operator:
    def __init__(self, world, faults):
        self._world = world
        self._faults = faults
        self._random = random.Random(world.scenario.seed * 295_075_147 + 47)
        self._gives_up = world.scenario.lasting.gives_up
        #: The text of the last status, without its tables.
        self.status = ""

    async def look(self, *, acts):
        """Read the status as a new command does, and follow its advice if `acts`."""
        process = self._world.loop.new_process("operator", "client-2")
        await self._world.act(self._look(acts), "operator", process)
        self._world.loop.kill(process)

    async def _look(self, acts):
        admin = connect(self._world, self._random, BackupAdmin)
        try:
            health = await check_health(admin, _TIMEOUT_MS)
        except KafkaError as error:
            self.status = f"no status: {error}"
            return
        self.status = health_text(health).partition("\nBROKER")[0]
        log.info("%s", self.status)
        if acts:
            await self._follow(health.advice() or "\n".join(health.warnings()), admin)

    async def _follow(self, advice, admin):
        faults, count = self._faults, self._world.observer.count
        if self._gives_up and (brokers := _named(advice, "cluster give-up")):
            count("advice: give up")
            await _give_up(admin, brokers)
        elif nodes := _named(advice, "^start or reconnect nodes?"):
            count("advice: start or reconnect")
            for node in nodes:
                faults.reconnect(node)
            if faults.node in nodes:
                faults.end(*PROCESSES)
                # A broker that does not start on its disk says so.
                faults.end(LastingKind.DEAD_DISK, LastingKind.FULL_DISK, LastingKind.HUNG_DISK)
        elif faults.node in _named(advice, "check the disks? of brokers?"):
            count("advice: check the disk")
            faults.end(LastingKind.HUNG_DISK)
        elif faults.node in _named(advice, "enlarge the disks? of brokers?"):
            count("advice: enlarge the disk")
            faults.end(LastingKind.FULL_DISK)
        elif link := re.search(r"broker (\d+) cannot reach broker (\d+).*check the firewalls", advice):
            count("advice: check the firewalls")
            faults.reconnect(*map(int, link.groups()))


def _named(advice, words):
    found = re.search(f"{words} {_IDS}", advice)
    return [int(each) for each in re.findall(r"\d+", found[1])] if found else []


async def _give_up(admin, brokers):
    """Run the command's own code. If that fails, the next status says what is left."""
    with (
        patch.multiple(lost_brokers, open_admin=lambda _: nullcontext(admin), echo=lambda text, **_: log.info(text)),
        suppress(CommandFailed, KafkaError),
    ):
        await lost_brokers.give_up(SimpleNamespace(timeout_ms=_TIMEOUT_MS), brokers, dry_run=False)
