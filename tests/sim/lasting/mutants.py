"""Mutants that stay stuck while a fault lasts. `tests/sim/mutation/mutants.py` lists what must detect each."""

from dataclasses import replace

from broker.clocks import AgreedClock
from broker.maintenance.compactor import Compactor
from broker.replication.roles import LeaderRole
from client.admin.health import Health
from controller.balancing import leader_balancer
from controller.balancing.leader_balancer import Rebalancer
from tests.sim.injection.schedule import LastingFault, LastingKind
from tests.sim.lasting.scenario import draw_lasting


def seeds_with(kind):
    """Return a function that draws the n-th seed with this kind of fault."""
    kinds = list(LastingKind)
    return lambda number, _duration_s: draw_lasting(number * len(kinds) + kinds.index(kind), 10.0)


def seeds_with_a_hidden_broker(number, duration_s):
    """No other node reaches the broker's port, and leaders are balanced often."""
    drawn = seeds_with(LastingKind.BROKER_PORT)(number, duration_s)
    lasting = replace(drawn.lasting, faults=(LastingFault(kind=LastingKind.BROKER_PORT),), idle_s=0.0)
    return replace(
        drawn, lasting=lasting, properties=drawn.properties | {"leader.imbalance.check.interval.seconds": "3"}
    )


def compaction_ignores_the_free_space(patch):
    patch.setattr(Compactor, "on_space", lambda self, *_, **__: None)


def no_leadership_leaves_a_blocked_link(patch):
    patch.setattr(leader_balancer, "choose_successors", lambda *_: {})


def a_leader_that_no_follower_reaches_keeps_leading(patch):
    no_leadership_leaves_a_blocked_link(patch)
    patch.setattr(LeaderRole, "_needed_without_stream", lambda self, *_: {})


def a_leader_checks_timestamps_by_its_own_clock(patch):
    patch.setattr(AgreedClock, "set_origins", lambda self, origins: None)


def an_unreachable_broker_gets_its_leaderships_back(patch):
    patch.setattr(Rebalancer, "on_heartbeat", lambda self, heartbeat: None)


def the_status_always_advises_to_wait(patch):
    patch.setattr(Health, "advice", lambda self: "wait until the replicas have caught up")
