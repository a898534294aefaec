"""Leadership returns to preferred replicas."""

import asyncio
from dataclasses import replace

import pytest

from cluster.ids import TopicPartition, Uuid
from cluster.metadata.commands import AlterPartitions
from controller.balancing.leader_balancer import RebalanceSettings
from controller.balancing.preferred_leaders import MOVES_MAX, partitions_to_move
from tests.fakes.virtual_loop import run
from tests.unit.controller.balancing.rig import _away, _leader, _rig
from tests.unit.controller.world import World


def test_a_partition_moves_to_its_in_sync_preferred_leader() -> None:
    assert partitions_to_move(_away().image, 0) == (TopicPartition("t", 0),)


def test_a_preferred_leader_out_of_sync_is_left_alone() -> None:
    world = World()
    world.start(1, 2)
    world.create("t", (1, 2))
    world.fence(1)
    assert partitions_to_move(world.image, 0) == ()
    world.unfence(1)
    assert partitions_to_move(world.image, 0) == ()


def test_an_imbalance_up_to_the_percentage_is_tolerated() -> None:
    world = _away(10)
    assert len(partitions_to_move(world.image, 99)) == 10
    assert partitions_to_move(world.image, 100) == ()


def test_one_pass_moves_a_bounded_number() -> None:
    world = World()
    world.start(1, 2)
    world.create("t", *[(1, 2)] * (MOVES_MAX + 5))
    world.fence(1)
    world.unfence(1)
    items = tuple(world.alteration("t", (1, 2), number) for number in range(MOVES_MAX + 5))
    world.do(AlterPartitions(broker_id=2, broker_epoch=world.epoch(2), partitions=items))
    assert len(partitions_to_move(world.image, 0)) == MOVES_MAX


def test_a_quick_pass_follows_a_new_controller_or_a_returned_broker() -> None:
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings())
        running = asyncio.ensure_future(rebalancer.run())
        rebalancer.activate(machine.image)
        await asyncio.sleep(3)
        assert _leader(machine) == 1
        running.cancel()

    run(scenario)


def test_without_quick_passes_the_periodic_check_moves_leaders() -> None:
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings(quick_passes=0, check_interval_ms=60_000))
        running = asyncio.ensure_future(rebalancer.run())
        rebalancer.activate(machine.image)
        await asyncio.sleep(55)
        assert _leader(machine) == 2
        await asyncio.sleep(10)
        assert _leader(machine) == 1
        running.cancel()

    run(scenario)


@pytest.mark.parametrize(
    ("failures", "pause_s", "is_controlled", "wait_s"),
    [(1, 0, False, 0), (2, 0, False, 15), (4, 0, False, 60), (20, 0, False, 300), (3, 61, False, 0), (3, 0, True, 0)],
)
def test_leaders_return_later_to_a_broker_that_fails_repeatedly(failures, pause_s, is_controlled, wait_s) -> None:
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings(check_interval_ms=10_000, forget_after_ms=60_000))
        image = machine.image
        rebalancer.activate(image)
        steps = [{"in_controlled_shutdown": True}] * is_controlled + [{"fenced": True}, {}]
        for _ in range(failures):
            await asyncio.sleep(pause_s)
            for change in steps:
                rebalancer.on_image(replace(image, brokers={**image.brokers, 1: replace(image.brokers[1], **change)}))
        running = asyncio.ensure_future(rebalancer.run())
        await asyncio.sleep(max(0, wait_s - 1))
        assert _leader(machine) == 2
        await asyncio.sleep(4)
        assert _leader(machine) == 1
        running.cancel()

    run(scenario)


def test_leaders_return_at_once_to_a_broker_that_was_restarted_repeatedly() -> None:
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings(check_interval_ms=10_000))
        image, broker = machine.image, machine.image.brokers[1]
        rebalancer.activate(image)
        for number in range(4):
            for change in ({"fenced": True}, {"incarnation_id": Uuid(bytes([number]) * 16)}, {"fenced": False}):
                broker = replace(broker, **change)
                rebalancer.on_image(replace(image, brokers={**image.brokers, 1: broker}))
        running = asyncio.ensure_future(rebalancer.run())
        await asyncio.sleep(4)
        assert _leader(machine) == 1
        running.cancel()

    run(scenario)


@pytest.mark.parametrize(("life_s", "is_controlled", "wait_s"), [(1, False, 15), (16, False, 0), (1, True, 0)])
def test_leaders_return_later_to_a_broker_that_keeps_crashing_soon_after_its_start(life_s, is_controlled, wait_s):
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings())
        image, broker = machine.image, machine.image.brokers[1]
        rebalancer.activate(image)
        for number in range(10):
            await asyncio.sleep(life_s)
            steps = [{"in_controlled_shutdown": True}] * is_controlled + [{"fenced": True}]
            steps += [
                {"incarnation_id": Uuid(bytes([number]) * 16), "in_controlled_shutdown": False},
                {"fenced": False},
            ]
            for change in steps:
                broker = replace(broker, **change)
                rebalancer.on_image(replace(image, brokers={**image.brokers, 1: broker}))
        running = asyncio.ensure_future(rebalancer.run())
        await asyncio.sleep(max(0, wait_s - 1))
        assert _leader(machine) == 2
        await asyncio.sleep(4)
        assert _leader(machine) == 1
        running.cancel()

    run(scenario)


def test_a_controller_that_is_not_active_moves_nothing() -> None:
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings(check_interval_ms=1000))
        running = asyncio.ensure_future(rebalancer.run())
        rebalancer.activate(machine.image)
        rebalancer.deactivate()
        await asyncio.sleep(100)
        assert _leader(machine) == 2
        running.cancel()

    run(scenario)


def test_a_disabled_rebalancer_returns_no_leadership() -> None:
    async def scenario() -> None:
        machine, rebalancer = _rig(RebalanceSettings(enabled=False, check_interval_ms=1000))
        running = asyncio.ensure_future(rebalancer.run())
        rebalancer.activate(machine.image)
        await asyncio.sleep(100)
        assert _leader(machine) == 2
        running.cancel()

    run(scenario)
