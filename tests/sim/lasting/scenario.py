"""Generates a seed with lasting faults. Its load is light, because it runs for minutes of virtual time."""

import random
from dataclasses import replace

from tests.sim.injection.schedule import Fault, FaultKind, LastingFault, LastingKind
from tests.sim.scenario import (
    GROUP_PROPERTIES,
    NODES,
    TRANSACTION_PROPERTIES,
    LastingPlan,
    Scenario,
    draw_copying,
    draw_group,
    draw_without_share_group,
)

#: A firewall rule names a port, so the port must be the same after a restart.
NODE_PORT = 9094
_HOUR_MS = 3_600_000
#: The default interval of the leader balance check. Only the seeds without groups and transactions wait so long.
_IDLE_S = 300.0
_PROPERTIES = {
    **GROUP_PROPERTIES,
    **TRANSACTION_PROPERTIES,
    "blumfeld.node.port": str(NODE_PORT),
    "blumfeld.disk.timeout.ms": "10000",
    "broker.heartbeat.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "5000",
    "log.cleaner.enable": "true",
    "log.cleaner.backoff.ms": "3000",
    "log.retention.check.interval.ms": "3000",
}
#: These faults can start a process twice a second, which takes much time and memory.
_RESTARTING = {LastingKind.RESTARTS, LastingKind.DEAD_DISK, LastingKind.FULL_DISK}
_ROLES = (("broker",), ("controller",), ("controller", "broker"), ("controller", "broker"))
_RESTARTS = (FaultKind.KILL_BROKER, FaultKind.KILL_CONTROLLER, FaultKind.KILL_NODE, FaultKind.STOP_BROKER)
_OUTAGES = (FaultKind.KILL_BROKER, FaultKind.STOP_BROKER, FaultKind.STOP_BROKER, FaultKind.PAUSE_BROKER)


def draw_lasting(seed: int, duration_s: float = 40.0) -> Scenario:
    """Consecutive seeds have each kind of lasting fault in turn, and every third has a second kind too."""
    drawn, rng = draw_without_share_group(seed, duration_s), random.Random(seed * 256_203_221 + 41)
    kinds = [list(LastingKind)[seed % len(LastingKind)]]
    if rng.random() < 1 / 3:
        kinds.append(rng.choice([kind for kind in LastingKind if kind not in kinds]))
    lasting = LastingPlan(
        faults=tuple(_fault(rng, kind) for kind in kinds),
        node=rng.choice((*NODES, None, None)),
        delay_s=rng.choice((0.0, 0.0, rng.uniform(0.0, 2.0), 10.0)),
        # With fewer in-sync replicas, the records that are given up by design would be violations.
        gives_up=rng.random() < 0.7 and all(topic.min_insync_replicas > 1 for topic in drawn.topics),
        restart=_restart(rng) if rng.random() < 1 / 2 else None,
    )
    # A second wrong clock would be the majority.
    faults = [fault for fault in drawn.faults if fault.kind is not FaultKind.CLOCK_JUMP]
    faults += _last_outages(rng, duration_s)
    group = replace(draw_group(rng, 0, (drawn.topics[0].name,)), members=2, static_members=0)
    groups, copying = rng.choice((((group,), None), ((), draw_copying(rng)), ((), None)))
    if not groups and copying is None and _RESTARTING.isdisjoint(kinds):
        lasting = replace(lasting, idle_s=_IDLE_S)
    return replace(
        drawn,
        lasting=lasting,
        properties=drawn.properties | _PROPERTIES,
        faults=tuple(sorted(faults, key=lambda fault: fault.at_s)),
        groups=groups,
        copying=copying,
        producers=1,
        idempotent_producers=1,
        consumers=0,
        committers=0,
        chores_s=None,
        pause_s=(0.5, 1.5),
        sync_s=min(drawn.sync_s, (0.0005, 0.005)),
        raft_heartbeat_ms=300,
    )


def _last_outages(rng: random.Random, duration_s: float) -> list[Fault]:
    """Return outages that go on until the lasting faults begin, so that these often meet small ISRs."""
    return [
        Fault(
            at_s=round(max(duration_s - rng.uniform(3, 7), 0), 3), kind=rng.choice(_OUTAGES), node=node, duration_s=10
        )
        for node in rng.sample(NODES, rng.choice((0, 0, 1, 2, 2, 3)))
    ]


def _restart(rng: random.Random) -> Fault:
    at_s, duration_s = round(rng.uniform(0.0, 25.0), 3), rng.choice((0.3, 4.0))
    return Fault(at_s=at_s, kind=rng.choice(_RESTARTS), node=rng.choice((1, 2)), duration_s=duration_s)


def _fault(rng: random.Random, kind: LastingKind) -> LastingFault:
    return LastingFault(
        kind=kind,
        roles=rng.choice(_ROLES),
        peers=rng.choice(((1,), (2,), (1, 2), (1, 2))),
        is_inward=rng.random() < 2 / 3,
        is_silent=rng.random() < 1 / 2,
        skew_ms=rng.choice((-1, -1, 1)) * rng.choice((2, 8 * 24)) * _HOUR_MS,
        life_s=rng.choice((0.3, 1.5, 4.0, 7.0)),
    )
