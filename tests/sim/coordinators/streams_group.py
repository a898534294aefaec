"""A Streams group (KIP-1071) whose members leave, die, pause and lose the network, while faults hit its coordinator.

A member's session is certain to last for the session timeout after it sent a heartbeat that the true coordinator took.

- K1 two members with sessions never run the same active task, and one process never holds a task twice
- K2 a member cannot commit for a task that another member has got in a later epoch
- K3 the true coordinator knows every member that has a session
- K4 once the faults are over, each task is active once, and each stateful task has its standby
"""

import asyncio
from collections import Counter
from contextlib import suppress

from broker.coordinator.groups.streams.tasks import Task, tasks_from_wire, tasks_to_wire
from client.group.coordinator import Identity
from client.offsets import OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology
from tests.sim.coordinators.coordinators import WatchedCoordinator
from tests.sim.injection.fates import MemberFates
from tests.sim.injection.strikes import Strikes
from tests.sim.scenario import STREAMS_SESSION_MS
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.real_clients import connect
from tools.copying.calls import BackupAdmin

_READING, _COUNTING = "reading", "counting"
_FORGOTTEN = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND)
#: A new member joins after these. A static one may have to wait for the session of its predecessor.
_REJECTED = (
    *_FORGOTTEN,
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.UNRELEASED_INSTANCE_ID,
)


class StreamsApplication(MemberFates):
    def __init__(self, world, injector):
        plan = world.scenario.streams
        super().__init__(world, plan, world.scenario.seed, lambda process, work: world.act(work, "member", process))
        self._strikes = Strikes(
            world, plan.strikes, CONSUMER_OFFSETS, plan.group_id, self._random, injector.strike, self._count
        )
        self.on_step = self._strikes.on_step
        #: The highest member epoch in which any member has had each active task, and that member.
        self.owners = {}

    def _new_member(self, slot, process):
        return _Member(self._world, self, slot, process, self._random)

    def on_assigned(self, member):
        """K1."""
        for task in member.active:
            self.owners[task] = max(self.owners.get(task, (0, "")), (member.epoch, member.member_id))
        for other in self._members.values():
            if other is not member and member.has_session and other.has_session:
                shared = member.active & other.active
                if member.process_id == other.process_id:
                    shared = (member.active | member.standby) & (other.active | other.standby)
                if shared:
                    raise Violation(f"K1: {member.member_id} and {other.member_id} both have {sorted(shared)}")

    async def finish(self, timeout_s):
        """K4."""
        partitions, members = range(self._world.scenario.topics[0].partitions), self._members.values()
        active = Counter(Task(name, number) for name in (_READING, _COUNTING) for number in partitions)
        standby = Counter(Task(_COUNTING, number) for number in partitions)

        def is_at_rest():
            return (
                all(each.has_session for each in members)
                and Counter(task for each in members for task in each.active) == active
                and Counter(task for each in members for task in each.standby) == standby
            )

        await asyncio.sleep(STREAMS_SESSION_MS / 1000)
        if not await self._world.wait_for(is_at_rest, timeout_s):
            held = {each.member_id: (each.epoch, sorted(each.active), sorted(each.standby)) for each in members}
            raise Violation(f"K4: {timeout_s} s after all faults, the members have these epochs and tasks: {held}")
        self.leave()


class _Member:
    """One thread of an application. The first and the third member share a process id."""

    def __init__(self, world, group, slot, process, rng):
        self._world, self._group, self._random = world, group, rng
        self.process = process
        self.process_id = f"process-{0 if slot == 2 else slot}"
        self._instance_id = f"instance-{slot}" if slot < group.plan.static_members else None
        self._cluster = connect(world, rng, BackupAdmin, request_timeout_ms=1500).cluster
        self._coordinator = WatchedCoordinator(self._cluster, group.plan.group_id, world.observer)
        self._joins = 0
        self._start_anew()

    @property
    def has_session(self):
        return self._world.loop.time() < self._session_end_s

    def is_gone(self):
        self._session_end_s = 0.0

    async def run(self):
        while True:
            try:
                # After a pause, the commit comes before the member learns that it has lost its tasks.
                await self._commit()
                await self._heartbeat()
            except KafkaError:
                self._coordinator.invalidate()
            await asyncio.sleep(self._random.uniform(0.2, 0.6))

    async def depart(self):
        self.is_gone()
        self.epoch, self.active, self.standby = -2 if self._instance_id else -1, frozenset(), frozenset()
        with suppress(KafkaError):
            await (await self._coordinator.connection(self._cluster.deadline(1500))).call(self._request())

    def _start_anew(self):
        self._joins += 1
        self.member_id = f"{self.process.name}-{self._joins}"
        self.epoch, self.active, self.standby = 0, frozenset(), frozenset()
        self._session_end_s = 0.0

    async def _heartbeat(self):
        connection = await self._coordinator.connection(self._cluster.deadline(1500))
        sent_s, is_true = self._world.loop.time(), self._coordinator.was_true
        response = await connection.call(self._request())
        code = ErrorCode(response.error_code)
        self._world.observer.count(f"streams heartbeat {code.name}")
        if code in _FORGOTTEN and is_true and self.has_session:
            raise Violation(f"K3: {self.member_id} got {code.name} within its session")
        if code in _REJECTED:
            self._start_anew()
        if code is not ErrorCode.NONE:
            raise KafkaError(code, response.error_message)
        if is_true:
            self._session_end_s = sent_s + (STREAMS_SESSION_MS - 1) / 1000
        self.epoch = response.member_epoch
        if response.active_tasks is not None:
            self.active, self.standby = tasks_from_wire(response.active_tasks), tasks_from_wire(response.standby_tasks)
            self._group.on_step("reconciliation")
        self._group.on_assigned(self)

    async def _commit(self):
        """K2."""
        if not (tasks := sorted(task for task in self.active if task.subtopology == _READING)):
            return
        task, plan = self._random.choice(tasks), self._group.plan
        epoch, owner = self._group.owners[task]
        key = TopicPartition(plan.topics[0], task.partition)
        identity = Identity(group_id=plan.group_id, member_id=self.member_id, generation=self.epoch)
        self._group.on_step("commit")
        errors = await self._coordinator.commit_once(
            identity, {key: OffsetAndMetadata(0)}, self._cluster.deadline(1500)
        )
        if epoch > self.epoch:
            self._world.observer.count("streams commits for a lost task")
            if errors[key] is None:
                raise Violation(f"K2: {self.member_id} committed {key} in epoch {self.epoch}, after {owner} in {epoch}")

    def _request(self):
        plan = self._group.plan
        return StreamsGroupHeartbeatRequest(
            group_id=plan.group_id,
            member_id=self.member_id,
            member_epoch=self.epoch,
            instance_id=self._instance_id,
            process_id=self.process_id,
            rebalance_timeout_ms=600_000,
            topology=None if self.epoch else _topology(plan.topics[0]),
            active_tasks=tasks_to_wire(self.active),
            standby_tasks=tasks_to_wire(self.standby),
            warmup_tasks=(),
        )


def _topology(source):
    """A count by a new key. The coordinator creates both internal topics."""
    repartition, changelog = (TopicInfo(name=name, replication_factor=3) for name in ("by-key", "counts"))
    reading = Subtopology(subtopology_id=_READING, source_topics=[source], repartition_sink_topics=[repartition.name])
    counting = Subtopology(
        subtopology_id=_COUNTING, repartition_source_topics=[repartition], state_changelog_topics=[changelog]
    )
    return Topology(subtopologies=[reading, counting])
