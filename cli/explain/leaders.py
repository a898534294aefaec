"""Derives from the history of decisions who led the partitions of a topic at a past time. No I/O."""

from collections.abc import Mapping, Sequence

from client.admin.history import Decision

#: The leader of each partition; None if it had none.
Leaders = dict[int, int | None]


def leaders_after(decisions: Sequence[Decision]) -> Leaders:
    """Return the leaders that one topic's `decisions` resulted in."""
    leaders: Leaders = {}
    for decision in decisions:
        if decision.kind == "topic":
            leaders.clear()
        elif decision.partition is not None:
            leaders[decision.partition] = decision.leader
    return leaders


def leaders_before(decisions: Sequence[Decision], current: Mapping[int, int | None]) -> Leaders:
    """Return the leaders before `decisions`, which must be all decisions about one topic from some time until now.

    A partition is omitted if it did not exist then, or if the decisions do not tell its leader.
    """
    leaders = dict(current)
    for decision in reversed(decisions):
        if decision.kind == "topic":
            leaders.clear()
        elif decision.partition is not None and decision.previous_leader is None:
            leaders.pop(decision.partition, None)
        elif decision.partition is not None:
            leaders[decision.partition] = decision.previous_leader
    return leaders
