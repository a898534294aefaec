"""Unclean elections under faults. A script leaves the replicas of one topic with different logs, and elects a leader.

That topic loses committed records by design, so the replication invariants leave it out. Instead:

- U1 an unclean election takes the most complete log of the live replicas, as it is on their disks; once the last
  known leader is back, a log that is at least as complete as that leader's
- U2 once the faults are over, the partition gets a leader, and its replicas become equal
"""

import asyncio
import random
from contextlib import suppress

from client.errors import ClientError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.records import ResourceType
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.cluster_admin import ElectLeadersRequest, TopicPartitions
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.topics import CreateTopicsRequest
from tests.sim.checks.replicas import Mirror
from tests.sim.injection.schedule import Fault, FaultKind
from tests.sim.scenario import TopicPlan
from tests.sim.simulator.clients import NAMES_ONLY, creatable, set_config
from tests.sim.simulator.loop import Violation

PLAN = TopicPlan(
    name="lossy", partitions=1, replication_factor=3, min_insync_replicas=1, group_commit=True, segment_bytes=4096
)
PARTITION = TopicPartition(PLAN.name, 0)
_ALLOWED = "unclean.leader.election.enable"
_UNCLEAN = 1
#: How long the script waits for one of its steps, which other faults may prevent.
_STEP_S = 5.0


class UncleanElections:
    """Does nothing unless the scenario asks for unclean elections."""

    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._random = random.Random(world.scenario.seed * 141_650_939 + 17)
        self._script = None

    def start(self, injector):
        if self._world.scenario.unclean_elections:
            self._injector = injector
            self._world.observer.lossy_topics.add(PLAN.name)
            self._world.observer.image_listeners.append(self._on_image)
            self._client, self._process = self._workload.client()
            self._script = self._world.act(self._run(), "unclean elections")

    def calm(self):
        if self._script is not None:
            self._script.cancel()

    async def finish(self, timeout_s):
        """U2. Raises Violation."""

        def is_whole():
            state = self._state
            logs = [] if state is None else [self._read(node) for node in state.replicas]
            contents = {None if log is None else tuple(batch.data for batch in log.batches) for log in logs}
            return state is None or (state.isr == state.replicas and len(contents) == 1 and None not in contents)

        if self._script is not None and not await self._world.wait_for(is_whole, timeout_s, every_s=0.5):
            raise Violation(f"U2: the replicas of {PARTITION} differ {timeout_s} s after all faults: {self._state}")

    @property
    def _state(self):
        topic = self._world.observer.image.topic(PLAN.name)
        return None if topic is None else topic.partitions[0]

    async def _run(self):
        while self._state is None:
            await self._ask(self._client.ask_anybody(CreateTopicsRequest(topics=(creatable(PLAN),), timeout_ms=2000)))
            await self._client.pause()
        while True:
            await self._until(lambda: self._state.isr == self._state.replicas)
            leader = self._state.leader
            followers = [node for node in self._state.isr if node != leader]
            if len(followers) < 2:
                await self._elect()
                continue
            self._random.shuffle(followers)
            await self._write_and_kill([*followers[:2], leader], down_s=(2.0, 1.6, 5.0), last_writes=8)
            await self._until(lambda: self._candidates() > 1)
            await self._elect()
            # The old leader comes back with the longest log, but another replica has records of a later epoch.
            leader = self._state.leader
            followers = [node for node in self._state.replicas if node != leader and self._is_active(node)]
            if leader >= 0 and self._random.random() < 0.7:
                await self._write_and_kill([*followers, leader], down_s=(2.0, 4.0), last_writes=1)
                await self._until(lambda: self._candidates() > 1)
                await self._elect()

    async def _write_and_kill(self, nodes, down_s, last_writes):
        for node, duration_s in zip(nodes, down_s, strict=False):
            for _ in range(last_writes if node == nodes[-1] else self._random.randint(1, 3)):
                await self._ask(self._write())
            self._injector.strike(Fault(at_s=0.0, kind=FaultKind.KILL_BROKER, node=node, duration_s=duration_s))
            await self._until(lambda node=node: node not in self._state.isr)

    def _is_active(self, node):
        return self._world.observer.image.brokers[node].active

    def _candidates(self):
        return sum(map(self._is_active, self._state.replicas))

    async def _until(self, condition):
        await self._world.wait_for(condition, _STEP_S, every_s=0.02)

    async def _ask(self, work):
        async def ignoring_errors():
            with suppress(ClientError):
                await work

        await self._world.act(ignoring_errors(), "request", self._process)

    async def _write(self):
        self._client.forget_leader(PARTITION)
        connection, _ = await self._client.leader(PARTITION)
        record = NewRecord(
            key=None, value=self._random.randbytes(50), timestamp=self._client.clock.wall_ms(), headers=()
        )
        data = PartitionProduceData(index=0, records=build_batch([record]))
        topics = (TopicProduceData(name=PLAN.name, partition_data=(data,)),)
        await connection.call(ProduceRequest(acks=-1, timeout_ms=500, topic_data=topics), version_max=NAMES_ONLY)

    async def _elect(self):
        """Request an unclean election, or allow one for a while."""
        if self._random.random() < 0.5:
            wanted = (TopicPartitions(topic=PLAN.name, partitions=[0]),)
            request = ElectLeadersRequest(election_type=_UNCLEAN, topic_partitions=wanted, timeout_ms=2000)
            for _ in range(5):
                if self._state.leader < 0:
                    await self._ask(self._client.ask_anybody(request))
            await asyncio.sleep(0.1)
            return
        for _ in range(5):
            if self._state.leader < 0:
                await self._ask(set_config(self._client, ResourceType.TOPIC, PLAN.name, _ALLOWED, "true"))
        await self._until(lambda: self._state.leader >= 0)
        await self._ask(set_config(self._client, ResourceType.TOPIC, PLAN.name, _ALLOWED, "false"))

    def _read(self, node):
        """Return the log on the disk of a broker whose registered process runs and has opened it, or None."""
        observer = self._world.observer
        broker = observer.brokers.get(node)
        if broker is None or not observer.is_registered(broker):
            return None
        partition = broker.server._replicas._partitions.get(TopicIdPartition(observer.image.topic_ids[PLAN.name], 0))
        if partition is None:
            return None
        mirror = Mirror(f"{PARTITION} on broker {node}", broker.medium)
        mirror.follow(partition.log)
        return mirror

    def _on_image(self, old, image):
        """U1."""
        before, after = old.topic(PLAN.name), self._state
        if before is None or after.leader in (-1, *before.partitions[0].isr, *before.partitions[0].elr):
            return
        before = before.partitions[0]
        if after.leader_epoch == before.leader_epoch:
            return
        if before.leader >= 0 and not image.brokers[before.leader].fenced:
            # A leader that stops or has a full disk hands over in the step in which a follower joins its ISR.
            return
        logs = {node: self._read(node) for node in after.replicas if not image.brokers[node].fenced}
        ends = {node: (log.epochs[-1][0] if log.epochs else -1, log.end) for node, log in logs.items() if log}
        if after.leader not in ends:
            return
        returned = [node for node in before.last_known_elr if not before.elr and node in logs]
        if returned:
            if ends[after.leader] < ends.get(returned[0], ends[after.leader]):
                raise Violation(f"U1: broker {after.leader} has less than the last leader {returned[0]}: {ends}")
            return
        deleted_until = max((end for epoch, end in ends.values() if epoch < 0), default=0)
        if ends[after.leader] != max(each for each in ends.values() if each[1] >= deleted_until):
            raise Violation(f"U1: broker {after.leader} was elected from logs with these last epochs and ends: {ends}")
        if len(set(ends.values())) > 1:
            self._world.observer.count("unclean elections among different logs")
        if ends[after.leader][1] < max(end for _, end in ends.values()):
            self._world.observer.count("unclean elections of a shorter log with a later epoch")
