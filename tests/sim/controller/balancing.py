"""Automatic balancing under faults: a fourth broker joins, brokers stay away, and an operator moves and drains.

- B1 a move that completes leaves no fewer in-sync replicas behind than it could have kept
- B2 a replica moves only off a broker that was gone for long enough, or from a fully replicated partition to one that
  has joined
- B3 no move starts beyond the limit
- B4 no move goes to a drained broker, and none takes over or ends an operator's reassignment
- B5 once the faults are over, the moves end and no broker waits for its share
"""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace

from client.errors import ClientError
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.metadata.balancing import DRAINED_BROKERS, JOINED_BROKERS, listed_brokers
from cluster.metadata.records import ResourceType
from cluster.wire.messages.cluster_admin import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from tests.sim.injection.schedule import Fault, FaultKind
from tests.sim.simulator.clients import set_config
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.world import CLIENT_PORT, _config

NEWCOMER = 4
#: A move may be applied this long after it was chosen, because a controller may be paused in between.
_LATE_S = 7.0


class Balancing:
    """Does nothing unless the scenario enables automatic balancing."""

    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._properties = world.scenario.properties
        self._random = random.Random(world.scenario.seed * 122_949_823 + 13)
        self._tasks = []
        #: Broker -> since when it is out of service.
        self._out_since_s = {}
        #: Broker -> when it came back after it had been gone for long enough.
        self._returned_s = {}

    def start(self, injector):
        if self._properties.get("blumfeld.balance.enable") == "true":
            self._world.observer.image_listeners.append(self._on_image)
            self._on_image(self._world.observer.image, self._world.observer.image)
            self._client, self._process = self._workload.client()
            self._tasks = [
                self._world.act(self._come_and_go(injector), "brokers"),
                self._world.act(self._operate(), "operator", self._process),
            ]

    def calm(self):
        for task in self._tasks:
            task.cancel()

    async def finish(self, timeout_s):
        """B5. Raises Violation."""
        if not self._tasks:
            return
        world = self._world
        lifting = world.act(self._lift_throttle(), "operator", self._process)

        def pending():
            image = world.observer.image
            moving = [f"{topic.name}-{n}: {state}" for topic, n, state in image.partitions() if state.adding_replicas]
            return [*moving, *listed_brokers(image, JOINED_BROKERS)]

        if not await world.wait_for(lambda: lifting.done() and not pending(), timeout_s):
            raise Violation(f"B5: balancing has not ended {timeout_s} s after all faults: {pending()}")

    async def _lift_throttle(self):
        """The producers may write faster than the throttle allows."""
        while not await set_config(self._client, ResourceType.BROKER, "", "blumfeld.balance.bytes.per.second", "0"):
            await self._client.pause()

    async def _come_and_go(self, injector):
        await asyncio.sleep(self._random.uniform(0.5, 5.0))
        add_broker(self._world, NEWCOMER)
        while True:
            await asyncio.sleep(self._random.uniform(2.0, 9.0))
            kind = self._random.choice((FaultKind.KILL_BROKER, FaultKind.STOP_BROKER))
            node, duration_s = self._random.randint(1, NEWCOMER), self._random.choice((0.5, 2.0, 6.0))
            injector.strike(Fault(at_s=0.0, kind=kind, node=node, duration_s=duration_s))

    async def _operate(self):
        while True:
            await asyncio.sleep(self._random.uniform(3.0, 12.0))
            if self._random.random() < 0.5:
                drained = self._random.choice(("", "1", str(NEWCOMER)))
                await set_config(self._client, ResourceType.BROKER, "", DRAINED_BROKERS, drained)
            else:
                with suppress(ClientError):
                    await self._reassign()

    async def _reassign(self):
        """Exchange one replica of a partition whose replicas are all in sync."""
        image, partition = self._world.observer.image, self._random.choice(self._workload.partitions)
        topic = image.topic(partition.topic)
        state = topic.partitions[partition.partition]
        free = [node for node in image.brokers if node not in state.replicas]
        if free and state.isr == state.replicas:
            replicas = [self._random.choice(free), *state.replicas[1:]]
            item = ReassignablePartition(partition_index=partition.partition, replicas=replicas)
            topics = [ReassignableTopic(name=topic.name, partitions=[item])]
            await self._client.ask_anybody(AlterPartitionReassignmentsRequest(timeout_ms=2000, topics=topics))
            self._world.observer.count("reassignments by the operator")

    def _on_image(self, old, image):
        now_s = self._world.loop.time()
        for node, broker in image.brokers.items():
            if not broker.active:
                self._out_since_s.setdefault(node, now_s)
            elif node in self._out_since_s:
                if self._is_gone(node):
                    self._returned_s[node] = now_s
                del self._out_since_s[node]
        for topic, number, after in image.partitions():
            before = old.partition(topic.topic_id, number)
            if before is not None and before != after and (before.is_automatic_move or after.is_automatic_move):
                self._check(f"{topic.name}-{number} went from {before} to {after}", old, image, before, after)

    def _is_gone(self, node):
        now_s = self._world.loop.time()
        out_ms = 1000 * (now_s - self._out_since_s.get(node, now_s))
        return out_ms + 1 >= int(self._properties["blumfeld.balance.replace.after.ms"])

    def _check(self, change, old, image, before, after):
        count = self._world.observer.count
        if after.is_automatic_move and after.removing_replicas != before.removing_replicas:
            self._check_start(change, old, image, before, after)
        elif after.is_automatic_move and not before.is_automatic_move:
            raise Violation(f"B4: an operator's reassignment was taken over: {change}")
        elif not after.adding_replicas and before.adding_replicas[0] not in after.replicas:
            count("automatic moves cancelled")
        elif not after.adding_replicas:
            count("automatic moves completed")
            (dropped,) = set(before.replicas) - set(after.replicas) or {None}
            has_caught_up = before.adding_replicas[0] not in before.isr
            was_in_sync = dropped in before.isr and image.brokers[dropped].active
            if has_caught_up and was_in_sync and after.isr != after.replicas and not self._was_gone(dropped):
                raise Violation(f"B1: an in-sync replica was dropped while another is missing: {change}")

    def _was_gone(self, node):
        return self._is_gone(node) or self._world.loop.time() - self._returned_s.get(node, -_LATE_S) < _LATE_S

    def _check_start(self, change, old, image, before, after):
        (source,), (target,) = after.removing_replicas, after.adding_replicas
        if target in listed_brokers(image, DRAINED_BROKERS) or (
            before.adding_replicas and not before.is_automatic_move
        ):
            raise Violation(f"B4: the operator was overruled: {change}")
        if target in listed_brokers(old, JOINED_BROKERS) and before.isr == before.replicas:
            self._world.observer.count("automatic moves to a broker that joined")
        elif self._was_gone(source):
            self._world.observer.count("automatic moves off a broker that is gone")
        else:
            raise Violation(f"B2: broker {source} is not gone, and broker {target} is due no share: {change}")
        copying = [
            state
            for _, _, state in image.partitions()
            if state.is_automatic_move and state.leader >= 0 and state.adding_replicas[0] not in state.isr + state.elr
        ]
        if not before.is_automatic_move and len(copying) > int(self._properties["blumfeld.balance.moves.max"]):
            raise Violation(f"B3: {len(copying)} moves are running: {change}")


def add_broker(world, node):
    """Start a new machine that runs only a broker."""
    keys = {
        **_config(1, world.scenario.properties).properties.explicit,
        "node.id": str(node),
        "process.roles": "broker",
        "listeners": f"PLAINTEXT://node-{node}:{CLIENT_PORT}",
    }
    machine = replace(world._machine(1), node=node, name=f"node-{node}", config=node_config(BrokerProperties.of(keys)))
    world.machines[node] = machine
    world.start_role(machine, "broker")
