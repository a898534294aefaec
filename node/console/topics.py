"""The API of the topic pages: list, describe, create and configure."""

from dataclasses import asdict
from itertools import groupby
from typing import Any, Final

from client.admin.admin import AlterOperation, ConfigChange, ConfigResource, ConfigSource, NewTopic, ResourceType
from client.admin.health import PartitionState
from client.admin.topic_defaults import with_safe_min_isr
from client.mirror.status import describe_mirrors
from client.reports.topics import describe_topic_view
from cluster.errors import KafkaError
from node.console.arguments import INT32_MAX, Arguments
from node.console.overview import UNKNOWN, partition_page
from node.console.session import Session

_DECISIONS_SHOWN: Final = 50


async def list_topics(session: Session, arguments: Arguments) -> dict[str, Any]:
    monitor = await session.current_monitor()
    snapshot = monitor.snapshot
    if snapshot is None and monitor.error is not None:
        raise monitor.error
    topics = []
    for name, group in groupby(snapshot.partitions if snapshot else (), key=lambda row: row.topic):
        rows = list(group)
        sizes = [row.size_bytes for row in rows if row.size_bytes is not None]
        state = max((row.state for row in rows), key=list(PartitionState).index)
        topics.append(
            {
                "name": name,
                "internal": rows[0].internal,
                "partitions": len(rows),
                "replicas": max(len(row.replicas) for row in rows),
                "size_bytes": sum(sizes) if len(sizes) == len(rows) else None,
                "state": state if monitor.error is None else UNKNOWN,
            }
        )
    return {"topics": topics}


async def partitions(session: Session, arguments: Arguments) -> dict[str, Any] | None:
    """Return a page of one topic's partitions, from the latest sample."""
    monitor = await session.current_monitor()
    snapshot = monitor.snapshot
    return partition_page(snapshot, arguments, is_stale=monitor.error is not None) if snapshot else None


async def describe_topic(session: Session, arguments: Arguments) -> dict[str, Any]:
    view = await describe_topic_view(session.admin, arguments.text("name"))
    mirror = (await describe_mirrors(session.admin, [view])).get(view.topic.name)
    return {
        "partitions": len(view.topic.partitions),
        "replicas": view.replication_factor,
        "guarantee": view.guarantee,
        "mirror": [] if mirror is None else mirror.describe(),
        "configs": [
            {"name": entry.name, "value": entry.value, "overridden": entry.source is ConfigSource.TOPIC}
            for entry in view.configs
        ],
    }


async def history(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the controller's latest decisions about a topic, newest first."""
    try:
        decisions = await session.admin.describe_history(topic=arguments.text("name"), limit=_DECISIONS_SHOWN)
    except KafkaError as error:
        return {"decisions": [], "error": session.format_error(error)}
    return {"decisions": [asdict(decision) for decision in reversed(decisions)]}


async def create(session: Session, arguments: Arguments) -> dict[str, Any]:
    name, replicas = arguments.text("name"), arguments.number("replicas", low=1, high=2**15 - 1)
    configs = {key: value or "" for key, value in arguments.texts("configs").items()}
    count = arguments.number("partitions", low=1, high=INT32_MAX)
    topic = NewTopic(name=name, partitions=count, replication_factor=replicas, configs=configs)
    await session.admin.create_topic(await with_safe_min_isr(session.admin, topic))
    await session.admin.wait_for_topic(name)
    session.monitor.hurry()
    return {}


async def configure(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Set config keys of a topic. A null value resets a key to its default."""
    changes = [
        ConfigChange(key, value, AlterOperation.DELETE if value is None else AlterOperation.SET)
        for key, value in arguments.texts("configs").items()
    ]
    await session.admin.alter_configs(ConfigResource(ResourceType.TOPIC, arguments.text("name")), changes)
    session.monitor.hurry()
    return {}
