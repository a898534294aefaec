"""An unclean election takes the most complete log, and uses only reports that are still true."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import BeginControlledShutdown
from cluster.metadata.records import NO_LEADER
from cluster.metadata.releases import CURRENT, V0_3, V0_7
from cluster.timeouts import START_MS
from controller.unclean_elections import MISSING_REPLICAS_WAIT_MS, UncleanElections
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.controller.commands import election
from tests.unit.controller.world import World, registration


def leaderless_world(rules=CURRENT.rules, level=V0_3.level, stopping=(), **configs):
    """Broker 1 was the only in-sync replica of t/0, and is down. The brokers of `stopping` are shutting down."""
    world = World(level=level, rules=rules)
    world.start(1, 2, 3)
    world.create("t", (1, 2, 3), **configs)
    world.alter("t", (1,))
    for broker in stopping:
        world.do(BeginControlledShutdown(broker_id=broker, broker_epoch=world.epoch(broker)))
    world.fence(1)
    return world


@pytest.mark.parametrize(
    ("ends", "winner"),
    [
        ({2: (3, 10), 3: (3, 11)}, 3),
        ({2: (2, 99), 3: (3, 11)}, 3),
        ({2: (3, 11), 3: (3, 11)}, 2),
        ({2: (-1, -1), 3: (-1, 0)}, 3),
        ({1: (9, 99), 2: (3, 11), 3: (3, 10)}, 2),
    ],
)
def test_the_highest_last_epoch_wins_and_then_the_longest_log(ends, winner):
    world = leaderless_world()
    world.do(election(world, ends))
    assert world.partition("t").isr == (winner,)


def test_the_cause_says_where_each_log_ends():
    world = leaderless_world()
    world.do(election(world, {2: (0, 10), 3: (0, 11)}))
    cause = world.last_change().cause
    assert cause.event.endswith("broker 3: its log ends at offset 11 in leader epoch 0")
    assert [each.reason for each in cause.rejected] == ["fenced", "its log ends at offset 10 in leader epoch 0"]


def assert_refused(world, command):
    (result,) = world.do(command).partitions
    assert result.error_code is ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE
    assert world.partition("t").leader == NO_LEADER


def test_no_candidate_is_passed_over_for_lack_of_a_report():
    world = leaderless_world()
    assert_refused(world, election(world, {2: (0, 10)}))


def test_a_report_is_void_after_a_restart_of_its_broker():
    world = leaderless_world()
    command = election(world, {2: (0, 10), 3: (0, 11)})
    world.fence(3)
    world.restart(3, 2, clean=False)
    world.unfence(3)
    assert_refused(world, command)


def test_a_report_is_void_after_the_partition_had_another_leader():
    world = leaderless_world()
    command = election(world, {2: (0, 10), 3: (0, 11)})
    world.unfence(1)
    world.fence(1)
    assert_refused(world, command)


def test_a_single_candidate_needs_no_report():
    world = leaderless_world()
    world.fence(2)
    world.do(election(world, {}))
    assert world.partition("t").leader == 3


def test_a_topic_that_allows_unclean_elections_waits_for_the_reports():
    world = leaderless_world(unclean_leader_election_enable="true")
    assert world.partition("t").leader == NO_LEADER
    world.do(replace(election(world, {2: (0, 10), 3: (0, 11)}), only_where_allowed=True))
    assert world.partition("t").leader == 3


@pytest.mark.parametrize(("returns_in_time", "leader"), [(True, 3), (False, 2)])
def test_an_automatic_election_waits_a_moment_for_a_better_replica(returns_in_time, leader):
    world = World()
    world.start(1, 2, 3)
    world.create("t", (1, 2, 3), unclean_leader_election_enable="true")
    world.alter("t", (1,))
    for broker in (3, 2, 1):
        world.fence(broker)

    async def propose(command, _timeout_ms):
        world.do(command)
        elections.on_image(world.image)

    elections = UncleanElections(LoopClock(), SimpleNamespace(propose=propose), allowed_by_default=lambda: False)

    def bring_back(broker, end_offset):
        world.unfence(broker)
        elections.on_image(world.image)
        [logs] = election(world, {broker: (0, end_offset)}).logs
        elections.on_heartbeat(SimpleNamespace(broker_id=broker, broker_epoch=logs.broker_epoch, logs=logs.reports))

    async def main():
        elections.activate(world.image)
        running = asyncio.ensure_future(elections.run())
        bring_back(2, 10)
        await asyncio.sleep((MISSING_REPLICAS_WAIT_MS - 500) / 1000)
        assert world.partition("t").leader == NO_LEADER
        if returns_in_time:
            bring_back(3, 20)
        await asyncio.sleep(0.6)
        running.cancel()

    run(main)
    assert world.partition("t").leader == leader


def test_the_controllers_own_election_needs_the_topics_permission_when_it_is_applied():
    world = leaderless_world()
    assert_refused(world, replace(election(world, {2: (0, 10), 3: (0, 11)}), only_where_allowed=True))


def test_logs_are_not_compared_while_an_earlier_release_is_registered():
    world = leaderless_world(rules=4)
    world.do(registration(4, level=V0_3.level - 1))
    world.do(election(world, {2: (0, 10), 3: (0, 11)}))
    assert world.partition("t").leader == 2


def crashed_world(back, **configs):
    """All replicas of t/0 crashed, and broker 1 was its last leader. The brokers in `back` are active again."""
    world = World(rules=V0_7.rules - 1)
    world.start(1, 2, 3)
    world.create("t", (1, 2, 3), **configs)
    for broker_id in (3, 2, 1):
        world.fence(broker_id)
    for broker_id in back:
        world.restart(broker_id, 2, clean=False)
    for broker_id in back:
        world.unfence(broker_id)
    return world


@pytest.mark.parametrize(
    ("ends", "winner"),
    [
        ({1: (3, 60, 50), 2: (3, 60, 50), 3: (3, 55, 50)}, 1),
        ({1: (3, 55, 50), 2: (3, 58, 50), 3: (3, 60, 50)}, 3),
        ({1: (3, 60, 60), 2: (4, 51, 50, (3, 50))}, 1),
        ({1: (3, 60, 60), 2: (5, 71, 50, (4, 70))}, 1),
        ({1: (0, 60, 60), 2: (1, 65, 60, (0, 60))}, 2),
        ({1: (2, 15, 60), 2: (3, 60, 50)}, 2),
        ({1: (2, 15, 0), 2: (3, 60, 50)}, 2),
        ({1: (-1, 0, 0), 2: (3, 60, 0)}, 2),
        ({1: (-1, -1, 60), 2: (3, 60, 60)}, 1),
        ({1: (3, 15, 60), 2: (3, 45, 60), 3: (3, 30, 60)}, 2),
        ({1: (3, 15, 60), 2: (3, 45, 60)}, NO_LEADER),
        ({1: (3, 15, 60), 2: (3, 45, 60), 3: (-1, -1, 60)}, NO_LEADER),
        ({1: (3, 15, 60), 2: (3, 45, 60), 3: (-1, -1, 45)}, 2),
    ],
)
def test_the_commands_of_earlier_releases_are_decided_by_the_last_leaders_log(ends, winner):
    world = crashed_world(back=ends)
    assert world.partition("t").leader == NO_LEADER
    world.do(replace(election(world, ends), only_where_allowed=True))
    assert world.partition("t").leader == winner


@pytest.mark.parametrize("by", ["operator", "topic"])
def test_an_unclean_election_does_not_wait_for_a_replica_that_may_have_more(by):
    ends = {1: (3, 15, 60), 2: (3, 45, 60)}
    world = crashed_world(back=ends, unclean_leader_election_enable=str(by == "topic").lower())
    world.do(replace(election(world, ends), only_where_allowed=by == "topic"))
    assert world.partition("t").leader == 2


def test_the_only_replica_leads_again_without_a_report():
    world = World()
    world.start(1)
    world.create("t", (1,))
    world.fence(1)
    world.restart(1, 2, clean=False)
    world.unfence(1)
    assert world.partition("t").leader == 1


@pytest.mark.parametrize("stopping", [(2,), (3,), (2, 3)])
@pytest.mark.parametrize("is_allowed", ["true", "false"])
def test_the_most_complete_log_wins_also_on_a_broker_that_is_shutting_down(stopping, is_allowed):
    world = leaderless_world(level=CURRENT.level, stopping=stopping, unclean_leader_election_enable=is_allowed)
    assert_refused(world, election(world, {2: (0, 10)}))
    world.do(election(world, {2: (0, 10), 3: (0, 11)}))
    assert world.partition("t").leader == 3


def test_a_single_candidate_that_is_shutting_down_is_elected_by_its_report():
    world = leaderless_world(level=CURRENT.level, stopping=(3,))
    world.fence(2)
    assert_refused(world, election(world, {}))
    world.do(election(world, {3: (0, 11)}))
    assert world.partition("t").leader == 3


def test_the_commands_of_earlier_releases_pass_over_a_broker_that_is_shutting_down():
    world = leaderless_world(level=CURRENT.level, stopping=(3,), rules=V0_7.rules - 1)
    world.do(election(world, {2: (0, 10), 3: (0, 11)}))
    assert world.partition("t").leader == 2


def test_an_unclean_election_is_advised_once_and_only_after_the_brokers_have_had_time_to_start(caplog):
    world = crashed_world(back=[2])
    elections = UncleanElections(LoopClock(), None, allowed_by_default=lambda: False)
    [logs] = election(world, {2: (3, 45, 60)}).logs

    async def main():
        elections.activate(world.image)
        running = asyncio.ensure_future(elections.run())
        elections.on_heartbeat(SimpleNamespace(broker_id=2, broker_epoch=logs.broker_epoch, logs=logs.reports))
        await asyncio.sleep(START_MS / 1000 - 1)
        assert [(each.levelname, "--unclean" in each.message) for each in caplog.records] == [("INFO", False)]
        await asyncio.sleep(100)
        assert [(each.levelname, "--unclean" in each.message) for each in caplog.records[1:]] == [("WARNING", True)]
        running.cancel()

    caplog.set_level("INFO")
    run(main)
