"""Formats the output of `explain` as text. No I/O."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from itertools import groupby

from cli.explain.arguments import Subject
from cli.explain.leaders import Leaders
from client.admin.groups import RebalanceEvent
from client.admin.history import Decision
from cluster.diagnostics.printable import one_line


def format_time(timestamp_ms: int) -> str:
    return datetime.fromtimestamp(timestamp_ms / 1000).isoformat(sep=" ", timespec="milliseconds")


def format_decisions(decisions: Sequence[Decision]) -> str:
    """Format each cause with its time, and below it the changes that followed from it."""
    return "\n".join(map(one_line, _decision_lines(decisions)))


def _decision_lines(decisions: Sequence[Decision]) -> Iterator[str]:
    for (_, timestamp_ms, cause), changes in groupby(decisions, lambda d: (d.offset, d.timestamp_ms, d.cause)):
        yield f"{format_time(timestamp_ms)}  {cause}"
        for change in changes:
            yield f"    {change.text}{f'  [{change.rule}]' if change.rule else ''}"
            for broker_id, reason in change.rejected:
                yield f"        broker {broker_id} was passed over: {reason}"


def format_leaders(subject: Subject, at_ms: int, leaders: Leaders) -> str:
    if not leaders:
        return one_line(
            f"at {format_time(at_ms)} no leader of {subject} is recorded: it did not exist, or the history does not "
            "reach back that far"
        )
    lines = [
        one_line(f"    {subject.topic}/{number} {'had no leader' if leader is None else f'was led by broker {leader}'}")
        for number, leader in sorted(leaders.items())
    ]
    return "\n".join([f"at {format_time(at_ms)}", *lines])


def format_rebalances(events: Sequence[RebalanceEvent]) -> str:
    return "\n".join(
        one_line(f"{format_time(event.timestamp)}  generation {event.generation}: {event.text}") for event in events
    )
