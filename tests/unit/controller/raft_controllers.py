"""Whole controllers on the real quorum, in memory and in virtual time."""

import asyncio

from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.host.spawner import TaskSpawner
from cluster.ids import ZERO_UUID, Endpoint
from cluster.metadata.commands import AnnounceController
from cluster.metadata.messages import SUBMIT, SubmitRequest, SubmitResponse
from cluster.metadata.releases import CURRENT
from cluster.metadata.results import AppliedCommand
from cluster.metadata.serde import codec
from controller.raft.quorum import PySyncObjQuorum
from controller.raft.settings import RaftSettings
from controller.server import ControllerServer
from tests.fakes.clocks import LoopClock
from tests.fakes.network import CalmNetwork, run
from tests.sim.simulator.host import SimRng
from tests.unit.controller.raft.disk import VoterDisk


def address(node_id):
    return Endpoint("host", 9000 + node_id)


class Controllers:
    """Controllers on the real quorum, of which 1, 2 and 3 are voters."""

    def __init__(self):
        self.network, self.nets = CalmNetwork(), {}
        self.disks, self.servers, self.machines, self.quorums, self.spawners, self.failures = {}, {}, {}, {}, {}, {}
        self.client = self.network.net("broker-9")

    async def start(self, *node_ids, rules=CURRENT.rules, **options):
        for node_id in node_ids:
            await self._start(node_id, RaftSettings(rules=rules), **options)
        await asyncio.sleep(5)

    async def _start(self, node_id, settings, **options):
        voters = {each: address(each) for each in (1, 2, 3)}
        keys = {"node.id": str(node_id), "process.roles": "controller", "listeners": f"CONTROLLER://{address(node_id)}"}
        if node_id in voters:
            keys["controller.quorum.voters"] = ",".join(f"{each}@{at}" for each, at in voters.items())
        else:
            keys["controller.quorum.bootstrap.servers"] = str(address(1))
        config = node_config(BrokerProperties.of(keys))
        clock, rng = LoopClock(), SimRng(node_id)
        net = self.nets[node_id] = self.network.net(f"controller-{node_id}")
        disk = self.disks.setdefault(node_id, VoterDisk())
        spawner = self.spawners[node_id] = TaskSpawner(lambda _, error: self.failures.setdefault(node_id, error))

        def quorum(machine):
            self.machines[node_id] = machine
            self.quorums[node_id] = PySyncObjQuorum(
                node_id, config.voters, net, disk, clock, rng, spawner, machine, settings, address(node_id)
            )
            return self.quorums[node_id]

        self.servers[node_id] = ControllerServer(
            config=config, net=net, disk=disk, clock=clock, rng=rng, spawner=spawner, quorum=quorum, **options
        )
        await self.servers[node_id].start()

    async def kill(self, *node_ids):
        for node_id in node_ids:
            del self.servers[node_id]
            await self.network.kill(self.nets[node_id], self.spawners[node_id])

    @property
    def leader(self):
        [node_id] = [node_id for node_id, server in self.servers.items() if server.is_active]
        return node_id

    async def call(self, method, request):
        data = await self.client.call(address(self.leader), method, codec(type(request)).encode(request), 5000)
        outcome = codec(SubmitResponse).decode(data).outcome
        assert isinstance(outcome, AppliedCommand)
        return outcome.result

    async def submit(self, command):
        request = SubmitRequest(client=ZERO_UUID, sequence=0, settled_below=0, command=command, timeout_ms=5000)
        return await self.call(SUBMIT, request)

    async def stamped_rules(self):
        await self.submit(AnnounceController(controller_id=1))
        return self.machines[self.leader].rules_in_force


def scenario(story):
    async def main():
        controllers = Controllers()
        await story(controllers)
        await controllers.kill(*controllers.servers)
        assert controllers.failures == {}

    run(main)
