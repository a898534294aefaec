"""Controllers of different releases decide by the same rules, and notice if their results differ all the same."""

import asyncio
from dataclasses import replace
from itertools import product

import pytest

from cluster.metadata.commands import CommandEnvelope, ReserveProducerIds
from cluster.metadata.messages import CHANGE_VOTERS, ChangeVotersRequest
from cluster.metadata.releases import CURRENT, V0_6, V0_7
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import ControllerSnapshot
from cluster.rpc import controller_pb2
from controller.agreed_rules import agree_on_rules
from controller.decision_checksums import MARKER_FILE, DecisionsDiverged
from controller.machine import RulesUnknown
from controller.raft.barrier import StorageCorrupt
from tests.unit.controller.raft_controllers import scenario
from tests.unit.controller.world import World

OLDER, NEWER = CURRENT.rules - 1, CURRENT.rules + 1


@pytest.mark.parametrize("in_force", [V0_6.rules, V0_7.rules, CURRENT.rules])
def test_the_rules_exceed_no_announcement_and_rise_only_when_all_have_announced(in_force):
    for second, third, is_voter in product(*[(None, OLDER, CURRENT.rules, NEWER)] * 2, (True, False)):
        rules = agree_on_rules({1: NEWER, 2: second, 3: third}, (1, 2, 3) if is_voter else (1, 2), in_force).rules
        if second is None or third is None:
            assert rules <= in_force
        if is_voter:
            assert rules == min(NEWER, second or in_force, third or in_force)
        else:
            assert rules == min(NEWER, second or in_force, max(third or in_force, in_force))


@pytest.mark.long
def test_the_rules_stay_until_the_last_voter_is_upgraded(caplog):
    async def story(controllers):
        await controllers.start(1, 2, 3, rules=OLDER)
        for node_id in (1, 2):
            await controllers.kill(node_id)
            await controllers.start(node_id)
            assert await controllers.stamped_rules() == OLDER
        # A voter that is down may return with its earlier release, also if nobody remembers having heard it.
        await controllers.kill(1, 2, 3)
        await controllers.start(1, 2)
        assert await controllers.stamped_rules() == OLDER
        assert f"until controller 3 runs {CURRENT.name}" in caplog.text
        await controllers.start(3)
        assert await controllers.stamped_rules() == CURRENT.rules
        await controllers.kill(1, 2, 3)
        await controllers.start(1, 2)
        assert await controllers.stamped_rules() == CURRENT.rules
        await controllers.start(3, rules=OLDER)
        assert await controllers.stamped_rules() == OLDER

    scenario(story)


def test_a_controller_of_an_earlier_release_does_not_become_a_voter():
    async def story(controllers):
        await controllers.start(1, 2, 3)
        await controllers.start(4, rules=OLDER)
        assert await controllers.stamped_rules() == CURRENT.rules
        refusal = await controllers.call(CHANGE_VOTERS, ChangeVotersRequest(controller_id=4, is_addition=True))
        assert "controller 4 runs an earlier release" in refusal.message

    scenario(story)


@pytest.mark.parametrize("is_known_command", [True, False])
def test_a_voter_stops_at_newer_rules_and_applies_nothing(is_known_command):
    envelope = controller_pb2.CommandEnvelope.FromString(
        codec(CommandEnvelope).encode(
            CommandEnvelope(stamp=World(rules=CURRENT.rules).stamp(), command=ReserveProducerIds(next_producer_id=5000))
        )
    )
    envelope.stamp.rules = NEWER
    if not is_known_command:
        envelope.ClearField("command")

    async def story(controllers):
        await controllers.start(1, 2, 3)
        leader = controllers.leader
        proposing = asyncio.ensure_future(controllers.quorums[leader].propose(envelope.SerializeToString(), 1000))
        await asyncio.gather(proposing, asyncio.sleep(10), return_exceptions=True)
        assert leader in controllers.failures
        for node_id in list(controllers.failures):
            assert isinstance(controllers.failures.pop(node_id), RulesUnknown)
        assert {machine.image.next_producer_id for machine in controllers.machines.values()} == {0}

    scenario(story)


def test_a_snapshot_keeps_the_rules_in_force_and_one_with_newer_rules_is_refused():
    def with_rules(world, rules):
        snapshots = codec(ControllerSnapshot)
        return snapshots.encode(replace(snapshots.decode(world.machine.snapshot()), rules=rules))

    world, other = World(rules=V0_6.rules), World()
    other.machine.restore(world.machine.snapshot())
    assert other.machine.rules_in_force == V0_6.rules
    with pytest.raises(ValueError, match="rules of a release after"):
        other.machine.restore(with_rules(world, NEWER))
    # Earlier releases do not store their rules.
    for level, rules in ((CURRENT.level, V0_7.rules), (V0_6.level, V0_6.rules)):
        world = World(rules=V0_6.rules, level=level)
        world.start(1)
        other.machine.restore(with_rules(world, None))
        assert other.machine.rules_in_force == rules


@pytest.mark.long
@pytest.mark.parametrize("is_leader", [True, False])
def test_the_controller_that_a_majority_contradicts_stops(is_leader, caplog):
    async def story(controllers):
        await controllers.start(1, 2, 3)
        leader = controllers.leader
        follower, absent = sorted({1, 2, 3} - {leader})
        odd = leader if is_leader else follower
        machine = controllers.machines[odd]
        machine._image = replace(machine.image, next_producer_id=9000)
        await controllers.kill(absent)
        await controllers.submit(ReserveProducerIds(next_producer_id=5000))
        await asyncio.sleep(5)
        assert controllers.failures == {}
        assert caplog.text.count("differently") == 2
        await controllers.start(absent)
        assert isinstance(controllers.failures.pop(odd), DecisionsDiverged)

    scenario(story)


def test_a_controller_that_was_stopped_rejoins_only_without_its_metadata():
    async def story(controllers):
        await controllers.start(1, 2, 3)
        odd = min({1, 2, 3} - {controllers.leader})
        machine = controllers.machines[odd]
        machine._image = replace(machine.image, next_producer_id=9000)
        await controllers.submit(ReserveProducerIds(next_producer_id=5000))
        await asyncio.sleep(5)
        assert isinstance(controllers.failures.pop(odd), DecisionsDiverged)
        await controllers.kill(odd)
        for _ in range(2):
            with pytest.raises(StorageCorrupt, match=r"wrong-metadata.*delete its directory __cluster_metadata"):
                await controllers.start(odd)
        assert [each for each, disk in controllers.disks.items() if disk.exists(MARKER_FILE)] == [odd]
        del controllers.disks[odd]
        await controllers.start(odd)
        assert controllers.machines[odd].image == controllers.machines[controllers.leader].image

    scenario(story)
