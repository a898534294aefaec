"""Fetches the topic changes made by a local cluster's controllers and formats them with their causes.

Internal topics are omitted, because __consumer_offsets alone has fifty partitions.
"""

from datetime import datetime

from client.admin.admin import Admin
from client.admin.history import Decision
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.history import EVENTS_PER_QUERY_MAX
from testkit.local.cluster import HOST, LocalCluster
from testkit.local.secure_clients import client_settings

_TIMEOUT_MS = 5000


async def decisions(cluster: LocalCluster, since_ms: int) -> list[str]:
    """Return one line per change since the wall-clock time `since_ms`, oldest first. Raises KafkaError."""
    running = [node for node in cluster.nodes if node.pid is not None]
    if not running:
        raise KafkaError(ErrorCode.BROKER_NOT_AVAILABLE, "all nodes are down")
    servers = ",".join(f"{HOST}:{node.port}" for node in running)
    async with Admin({**(client_settings(cluster.directory) or {}), "bootstrap.servers": servers}) as admin:
        history = await admin.describe_history(limit=EVENTS_PER_QUERY_MAX, timeout_ms=_TIMEOUT_MS)
    return [
        format_decision(decision)
        for decision in history
        if decision.timestamp_ms >= since_ms and decision.topic is not None and decision.topic not in INTERNAL_TOPICS
    ]


def format_decision(decision: Decision) -> str:
    """Format a change, such as `12:00:01.500 orders/0: leader 1 → 2 (epoch 1), because broker 1 was fenced (...)`."""
    time = datetime.fromtimestamp(decision.timestamp_ms / 1000).time().isoformat(timespec="milliseconds")
    return f"{time} {decision.text}, because {decision.reason}"
