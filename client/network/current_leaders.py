"""Finds the current leaders of topics, although a broker that is cut off still names itself.

A successor comes from the ISR and knows that it leads. So a leader is current if all members of its ISR report no
higher leader epoch. This works with any Kafka-compatible cluster.
"""

import asyncio
from collections.abc import Collection, Iterable
from functools import partial
from typing import Final

from client.network.client import Cluster
from client.network.metadata import NO_LEADER
from client.wording import join_ids
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse

_RESPONSE_TIMEOUT_MS: Final = 1500

#: For each partition whose leader may have been replaced, the members of its ISR that did not respond.
Unconfirmed = dict[TopicPartition, list[int]]


async def confirm_leaders(cluster: Cluster, topics: Collection[str]) -> Unconfirmed:
    """Bring the newest leaders of `topics` into the metadata cache. Raises KafkaError, also for an unknown topic."""
    deadline = cluster.deadline()
    cluster.expect(topics)
    for name in topics:
        await cluster.retrying(partial(cluster.topic, name, deadline), deadline)
    request = MetadataRequest(
        topics=[MetadataRequestTopic(name=name) for name in topics], allow_auto_topic_creation=False
    )
    responses: dict[int, MetadataResponse | None] = {}
    # A newer leader may have another ISR. Each round asks at least one more broker.
    while unasked := sorted({each for isr in _isrs(cluster, topics).values() for each in isr} - responses.keys()):
        results = await asyncio.gather(*(_ask(cluster, node_id, request) for node_id in unasked))
        responses.update(zip(unasked, results, strict=True))
        # The response that is applied last decides which brokers exist.
        for response in sorted(filter(None, responses.values()), key=_recency):
            cluster.metadata.apply(response)
    return {
        partition: silent
        for partition, isr in _isrs(cluster, topics).items()
        if (silent := [node_id for node_id in isr if responses[node_id] is None])
    }


def describe_unconfirmed(unconfirmed: Unconfirmed) -> str:
    """Return a warning about a result that was read from these leaders."""
    first = min(unconfirmed)
    others = f" and {len(unconfirmed) - 1:,} more" if len(unconfirmed) > 1 else ""
    silent = sorted({node_id for brokers in unconfirmed.values() for node_id in brokers})
    return (
        f"newer records may exist: the leader of {first.topic}/{first.partition}{others} may have been replaced, "
        f"as there is no response from {'brokers' if len(silent) > 1 else 'broker'} {join_ids(silent)}"
    )


def _isrs(cluster: Cluster, topics: Iterable[str]) -> dict[TopicPartition, tuple[int, ...]]:
    """Return the ISR of each partition that has a leader and a possible successor."""
    known = cluster.metadata.topics
    return {
        TopicPartition(name, number): partition.isr
        for name in topics
        if name in known
        for number, partition in known[name].partitions.items()
        if partition.leader_id != NO_LEADER and len(partition.isr) > 1
    }


async def _ask(cluster: Cluster, node_id: int, request: MetadataRequest) -> MetadataResponse | None:
    try:
        async with asyncio.timeout(_RESPONSE_TIMEOUT_MS / 1000):
            connection = await cluster.connection(node_id)
            response = await connection.call(request, timeout_ms=cluster.config.request_timeout_ms)
    except (KafkaError, TimeoutError):
        return None
    return response if response.brokers and not response.error_code else None


def _recency(response: MetadataResponse) -> int:
    return sum(partition.leader_epoch + 2 for topic in response.topics for partition in topic.partitions)
