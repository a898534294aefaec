"""A client that sends requests of several APIs on one connection without waiting for the responses.

S28: no response shows an older state than an earlier response of the same pipeline. The state is a partition's high
watermark within one leader epoch, its leader epoch, and the committed offset of the client's own group.
"""

import asyncio
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from client.errors import ClientError
from client.network.connection import Connection
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.list_offsets import LATEST, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
)
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.schema import Request
from tests.sim.simulator.clients import NAMES_ONLY, Client
from tests.sim.simulator.loop import Violation

COMPARED: Final = "responses compared with an earlier one of their pipeline"
_WAIT_MS: Final = 200
_PAUSE_S: Final = (0.2, 1.0)
_OFFSETS_VERSION_MAX: Final = 7

#: What a response shows: pairs of a subject and a number that never decreases.
Shown = Iterator[tuple[str, int]]
#: A request, its highest version, and the function that reads its response.
Step = tuple[Request[Any], int, Callable[[Any], Shown]]


class Pipeliner:
    """Only with `writes` does it produce, because the history of a run must know every record of its partitions."""

    def __init__(
        self, client: Client, partitions: list[TopicPartition], *, commits: bool, writes: bool = False
    ) -> None:
        self._client = client
        self._partitions = partitions
        self._group_id = f"group-of-{client.name}"
        self._steps = [self._fetch, self._list_offsets, self._metadata]
        self._steps += [self._commit, self._fetch_offset] * commits + [self._produce] * writes
        self._commit_count = 0
        #: The high watermark that was last seen, at which the next fetch waits.
        self._ends: dict[TopicPartition, int] = {}

    async def run(self) -> None:
        while True:
            await asyncio.sleep(self._client.random.uniform(*_PAUSE_S))
            partition = self._client.random.choice(self._partitions)
            try:
                await self.send_pipeline(partition)
            except ClientError:
                await self._client.pause()
            self._client.forget_leader(partition)

    async def send_pipeline(self, partition: TopicPartition) -> None:
        """Send some requests together to the leader of `partition`. Raises Violation and ClientError."""
        connection, leader = await self._client.leader(partition)
        chosen = self._client.random.choices(self._steps, k=self._client.random.randint(2, 6))
        steps = [step(partition, leader.epoch) for step in chosen]
        responses = await _call_together(connection, steps)
        newest: dict[str, tuple[int, str]] = {}
        for (request, _, read), response in zip(steps, responses, strict=True):
            for subject, number in read(response):
                if subject in newest:
                    self._client.world.observer.count(COMPARED)
                    earlier, api_name = newest[subject]
                    if number < earlier:
                        raise Violation(
                            f"S28: {api_name} showed the {subject} of {partition} at {earlier}, and the "
                            f"{request.api.name} behind it at {number}"
                        )
                newest[subject] = number, request.api.name

    def _end(self, partition: TopicPartition, error_code: int, offset: int) -> Shown:
        if error_code == ErrorCode.NONE:
            self._ends[partition] = offset
            yield "high watermark", offset

    def _fetch(self, partition: TopicPartition, epoch: int) -> Step:
        def read(response: Any) -> Shown:
            for topic in response.responses:
                yield from self._end(partition, topic.partitions[0].error_code, topic.partitions[0].high_watermark)

        item = FetchPartition(
            partition=partition.partition,
            current_leader_epoch=epoch,
            fetch_offset=self._ends.get(partition, 0),
            partition_max_bytes=1000,
        )
        topics = [FetchTopic(topic=partition.topic, partitions=[item])]
        return FetchRequest(max_wait_ms=_WAIT_MS, min_bytes=1, topics=topics), NAMES_ONLY, read

    def _list_offsets(self, partition: TopicPartition, epoch: int) -> Step:
        def read(response: Any) -> Shown:
            result = response.topics[0].partitions[0]
            return self._end(partition, result.error_code, result.offset)

        item = ListOffsetsPartition(partition_index=partition.partition, current_leader_epoch=epoch, timestamp=LATEST)
        topics = [ListOffsetsTopic(name=partition.topic, partitions=[item])]
        return ListOffsetsRequest(replica_id=-1, topics=topics), NAMES_ONLY, read

    def _produce(self, partition: TopicPartition, epoch: int) -> Step:
        def read(response: Any) -> Shown:
            result = response.responses[0].partition_responses[0]
            return self._end(partition, result.error_code, result.base_offset + 1)

        batch = build_batch([NewRecord(None, b"pipelined", self._client.clock.wall_ms())])
        data = [PartitionProduceData(index=partition.partition, records=batch)]
        topics = [TopicProduceData(name=partition.topic, partition_data=data)]
        return ProduceRequest(acks=-1, timeout_ms=_WAIT_MS, topic_data=topics), NAMES_ONLY, read

    def _metadata(self, partition: TopicPartition, epoch: int) -> Step:
        def read(response: Any) -> Shown:
            for each in response.topics[0].partitions:
                if each.partition_index == partition.partition:
                    yield "leader epoch", each.leader_epoch

        topics = [MetadataRequestTopic(name=partition.topic)]
        return MetadataRequest(topics=topics, allow_auto_topic_creation=False), NAMES_ONLY, read

    def _commit(self, partition: TopicPartition, epoch: int) -> Step:
        def read(offset: int, response: Any) -> Shown:
            if response.topics[0].partitions[0].error_code == ErrorCode.NONE:
                yield "committed offset", offset

        self._commit_count += 1
        item = OffsetCommitRequestPartition(partition_index=partition.partition, committed_offset=self._commit_count)
        topics = [OffsetCommitRequestTopic(name=partition.topic, partitions=[item])]
        request = OffsetCommitRequest(group_id=self._group_id, topics=topics)
        return request, _OFFSETS_VERSION_MAX, partial(read, self._commit_count)

    def _fetch_offset(self, partition: TopicPartition, epoch: int) -> Step:
        def read(response: Any) -> Shown:
            if response.error_code == ErrorCode.NONE:
                yield "committed offset", response.topics[0].partitions[0].committed_offset

        topics = [OffsetFetchRequestTopic(name=partition.topic, partition_indexes=[partition.partition])]
        return OffsetFetchRequest(group_id=self._group_id, topics=topics), _OFFSETS_VERSION_MAX, read


async def _call_together(connection: Connection, steps: list[Step]) -> list[Any]:
    calls = [connection.call(request, version_max=version_max) for request, version_max, _ in steps]
    responses = await asyncio.gather(*calls, return_exceptions=True)
    for response in responses:
        if isinstance(response, BaseException):
            raise response
    return responses
