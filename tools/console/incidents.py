"""Tells each failure of a broker in one sentence: who failed, who took over, the pause and the loss. No I/O."""

from collections.abc import Mapping
from typing import Any, Final

from client.wording import count
from tools.monitor.timeline import Incident
from tools.verify.workload import NOTABLE_STALL_S

#: A stall belongs to an incident if it lasts into this time around the change of leaders.
_NEAR_MS: Final = 1000
#: The test load has reported the stalls of an incident after this time.
_REPORTED_MS: Final = 4000


def describe_incident(incident: Incident, load: Mapping[str, Any]) -> str:
    """`load` is the view of the latest test load, which alone measures pauses and losses."""
    if load.get("began_ms", incident.time_ms) < incident.time_ms <= load["ended_ms"]:
        effects = f"{_pause(incident, load)}; {_loss(load)}"
    else:
        effects = "how long writes paused and what was lost is unknown without the test load"
    return f"{incident.cause}; {_takeover(incident)}; {effects}."


def _takeover(incident: Incident) -> str:
    parts = []
    if successors := incident.successors:
        others = ", ".join(map(str, successors[:-1]))
        nodes = f"nodes {others} and {successors[-1]}" if others else f"node {successors[0]}"
        parts.append(f"{nodes} took over {count(incident.moved, 'partition')}")
    if incident.leaderless:
        parts.append(f"{count(incident.leaderless, 'partition')} had no leader afterwards")
    return ", and ".join(parts) or "no leader changed"


def _pause(incident: Incident, load: Mapping[str, Any]) -> str:
    stalls = [
        (duration_ms, began_ms + duration_ms)
        for _, began_ms, duration_ms in load["stalls"]
        if began_ms - _NEAR_MS <= incident.time_ms <= began_ms + duration_ms + _NEAR_MS
    ]
    if stalls:
        duration_ms, ended_ms = max(stalls)
        is_open = ended_ms >= load["ended_ms"] - 1000 * NOTABLE_STALL_S
        return f"the test load's writes paused for {'at least ' * is_open}{duration_ms:,} ms"
    if load["ended_ms"] < incident.time_ms + _REPORTED_MS:
        return f"how long the test load's writes paused is unknown{' so far' if load['state'] == 'running' else ''}"
    return f"the test load's writes paused for less than {1000 * NOTABLE_STALL_S:.0f} ms"


def _loss(load: Mapping[str, Any]) -> str:
    if load["lost"]:
        return f"its run lost {count(load['lost'], 'acknowledged record')}{'' if load['report'] else ' so far'}"
    if load["error"]:
        return "whether it lost records is unknown"
    return "it lost nothing" if load["report"] else "it has found no loss so far"
