"""Mutants that stay stuck while a fault lasts. `tests/sim/mutants.py` lists what must detect each."""

from broker.agreement.clock import AgreedClock
from broker.agreement.witnesses import Witnesses
from broker.maintenance.compactor import Compactor
from broker.replication.roles import LeaderRole
from client.admin.health import Health
from controller.balancing.leader_balancer import Rebalancer


def compaction_ignores_the_free_space(patch):
    patch.setattr(Compactor, "on_space", lambda self, *_, **__: None)


def a_leader_that_no_follower_reaches_keeps_leading(patch):
    patch.setattr(LeaderRole, "_needed_without_stream", lambda self, *_: {})


def a_leader_checks_timestamps_by_its_own_clock(patch):
    patch.setattr(AgreedClock, "set_origins", lambda self, origins: None)
    patch.setattr(Witnesses, "disputed_times", lambda self: [])


def an_unreachable_broker_gets_its_leaderships_back(patch):
    patch.setattr(Rebalancer, "on_heartbeat", lambda self, heartbeat: None)


def the_status_always_advises_to_wait(patch):
    patch.setattr(Health, "advice", lambda self: "wait until the replicas have caught up")
