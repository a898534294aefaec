"""Three real nodes as the site of a row of the guarantees."""

import asyncio

from cluster.config.keys import BROKER_KEYS
from tests.chaos.lab import NODE_PORT
from tests.chaos.machine import run
from tests.chaos.network import Cut
from tests.guarantees import rows

WRONG_CLOCKS = (rows.one_clock_is_days_ahead, rows.one_clock_is_days_behind)
#: The lab shortens this for other tests.
DEFAULTS = {"replica.lag.time.max.ms": BROKER_KEYS["replica.lag.time.max.ms"].default}


class Site:
    def __init__(self, lab):
        self._lab = lab
        self._without_power = set()

    def client(self, kind, **settings):
        return kind(bootstrap_servers=self._lab.bootstrap, **settings)

    async def down(self, ways):
        await asyncio.to_thread(self._down, ways)

    def _down(self, ways):
        lab, without_power = self._lab, [node for node, way in ways.items() if way in ("power", "disk")]
        self._without_power.update(without_power)
        lab.cut_power(*without_power)
        lab.kill(*(node for node, way in ways.items() if way == "kill"))
        for node, way in ways.items():
            if way == "stop":
                lab.stop(node)
            elif way == "disk":
                lab.disks[node].remove()
                lab.disks[node].make()
                lab.disks[node].unmount()

    def up(self, *nodes):
        for node in nodes:
            (self._lab.restore_power if node in self._without_power else self._lab.launch)(node)
            self._without_power.discard(node)

    def cut_off(self, node):
        for other in set(rows.NODES) - {node}:
            self._lab.network.cut_pair(node, other)

    def hide_port(self, node, sources=rows.NODES):
        self._lab.network.cut(*(Cut(other, node, (NODE_PORT,), only_to_ports=True) for other in set(sources) - {node}))

    def shift_clock(self, node, skew_ms):
        self._lab.intercepts[node].jump_clock(skew_ms)

    def edit_file(self, node, settings):
        self._lab.edit_file(node, settings)

    def put_file(self, node, folder, name):
        (directory := self._lab.disks[node].folder / folder).mkdir()
        (directory / name).write_text("content")

    def has_file(self, node, path):
        return (self._lab.disks[node].folder / path).exists()

    def sync(self, node):
        run("sync", "-f", str(self._lab.disks[node].folder))
