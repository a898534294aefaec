"""Lays out the screen of `blumfeld watch`. All text from the cluster is escaped and never parsed as markup."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final

from rich.console import Group
from rich.table import Table
from rich.text import Text

from cli.failures import format_error
from cli.output import count
from client.admin.health import ControllerState, PartitionState
from cluster.diagnostics.printable import one_line
from tools.monitor.monitor import Monitor
from tools.monitor.snapshot import IN_SERVICE, NodeRow, PartitionRow
from tools.monitor.timeline import Event

_STATE_STYLES: Final = {
    PartitionState.OK: "green",
    PartitionState.UNDER_REPLICATED: "yellow",
    PartitionState.UNREADABLE: "red",
    PartitionState.UNDER_MIN_ISR: "red",
    PartitionState.WRITES_STOPPED: "red",
    PartitionState.OFFLINE: "bold red",
}
_CHANGES_MAX: Final = 3
#: The lines of events when the height is not limited.
_EVENT_LINES: Final = 20


def screen(monitor: Monitor, topics: Collection[str], height: int | None) -> Group:
    """Return the whole screen, for a terminal with `height` lines or for unlimited output."""
    snapshot = monitor.snapshot
    assert snapshot is not None, "the first sample succeeded"
    header = _header(monitor)
    rows = [row for row in snapshot.partitions if (row.topic in topics if topics else not row.internal)]
    hidden, event_count = 0, _EVENT_LINES
    if height is not None:
        # Three blank lines, two table headers and one line for the count of hidden partitions.
        free = max(2, height - len(header) - len(snapshot.nodes) - 6)
        if len(rows) > free // 2:
            hidden = len(rows) - free // 2
            rows = sorted(rows, key=lambda row: row.state is PartitionState.OK)[: free // 2]
        event_count = free - len(rows)
    events = [line for event in monitor.timeline.events[-event_count:] for line in event_lines(event)]
    footer = [_line(f"and {count(hidden, 'more partition')}", "dim")] if hidden else []
    partitions = _partitions(rows) if rows else _line("no topics -> create one: blumfeld topic create orders", "dim")
    return Group(*header, "", _nodes(snapshot.nodes), "", partitions, *footer, "", *events[-event_count:])


def event_lines(event: Event) -> list[Text]:
    time = datetime.fromtimestamp(event.time_ms / 1000).strftime("%H:%M:%S.%f")[:-3]
    lines = [_line(f"{time}  {event.title}", "bold")]
    lines += [
        _line(f"{'':14}{change.text}").append(one_line(f"  {change.reason}".rstrip()), "dim")
        for change in event.changes[:_CHANGES_MAX]
    ]
    if more := len(event.changes[_CHANGES_MAX:]) + event.omitted:
        lines.append(_line(f"{'':14}and {count(more, 'more change')}", "dim"))
    return lines


def _line(text: str, style: str = "") -> Text:
    return Text(one_line(text), style, no_wrap=True, overflow="ellipsis")


def _header(monitor: Monitor) -> list[Text]:
    if monitor.error is not None:
        return [_line("unreachable; the last known state follows", "bold red"), _line(format_error(monitor.error))]
    assert monitor.snapshot is not None
    health = monitor.snapshot.health
    problems = health.problems()
    rate = monitor.points[-1].records_per_second
    facts = f"  {count(len(health.topics), 'topic')}, {count(len(health.partitions), 'partition')}"
    verdict = _line(health.verdict(), "bold red" if problems else "bold green")
    verdict.append(facts if rate is None else f"{facts}, {rate:,.0f} records/s", "not bold default")
    return [verdict, *(_line(f"  {problem}", "yellow") for problem in problems)]


def _table(*columns: str) -> Table:
    table = Table(box=None, pad_edge=False, header_style="dim")
    for column in columns:
        table.add_column(column, no_wrap=True)
    return table


def _nodes(nodes: Sequence[NodeRow]) -> Table:
    table = _table("NODE", "ADDRESS", "BROKER", "CONTROLLER", "LEADS", "HOLDS")
    controller_styles = {ControllerState.ACTIVE: "bold", ControllerState.DOWN: "red", None: ""}
    for node in nodes:
        table.add_row(
            str(node.id),
            _line(node.address or "-"),
            _line(node.broker or "-", "green" if node.broker in (IN_SERVICE, None) else "red"),
            _line(node.controller or "-", controller_styles.get(node.controller, "")),
            str(node.leads),
            str(node.holds),
        )
    return table


def _partitions(rows: Sequence[PartitionRow]) -> Table:
    table = _table("PARTITION", "LEADER", "EPOCH", "IN SYNC", "OUT OF SYNC", "HIGH WATERMARK", "STATE")
    for row in rows:
        behind = (f"{each.id}{f' (-{each.lag:,})' if each.lag else ''}" for each in row.replicas if not each.in_sync)
        table.add_row(
            _line(f"{row.topic}/{row.partition}"),
            "none" if row.leader < 0 else str(row.leader),
            str(row.epoch),
            ",".join(str(each.id) for each in row.replicas if each.in_sync) or "-",
            _line(", ".join(behind) or "-"),
            "?" if row.high_watermark is None else f"{row.high_watermark:,}",
            _line(row.state, _STATE_STYLES[row.state]),
        )
    return table
