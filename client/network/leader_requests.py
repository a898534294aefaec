"""Sends one request to each leader of some partitions, and retries for the partitions whose leader is changing."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import TypeVar

from client.errors import failure
from client.network.client import Cluster
from client.network.connection import Connection
from client.network.retry import Deadline
from client.network.sent_changes import SentChanges
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

T = TypeVar("T")
#: The leader epochs of one leader's partitions, by topic and partition number.
LeaderEpochs = Mapping[str, Mapping[int, int]]


async def ask_leaders(
    cluster: Cluster,
    partitions: Collection[TopicPartition],
    ask: Callable[[Connection, LeaderEpochs], Awaitable[Mapping[TopicPartition, T | KafkaError]]],
    deadline: Deadline,
    retry_on: Collection[ErrorCode],
) -> dict[TopicPartition, T | KafkaError]:
    """Return each partition's result or error, in the order of the partitions. `ask` may raise KafkaError."""
    results: dict[TopicPartition, T | KafkaError] = {}

    def keep(partition: TopicPartition, result: T | KafkaError) -> None:
        # The last attempt has only the rest of the time, so its timeout says less than an earlier error.
        is_timeout = isinstance(result, KafkaError) and result.code is ErrorCode.REQUEST_TIMED_OUT
        if not (is_timeout and partition in results):
            results[partition] = result

    def retriable_errors() -> dict[TopicPartition, KafkaError]:
        return {key: each for key, each in results.items() if isinstance(each, KafkaError) and each.code in retry_on}

    async def ask_leader(leader_id: int, epochs: LeaderEpochs) -> None:
        try:
            # Each leader's task connects by itself, so that a silent broker delays only its own partitions.
            responses = await ask(await cluster.connection(leader_id), epochs)
            error: KafkaError = failure(
                ErrorCode.UNKNOWN_SERVER_ERROR, detail="the broker omitted this partition from its response"
            )
        except KafkaError as raised:
            responses, error = {}, raised
        for partition in (TopicPartition(topic, number) for topic, numbers in epochs.items() for number in numbers):
            keep(partition, responses.get(partition, error))

    async def attempt() -> None:
        by_leader: dict[int, dict[str, dict[int, int]]] = {}
        unresolved_partitions = sorted(retriable_errors() or partitions)
        cluster.expect(partition.topic for partition in unresolved_partitions)
        for partition in unresolved_partitions:
            try:
                leader_id, epoch = await cluster.find_leader(partition, deadline)
            except KafkaError as error:
                keep(partition, error)
            else:
                by_leader.setdefault(leader_id, {}).setdefault(partition.topic, {})[partition.partition] = epoch
        await asyncio.gather(*map(ask_leader, by_leader, by_leader.values()))
        if unresolved := retriable_errors():
            raise next(iter(unresolved.values()))

    changes = SentChanges()
    try:
        await cluster.retrying(attempt, deadline, retry_on, changes)
    except KafkaError as error:
        # The deadline passed. If it interrupted the first attempt, some partitions have no errors of their own.
        for partition in partitions:
            results.setdefault(partition, error)
    return changes.explain({partition: results[partition] for partition in sorted(partitions)})
