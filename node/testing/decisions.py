"""Fetches the topic changes made by a local cluster's controllers and formats them with their causes.

Internal topics are omitted, because __consumer_offsets alone has fifty partitions.
"""

import asyncio
from collections.abc import Sequence
from datetime import datetime

from client.admin.admin import Admin
from cluster.ids import Endpoint
from cluster.metadata.messages import HISTORY, HistoryItem, HistoryRequest, HistoryResponse
from cluster.metadata.records import (
    NO_LEADER,
    Cause,
    ConfigRecord,
    MetadataRecord,
    PartitionChangeRecord,
    PartitionRecord,
    RemoveTopicRecord,
    TopicRecord,
)
from cluster.metadata.serde import codec
from cluster.net.grpc_net import GrpcNet
from cluster.seams import Unavailable
from node.local.cluster import CONTROLLER_PORT_OFFSET, HOST, LocalCluster, LocalNode

_TIMEOUT_MS = 1500


async def decisions(cluster: LocalCluster, since_ms: int) -> list[str]:
    """Return one line per change since the wall-clock time `since_ms`, oldest first.

    All running controllers are queried, because any of them may lag. Raises KafkaError if no broker responds.
    """
    running = [node for node in cluster.nodes if node.pid is not None]
    async with Admin(bootstrap_servers=",".join(f"{HOST}:{node.port}" for node in running)) as admin:
        topics = [topic.name for topic in await admin.list_topics(timeout_ms=_TIMEOUT_MS)]
    net = GrpcNet("test")
    try:
        histories = await asyncio.gather(*(_history(net, node, topic) for node in running for topic in topics))
    finally:
        await net.stop()
    lines: dict[tuple[int, str], None] = {}
    for topic, items in histories:
        for item in items:
            if item.timestamp_ms >= since_ms:
                lines[item.offset, format_change(topic, item)] = None
    return [line for _, line in sorted(lines)]


async def _history(net: GrpcNet, node: LocalNode, topic: str) -> tuple[str, Sequence[HistoryItem]]:
    request = codec(HistoryRequest).encode(HistoryRequest(topic=topic, partition=-1))
    try:
        response = await net.call(Endpoint(HOST, node.port + CONTROLLER_PORT_OFFSET), HISTORY, request, _TIMEOUT_MS)
    except Unavailable:
        return topic, ()
    return topic, codec(HistoryResponse).decode(response).items


def format_change(topic: str, item: HistoryItem) -> str:
    """Format a change, such as `12:00:01.500 orders/0 leader 2, in sync 2 3: broker 1 was fenced (...)`."""
    time = datetime.fromtimestamp(item.timestamp_ms / 1000).isoformat(sep=" ", timespec="milliseconds")[11:]
    return f"{time} {_change(topic, item.change.record)}: {_reason(item.change.cause)}"


def _change(topic: str, record: MetadataRecord) -> str:
    match record:
        case TopicRecord():
            return f"{topic} is new"
        case RemoveTopicRecord():
            return f"{topic} is deleted"
        case ConfigRecord():
            return f"{topic} {record.key}={record.value}" if record.value is not None else f"{topic} {record.key} unset"
        case PartitionRecord() | PartitionChangeRecord():
            changes = [] if record.leader is None else [_leader(record.leader)]
            for name, brokers in (("replicas", record.replicas), ("in sync", record.isr), ("eligible", record.elr)):
                if brokers:
                    changes.append(f"{name} {' '.join(map(str, brokers))}")
            return f"{topic}/{record.partition} {', '.join(changes) or 'changed'}"
        case _:
            return f"{topic} {type(record).__name__}"


def _leader(broker_id: int) -> str:
    return "no leader" if broker_id == NO_LEADER else f"leader {broker_id}"


def _reason(cause: Cause) -> str:
    rejected = "; ".join(f"not {each.broker_id}, {each.reason}" for each in cause.rejected)
    details = "; ".join(filter(None, (cause.rule, rejected)))
    return f"{cause.event} ({details})" if details else cause.event
