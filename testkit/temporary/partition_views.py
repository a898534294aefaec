"""Fetches each broker's view of the partitions and combines the views.

Brokers apply metadata changes at different times, so a single broker's view may be stale.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.ids import TopicPartition
from cluster.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponsePartition,
)
from testkit.local.readiness import send_request, send_with_login
from tools.waiting import run_in_thread

#: The first Metadata version with leader epochs, which all current brokers support.
_VERSION: Final = 7

View = Mapping[TopicPartition, MetadataResponsePartition]


def view_of(host: str, port: int, topic: str | None = None, login: Mapping[str, str] | None = None) -> View | None:
    """Return the partitions of `topic`, by default all, as a broker reports them, or None if it does not respond.

    `login` has the client settings for a secured cluster.
    """
    topics = None if topic is None else [MetadataRequestTopic(name=topic)]
    request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
    if login:
        response = run_in_thread(lambda: send_with_login(login, host, port, request, _VERSION))
    else:
        response = send_request(host, port, request, MetadataResponse, _VERSION)
    if response is None:
        return None
    return {
        TopicPartition(each.name or "", partition.partition_index): partition
        for each in response.topics
        for partition in each.partitions
    }


def leader_in(views: Iterable[View | None], topic: str, partition: int) -> int | None:
    """Return the leader according to the view with the highest leader epoch, or None if there is no known leader."""
    states = [view[key] for view in views if view is not None and (key := TopicPartition(topic, partition)) in view]
    latest = max(states, key=lambda each: each.leader_epoch, default=None)
    return None if latest is None or latest.leader_id < 0 else latest.leader_id


def can_commit(views: Iterable[View | None], failed: set[int], min_insync_replicas: int) -> bool:
    """Return whether each partition has enough in-sync replicas in all views, and none of those has failed."""
    return all(
        view is not None
        and all(
            failed.isdisjoint(each.isr_nodes)
            and len(each.isr_nodes) >= min(min_insync_replicas, len(each.replica_nodes))
            for each in view.values()
        )
        for view in views
    )


def out_of_sync(views: Iterable[View | None]) -> list[str]:
    """Return a description of each problem in any view: an unresponsive node, a shrunken ISR or a missing leader."""
    reasons: dict[str, None] = {}
    for view in views:
        if view is None:
            reasons["a node does not respond"] = None
            continue
        for (topic, partition), state in view.items():
            if missing := sorted(set(state.replica_nodes) - set(state.isr_nodes)):
                reasons[f"{topic}/{partition} has out-of-sync replicas {' '.join(map(str, missing))}"] = None
            elif state.leader_id < 0:
                reasons[f"{topic}/{partition} has no leader"] = None
    return list(reasons)
