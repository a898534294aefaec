"""What the brokers of a cluster tell their clients of its partitions, each by itself, and what follows from all of it.

Brokers learn of changes one after the other, so a program that asked only one of them may be told of yesterday.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.ids import TopicPartition
from cluster.wire.messages.metadata import MetadataRequest, MetadataResponse, MetadataResponsePartition
from node.local.readiness import ask

#: With the epochs of leaders; every broker that is in use knows it.
_VERSION: Final = 7

View = Mapping[TopicPartition, MetadataResponsePartition]


def view_of(host: str, port: int) -> View | None:
    """All partitions, as the broker at `host`:`port` tells of them; None when it does not answer."""
    response = ask(host, port, MetadataRequest(topics=None), MetadataResponse, _VERSION)
    if response is None:
        return None
    return {
        TopicPartition(topic.name or "", partition.partition_index): partition
        for topic in response.topics
        for partition in topic.partitions
    }


def leader_in(views: Iterable[View | None], topic: str, partition: int) -> int | None:
    """Who leads by the word of the broker that knows the latest epoch; None when nobody leads or is known to."""
    told = [view[found] for view in views if view is not None and (found := TopicPartition(topic, partition)) in view]
    latest = max(told, key=lambda each: each.leader_epoch, default=None)
    return None if latest is None or latest.leader_id < 0 else latest.leader_id


def out_of_sync(views: Iterable[View | None]) -> list[str]:
    """What keeps the cluster from being whole, in words: any broker may say so."""
    reasons: dict[str, None] = {}
    for view in views:
        if view is None:
            reasons["a node does not answer"] = None
            continue
        for (topic, partition), told in view.items():
            if missing := sorted(set(told.replica_nodes) - set(told.isr_nodes)):
                reasons[f"{topic}/{partition} lacks {' '.join(map(str, missing))}"] = None
            elif told.leader_id < 0:
                reasons[f"{topic}/{partition} has no leader"] = None
    return list(reasons)
