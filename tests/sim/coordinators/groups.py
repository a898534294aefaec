"""A simulated consumer group, with faults that hit its coordinator at given protocol steps.

Also checks whether the group is stable: all members agree that each partition has one owner.
"""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from tests.sim.coordinators.group_members import REBALANCE_MS, SESSION_MS, Member
from tests.sim.coordinators.group_model import GroupModel
from tests.sim.injection.fates import MemberFates
from tests.sim.injection.faults import Injector
from tests.sim.injection.schedule import Fault
from tests.sim.injection.strikes import Strikes
from tests.sim.scenario import GroupPlan
from tests.sim.simulator.loop import Process
from tests.sim.simulator.world import World

#: The time limit for a group to stabilize: dead members expire, and the others rejoin and get their assignments.
REST_S: Final = (SESSION_MS + REBALANCE_MS + 5000 + 2000) / 1000


class GroupLife(MemberFates):
    """One group of a run. `strike` injects a fault, and `watch` runs a coroutine in a process."""

    def __init__(
        self,
        world: World,
        plan: GroupPlan,
        seed: int,
        strike: Callable[[Fault], None],
        watch: Callable[[Process, Any], "asyncio.Task[Any]"],
    ) -> None:
        super().__init__(world, plan, seed, watch)
        self._strikes = Strikes(world, plan.strikes, CONSUMER_OFFSETS, plan.group_id, self._random, strike, self._count)
        self.model = GroupModel(
            plan.group_id,
            SESSION_MS / 1000,
            REBALANCE_MS / 1000,
            classic="consumer" not in plan.protocols,
            renumbers=len(plan.protocols) > 1,
        )

    def is_at_rest(self) -> bool:
        """Return whether each subscribed partition has one owner and no rebalance is pending."""
        memberships = [member.membership for member in self._members.values()]
        if len(memberships) < self.plan.members or not all(each.is_stable for each in memberships):
            return False
        owned = [partition for each in memberships for partition in sorted(each.owned)]
        return len(owned) == len(set(owned)) and set(owned) >= self._needed()

    def has_committed_since(self, since_s: float) -> bool:
        """Return whether every member with an assignment has committed since `since_s`."""
        return all(member.committed_s > since_s for member in self._members.values() if member.membership.owned)

    def __str__(self) -> str:
        members = ", ".join(
            f"{member.process} {member.membership.identity.generation} "
            f"{'settled' if member.membership.is_stable else 'unsettled'} {sorted(map(str, member.membership.owned))}"
            for member in self._members.values()
        )
        return f"{self.plan.group_id} of {len(self._needed())} partitions: {members}"

    def _needed(self) -> set[TopicPartition]:
        """Return the partitions that must have an owner.

        A returning static member takes over its previous assignment without a rebalance (KIP-345, KIP-814). Partitions
        that it was still revoking cooperatively then stay unassigned, and if it was the leader, new partitions go
        unnoticed.
        """
        plan = self.plan
        if plan.static_members and "classic" in plan.protocols:
            topics = self._world.scenario.topics if "cooperative-sticky" not in plan.assignors else ()
            counts = {topic.name: topic.partitions for topic in topics}
        else:
            counts = {topic.name: len(topic.partitions) for topic in self._world.observer.image.topics.values()}
        return {TopicPartition(topic, number) for topic in plan.topics for number in range(counts.get(topic, 0))}

    def _new_member(self, slot: int, process: Process) -> Member:
        return Member(
            self._world,
            process,
            self.plan,
            self.model,
            self._random.randrange(1 << 30),
            protocol=self.plan.protocols[slot % len(self.plan.protocols)],
            instance_id=f"{self.plan.group_id}-instance-{slot}" if slot < self.plan.static_members else "",
            on_step=self._strikes.on_step,
            watch=self._watch,
        )


class Groups:
    """All groups of a run."""

    def __init__(self, world: World, watch: Callable[[Process, Any], "asyncio.Task[Any]"]) -> None:
        self._world = world
        self._watch = watch
        self.lives: list[GroupLife] = []

    def start(self, injector: Injector) -> None:
        for place, plan in enumerate(self._world.scenario.groups):
            seed = self._world.scenario.seed * 15_485_863 + place
            life = GroupLife(self._world, plan, seed, injector.strike, self._watch)
            self.lives.append(life)
            life.start()

    async def calm(self) -> None:
        for life in self.lives:
            await life.calm()

    def leave(self) -> None:
        for life in self.lives:
            life.leave()

    def is_at_rest(self, since_s: float) -> bool:
        """Return whether every group is stable and has committed since `since_s`."""
        return all(life.is_at_rest() and life.has_committed_since(since_s) for life in self.lives)

    def __str__(self) -> str:
        return "; ".join(map(str, self.lives))
