"""Tells each failure of a broker in one sentence: who failed, who took over, the pause and the loss. No I/O."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from client.wording import count
from tools.monitor.timeline import Incident
from tools.verify.workload import NOTABLE_STALL_S

#: A stall belongs to an incident if it lasts into this time around the change of leaders.
_NEAR_MS: Final = 1000
#: The test load has reported the stalls of an incident after this time.
_REPORTED_MS: Final = 4000


def describe_incidents(incidents: Sequence[Incident], runs: Sequence[Mapping[str, Any]]) -> list[str]:
    """Both are oldest first. `runs` are views of the test load, which alone measures pauses and losses."""
    sentences = []
    for incident in incidents:
        effects = "how long writes paused and what was lost is unknown without the test load"
        if (run := next((each for each in runs if _is_during(incident, each)), None)) is not None:
            during = [each for each in incidents if _is_during(each, run)]
            effects = f"{_pause(incident, run)}; {_loss(run, len(during), is_last=incident is during[-1])}"
        sentences.append(f"{incident.cause}; {_takeover(incident)}; {effects}.")
    return sentences


def _is_during(incident: Incident, run: Mapping[str, Any]) -> bool:
    return bool(run.get("began_ms", incident.time_ms) < incident.time_ms <= run["ended_ms"])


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
        return f"the test load's writes paused for {'at least ' if is_open else ''}{duration_ms:,} ms"
    if load["ended_ms"] < incident.time_ms + _REPORTED_MS:
        return f"how long the test load's writes paused is unknown{' so far' if load['state'] == 'running' else ''}"
    return f"the test load's writes paused for less than {1000 * NOTABLE_STALL_S:.0f} ms"


def _loss(load: Mapping[str, Any], incidents: int, *, is_last: bool) -> str:
    """A run does not tell in which of its incidents it has lost a record, so only the last one has the number."""
    if load["lost"] and not is_last:
        return "the run's last incident shows what it lost"
    if load["lost"]:
        together = f" in its {incidents} incidents together" if incidents > 1 else ""
        so_far = "" if load["report"] else " so far"
        return f"its run lost {count(load['lost'], 'acknowledged record')}{together}{so_far}"
    if load["error"]:
        return "whether it lost records is unknown"
    return "it lost nothing" if load["report"] else "it has found no loss so far"
