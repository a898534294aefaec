"""An impaired leader is replaced by a better replica, and by no other."""

import asyncio

import pytest

from cluster.metadata.messages import Heartbeat, Impairments
from controller.balancing.leader_balancer import RebalanceSettings
from tests.fakes.virtual_loop import run
from tests.unit.controller.balancing.rig import _leader, _rig
from tests.unit.controller.world import incarnation

OUT = {"impairments": Impairments(is_out_of_descriptors=True)}
NO_STORE = {"impairments": Impairments(lacks_store=True)}


def leaders_during(phases, *, returns_to_preferred):
    """Return the leaders of each phase of heartbeats. Broker 2 leads at first, and broker 1 is preferred."""

    async def scenario():
        machine, rebalancer = _rig(RebalanceSettings(enabled=returns_to_preferred, blocked_link_ms=10**6))
        running = asyncio.ensure_future(rebalancer.run())
        rebalancer.activate(machine.image)
        for reports in phases:
            for each, fields in reports.items():
                sender = {"broker_id": each, "incarnation_id": incarnation(each), "broker_epoch": 0}
                rebalancer.on_heartbeat(Heartbeat(**sender, applied_offset=0, **fields))
            epoch = machine.image.topic("t").partitions[0].leader_epoch
            await asyncio.sleep(60)
            assert machine.image.topic("t").partitions[0].leader_epoch <= epoch + 1
            leaders.append(_leader(machine))
        running.cancel()

    leaders = []
    run(scenario)
    return leaders


@pytest.mark.parametrize(
    ("reports", "leader"),
    [
        ({1: {}, 2: OUT}, 1),
        ({1: OUT, 2: OUT}, 2),
        ({2: OUT}, 2),
        ({1: {"unreachable_brokers": (2,)}, 2: OUT}, 2),
        ({1: {}, 2: NO_STORE}, 2),
    ],
    ids=["one is impaired", "all are", "no heartbeat", "a blocked link", "not tiered"],
)
def test_a_successor_is_known_to_be_better(reports, leader):
    assert leaders_during([reports], returns_to_preferred=False) == [leader]


def test_a_preferred_leader_leads_unless_it_is_worse():
    phases = [{1: OUT, 2: {}}, {1: {}}, {1: OUT, 2: OUT}, {2: {}}]
    assert leaders_during(phases, returns_to_preferred=True) == [2, 1, 1, 2]
