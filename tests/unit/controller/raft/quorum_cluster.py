"""Voters that run as quorums on a fake network."""

import asyncio

from cluster.host.spawner import TaskSpawner
from cluster.ids import Endpoint
from cluster.seams import Quorum
from controller.raft.quorum import PySyncObjQuorum
from controller.raft.settings import RaftSettings
from tests.fakes.clocks import LoopClock
from tests.fakes.network import CalmNetwork
from tests.sim.simulator.host import SimRng
from tests.unit.controller.raft.disk import VoterDisk
from tests.unit.controller.raft.rig import Checker, ListMachine

SETTINGS = RaftSettings(snapshot_entries=50)


def voter_name(node_id: int) -> str:
    return f"controller-{node_id}"


class Process:
    """One voter in a process of its own; its disk survives `kill`."""

    def __init__(self, node_id, voters, network, disk, address=None, settings=SETTINGS) -> None:
        self.endpoint = address or voters[node_id]
        self.name = voter_name(node_id)
        self.failures: list[BaseException] = []
        self.roles: list[tuple[int, int | None, bool]] = []
        self.net = network.net(self.name)
        self.machine = ListMachine(node_id, Checker())
        self.spawner = TaskSpawner(lambda _, error: self.failures.append(error))
        self._network = network
        self.quorum = PySyncObjQuorum(
            node_id,
            voters,
            self.net,
            disk,
            LoopClock(),
            SimRng(node_id),
            self.spawner,
            self.machine,
            settings,
            address,
        )
        quorum = self.quorum
        quorum.on_role_change(lambda: self.roles.append((quorum.term, quorum.leader_id, quorum.is_leader)))

    async def start(self) -> None:
        await self.net.start(self.endpoint)
        await self.quorum.start()

    async def kill(self) -> None:
        await self._network.kill(self.net, self.spawner)


class Cluster:
    def __init__(self, size: int, settings=SETTINGS) -> None:
        self.settings = settings
        self.network = CalmNetwork()
        self.voters = {node_id: Endpoint("host", 9000 + node_id) for node_id in range(1, size + 1)}
        self.disks = {node_id: VoterDisk() for node_id in self.voters}
        self.processes: dict[int, Process] = {}

    async def start(self, *node_ids: int) -> None:
        for node_id in node_ids or self.voters:
            process = Process(node_id, self.voters, self.network, self.disks[node_id], settings=self.settings)
            self.processes[node_id] = process
            await process.start()

    async def kill(self, node_id: int) -> None:
        await self.processes.pop(node_id).kill()

    async def leader(self) -> Quorum:
        for _ in range(1000):
            for process in self.processes.values():
                if process.quorum.is_leader:
                    return process.quorum
            await asyncio.sleep(0.01)
        raise AssertionError("nobody leads")

    async def end(self) -> None:
        for process in self.processes.values():
            assert process.failures == []
            await process.kill()
