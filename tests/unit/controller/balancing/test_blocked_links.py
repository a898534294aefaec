"""Leaderships leave one end of a blocked link, unless that costs the writes or the second copy."""

import asyncio

import pytest

from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.commands import ElectionType, ElectLeaders
from cluster.metadata.messages import Heartbeat
from cluster.metadata.releases import V0_7
from controller.balancing.blocked_links import Link, brokers_to_relieve, choose_successors
from controller.balancing.leader_balancer import RebalanceSettings
from tests.fakes.virtual_loop import run
from tests.unit.controller.balancing.rig import _leader, _rig
from tests.unit.controller.world import World, incarnation

KEY = TopicPartition("t", 0)
TO_1 = {Link(2, 1), Link(3, 1)}
FROM_1 = {Link(1, 2), Link(1, 3)}


def cluster(replicas=(1, 2, 3), min_isr=2, **stamp):
    world = World(**stamp)
    world.start(1, 2, 3)
    world.create("t", replicas, min_insync_replicas=str(min_isr))
    return world


def with_a_lone_leader(*, clean=True):
    """Broker 1 is alone in the ISR, and broker 3 has left it last."""
    world = cluster()
    for broker_id in (2, 3):
        world.fence(broker_id)
        world.restart(broker_id, 2, clean=clean)
        world.unfence(broker_id)
    return world


def elect(world, successor):
    command = ElectLeaders(election=ElectionType.PREFERRED, partitions=(KEY,), successor=successor)
    return world.do(command).partitions[0].error_code


@pytest.mark.parametrize(
    ("links", "relieved"),
    [(set(), set()), ({Link(2, 1)}, {1}), (TO_1, {1}), (FROM_1, {1}), ({Link(1, 2), Link(2, 1), Link(3, 4)}, {2, 4})],
)
def test_one_end_of_each_link_is_relieved(links, relieved):
    assert brokers_to_relieve(links) == relieved


@pytest.mark.parametrize(
    ("replicas", "min_isr", "links", "moves"),
    [
        ((1, 2, 3), 2, {Link(3, 1)}, True),
        ((1, 2, 3), 2, FROM_1, True),
        ((1, 2), 2, TO_1, True),
        ((1, 2, 3), 2, {Link(1, 3)}, False),
        # Broker 1 could not follow its successor.
        ((1, 2, 3), 3, FROM_1, False),
        ((1, 2), 1, FROM_1, False),
    ],
)
def test_a_relieved_leader_is_replaced_if_enough_replicas_can_follow_the_successor(replicas, min_isr, links, moves):
    assert choose_successors(cluster(replicas, min_isr).image, links, 1) == ({2: [KEY]} if moves else {})


def test_a_successor_from_the_isr_leaves_the_isr_as_it_is():
    world = cluster()
    assert elect(world, 3) is ErrorCode.NONE
    assert (world.partition("t").leader, world.partition("t").isr) == (3, (1, 2, 3))
    assert elect(world, 3) is ErrorCode.ELECTION_NOT_NEEDED


def test_a_lone_leader_that_nobody_reaches_is_replaced_from_the_elr():
    world = with_a_lone_leader()
    assert choose_successors(world.image, TO_1, 1) == {3: [KEY]}
    assert elect(world, 2) is ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE
    assert elect(world, 3) is ErrorCode.NONE
    state = world.partition("t")
    assert (state.leader, state.isr, state.elr) == (3, (3,), (1,))


def test_a_successor_from_the_elr_must_bring_the_writes_back():
    world = with_a_lone_leader()
    links = TO_1 | FROM_1
    assert choose_successors(world.image, links, 1) == {3: [KEY]}
    world.fence(2)
    assert choose_successors(world.image, links, 1) == {}


def test_a_broker_whose_link_has_dropped_records_is_the_last_choice_and_only_if_writes_need_it():
    image = cluster().image
    assert choose_successors(image, TO_1, 1, {2}) == {3: [KEY]}
    assert choose_successors(image, TO_1, 1, {2, 3}) == {2: [KEY]}
    assert choose_successors(image, TO_1, 1, {1, 2, 3}) == {}
    assert choose_successors(image, {Link(3, 1)}, 1, {2, 3}) == {}


def test_a_replica_that_has_crashed_or_is_fenced_is_no_successor():
    crashed, fenced = with_a_lone_leader(clean=False), with_a_lone_leader()
    fenced.fence(3)
    for world in (crashed, fenced):
        assert choose_successors(world.image, TO_1, 1) == {}
        assert elect(world, 3) is ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE


def test_the_rules_of_the_last_release_ignore_the_successor():
    world = cluster(rules=V0_7.rules)
    assert elect(world, 3) is ErrorCode.ELECTION_NOT_NEEDED
    assert world.partition("t").leader == 1


def test_only_a_link_that_stays_blocked_moves_leaders_even_without_rebalancing():
    async def scenario():
        machine, rebalancer = _rig(RebalanceSettings(enabled=False))
        running = asyncio.ensure_future(rebalancer.run())
        rebalancer.activate(machine.image)
        sender = {"broker_id": 1, "incarnation_id": incarnation(1), "broker_epoch": 0, "applied_offset": 0}
        for unreachable, leader in (((2,), 2), ((), 2), ((2,), 2), ((2,), 1)):
            rebalancer.on_heartbeat(Heartbeat(**sender, unreachable_brokers=unreachable))
            await asyncio.sleep(7)
            assert _leader(machine) == leader
        running.cancel()

    run(scenario)
