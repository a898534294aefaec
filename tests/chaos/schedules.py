"""Runs the simulation's fault schedules on the real nodes of a lab, with the same grammar and seeds.

Faults overlap as they do in the simulation, and a fault on a stopped node has no effect. Faults that only the
simulation supports (a crash after N disk writes) are omitted from generated schedules and rejected in given ones.
"""

import heapq
import os
import signal
import time
from collections.abc import Callable, Sequence
from itertools import count
from typing import Final

from tests.chaos.lab import NODES, Lab
from tests.chaos.network import CLIENTS, Cut
from tests.sim.injection.schedule import Fault, FaultKind, Target
from tests.sim.scenario import draw

#: The fault kinds that a lab can inject without the LD_PRELOAD library.
KINDS: Final = (
    FaultKind.KILL_BROKER,
    FaultKind.KILL_NODE,
    FaultKind.KILL_ALL,
    FaultKind.STOP_BROKER,
    FaultKind.POWER,
    FaultKind.POWER_ALL,
    FaultKind.PAUSE_BROKER,
    FaultKind.PAUSE_NODE,
    FaultKind.CUT,
    FaultKind.CUT_ONE_WAY,
    FaultKind.ISOLATE,
    FaultKind.FULL_DISK,
)

Undo = Callable[[], None]


def generate_faults(seed: int, duration_s: float) -> tuple[Fault, ...]:
    """Generate the faults of a seed, omitting those that a lab cannot inject."""
    return tuple(fault for fault in draw(seed, duration_s).faults if fault.kind in KINDS)


def run_schedule(lab: Lab, faults: Sequence[Fault], topic: str) -> None:
    """Inject and undo each fault at its scheduled time. Return when the last one has ended."""
    unknown = sorted({str(fault.kind) for fault in faults if fault.kind not in KINDS})
    assert not unknown, f"not supported for real processes: {unknown}"
    started = time.monotonic()
    order = count()
    agenda: list[tuple[float, int, Fault | Undo]] = [(fault.at_s, next(order), fault) for fault in faults]
    heapq.heapify(agenda)
    while agenda:
        at_s, _, what = heapq.heappop(agenda)
        time.sleep(max(0.0, started + at_s - time.monotonic()))
        if not isinstance(what, Fault):
            what()
            continue
        undo = _inject(lab, what, topic)
        if undo is not None:
            heapq.heappush(agenda, (time.monotonic() - started + what.duration_s, next(order), undo))


def _inject(lab: Lab, fault: Fault, topic: str) -> Undo | None:
    """Inject a fault and return a function that undoes it, or None if there is nothing to undo."""
    node = _node_of(lab, fault, topic)
    nodes = [node] if fault.kind not in (FaultKind.KILL_ALL, FaultKind.POWER_ALL) else list(NODES)
    nodes = [each for each in nodes if lab.is_running(each)]
    if not nodes:
        return None
    match fault.kind:
        case FaultKind.KILL_NODE | FaultKind.KILL_ALL:
            lab.kill(*nodes)
            return lambda: _launch(lab, nodes)
        case FaultKind.POWER | FaultKind.POWER_ALL:
            lab.cut_power(*nodes)
            return lambda: lab.restore_power(*nodes)
        case FaultKind.KILL_BROKER:
            return _signal_broker(lab, node, signal.SIGKILL)
        case FaultKind.STOP_BROKER:
            return _signal_broker(lab, node, signal.SIGTERM)
        case FaultKind.PAUSE_BROKER:
            return _signal_broker(lab, node, signal.SIGSTOP)
        case FaultKind.PAUSE_NODE:
            lab.pause(node)
            return lambda: _resume(lab, node)
        case FaultKind.FULL_DISK:
            lab.disks[node].fill()
            return lab.disks[node].free_space
        case _:
            cuts = _cuts(fault, node)
            lab.network.cut(*cuts)
            return lambda: lab.network.join(*cuts)


def _node_of(lab: Lab, fault: Fault, topic: str) -> int:
    """Return the node that a fault targets. Fall back to the first node if the cluster cannot name it right now."""
    if fault.target is Target.LEADER:
        found = lab.partitions(topic)[0][0] if any(map(lab.is_running, NODES)) else -1
        return found if found in NODES else fault.node
    return fault.node


def _launch(lab: Lab, nodes: Sequence[int]) -> None:
    lab.launch(*(node for node in nodes if not lab.is_running(node)))


def _resume(lab: Lab, node: int) -> None:
    if lab.is_running(node):
        lab.resume(node)


def _signal_broker(lab: Lab, node: int, number: signal.Signals) -> Undo | None:
    """Signal a node's broker process. A broker that exits needs no undo here."""
    try:
        pid = lab.broker_pid(node)
    except KeyError:
        return None
    os.kill(pid, number)
    return (lambda: _resume(lab, node)) if number is signal.SIGSTOP else None


def _cuts(fault: Fault, node: int) -> list[Cut]:
    if fault.kind is FaultKind.ISOLATE:
        others = [other for other in NODES if other != node]
    else:
        other = CLIENTS if fault.other.startswith("client") else int(fault.other.removeprefix("node-"))
        # The fault's other end may be the leader itself; use the next node then.
        others = [other if other != node else node % len(NODES) + 1]
    cuts = [Cut(node, other) for other in others]
    if fault.kind is not FaultKind.CUT_ONE_WAY:
        cuts += [Cut(other, node) for other in others]
    return cuts
