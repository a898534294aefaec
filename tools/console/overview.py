"""The API of the cluster page: the live state, faults for a local cluster, and the test load."""

import asyncio
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict
from typing import Any, Final

from client.admin.health import PartitionState
from tools.console.incidents import describe_incidents
from tools.console.session import Session
from tools.http.arguments import Arguments, BadRequest
from tools.monitor.snapshot import PartitionRow, Snapshot
from tools.monitor.timeline import Source

PAGE_SIZE: Final = 50
#: The state of a partition or topic while no broker responds.
UNKNOWN: Final = "unknown"
#: The columns by which partitions can be sorted.
_ORDERS: Final[dict[str, Callable[[PartitionRow], Any]]] = {
    "Partition": lambda row: (row.topic, row.partition),
    "Leader": lambda row: row.leader,
    "Epoch": lambda row: row.epoch,
    "High watermark": lambda row: row.high_watermark or 0,
    "Size": lambda row: row.size_bytes or 0,
    "State": lambda row: list(PartitionState).index(row.state),
}
_EVENTS_SHOWN: Final = 60
_INCIDENTS_SHOWN: Final = 10
_FAULTS: Final = ("kill", "stop", "pause", "cut")


async def status(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the verdict that every page shows."""
    monitor = await session.current_monitor()
    view: dict[str, Any] = {"bootstrap_servers": session.bootstrap_servers, "problems": [], "unchecked": []}
    view |= {"warnings": [], "advice": None, "stops_writes": False, "is_current": False, "read_only": session.read_only}
    view |= {"unwritable_partitions": 0, "accepts_some_writes": False}
    view["has_faults"] = not session.read_only and session.faults is not None and bool(session.faults.proxy_servers())
    if monitor.error is not None:
        return view | {"verdict": "unreachable", "problems": [session.format_error(monitor.error)]}
    if monitor.snapshot is None:
        return view | {"verdict": "connecting"}
    health, partitions = monitor.snapshot.health, monitor.snapshot.partitions
    return view | {
        "verdict": health.verdict(),
        "problems": health.problems(),
        "warnings": health.warnings(),
        "unchecked": health.unchecked(),
        "advice": health.advice(),
        "stops_writes": health.stops_writes,
        "unwritable_partitions": sum(row.state.stops_writes for row in partitions),
        "accepts_some_writes": any(not row.state.stops_writes and not row.internal for row in partitions),
        "is_current": not health.has_no_controller,
    }


async def overview(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the nodes, one page of partitions, the chart data, the timeline and the test load."""
    view = {"status": await status(session, arguments)}
    monitor = session.monitor
    processes = {} if session.nodes is None else session.nodes.process_states()
    snapshot = monitor.snapshot
    nodes = {node.id: asdict(node) for node in snapshot.nodes} if snapshot else {}
    test_load = session.load.view()
    incidents = monitor.timeline.incidents
    sentences = describe_incidents(incidents, [*session.load.earlier_runs, test_load])
    return view | {
        "time_ms": round(time.time() * 1000),
        "nodes": [
            nodes.get(node_id, {"id": node_id}) | {"process": processes.get(node_id)}
            for node_id in sorted({*nodes, *processes})
        ],
        "partitions": snapshot and partition_page(snapshot, arguments, is_stale=monitor.error is not None),
        "points": [asdict(point) for point in monitor.points if point.time_ms > arguments.number("since_ms", 0)],
        "events": [asdict(event) for event in reversed(monitor.timeline.events[-_EVENTS_SHOWN:])],
        "incidents": [
            {"time_ms": incident.time_ms, "text": text}
            for incident, text in reversed(list(zip(incidents, sentences, strict=True))[-_INCIDENTS_SHOWN:])
        ],
        "has_causes": monitor.has_history,
        "load": test_load,
    }


def partition_page(snapshot: Snapshot, arguments: Arguments, *, is_stale: bool = False) -> dict[str, Any]:
    """Return one page of the partitions that match the arguments, and their number by state.

    With `is_stale`, no broker responds any more, and every state is unknown.
    """
    hidden = 0
    if arguments.has("name"):
        rows = [row for row in snapshot.partitions if row.topic == arguments.text("name")]
    else:
        text, internal = arguments.text("filter", "").lower(), arguments.flag("internal")
        rows = [row for row in snapshot.partitions if (internal or not row.internal) and text in row.topic.lower()]
        if not internal and not is_stale:
            hidden = sum(row.internal and row.state is not PartitionState.OK for row in snapshot.partitions)
    states = Counter(UNKNOWN if is_stale else row.state for row in rows)
    if arguments.flag("problems") and not is_stale:
        rows = [row for row in rows if row.state is not PartitionState.OK]
    if (order := _ORDERS.get(arguments.text("sort", ""))) is not None:
        rows.sort(key=order, reverse=arguments.flag("descending"))
    page = min(arguments.number("page", 0), max(0, len(rows) - 1) // PAGE_SIZE)
    return {
        "states": states,
        "hidden_problems": hidden,
        "total": len(rows),
        "page": page,
        "page_size": PAGE_SIZE,
        "rows": [
            asdict(row) | ({"state": UNKNOWN} if is_stale else {})
            for row in rows[page * PAGE_SIZE : (page + 1) * PAGE_SIZE]
        ],
    }


async def node_action(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Kill, stop, start, pause, resume, cut off or reconnect a node of a local cluster."""
    node_id, action = arguments.number("node"), arguments.text("action")
    if session.nodes is None:
        raise BadRequest("nodes can be controlled only if `blumfeld up` started them: blumfeld console --dir DIR")
    if action not in session.nodes.actions:
        raise BadRequest(f"action must be one of {', '.join(session.nodes.actions)}")
    time_ms = round(time.time() * 1000)
    failure = await asyncio.to_thread(session.nodes.apply, action, node_id)
    if failure is not None:
        raise BadRequest(failure)
    title = f"you {session.nodes.actions[action]} node {node_id}"
    session.monitor.timeline.add(time_ms, Source.ACTION, title)
    if action in _FAULTS:
        session.monitor.timeline.add_fault(time_ms, node_id, title)
    session.monitor.hurry()
    return {}


async def start_load(session: Session, arguments: Arguments) -> dict[str, Any]:
    acks = arguments.text("acks", "all")
    if acks not in ("all", "1"):
        raise BadRequest("acks must be all or 1")
    session.load.start(acks)
    return {}


async def stop_load(session: Session, arguments: Arguments) -> dict[str, Any]:
    session.load.stop()
    return {}
