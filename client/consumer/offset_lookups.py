"""The consumer's methods that ask the cluster about topics and offsets. They need no assignment, and move no position.

Source: KIP-79 (offsets for times).
"""

from collections.abc import Collection, Mapping

from client.arguments import INT64_MAX, check_by_partition, check_integer, check_name, check_partitions
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.offsets import EARLIEST, LATEST, OffsetAndTimestamp, list_offsets
from cluster.errors import KafkaError
from cluster.ids import TopicPartition


class OffsetLookups:
    """A base class of `Consumer`."""

    _cluster: Cluster
    _isolation_level: int

    async def partitions_for(self, topic: str, *, timeout_ms: int | None = None) -> TopicMetadata:
        """Return a topic's metadata. Raises KafkaError, also for a missing topic, which it never creates."""
        check_name("topic", topic)
        deadline = self._cluster.deadline(timeout_ms)
        return await self._cluster.retrying(lambda: self._cluster.topic(topic, deadline), deadline)

    async def beginning_offsets(
        self, partitions: Collection[TopicPartition], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, int]:
        """Return the first offset of each partition. Raises KafkaError if any partition fails."""
        offsets = await self._list_offsets(
            dict.fromkeys(check_partitions("partitions", partitions), EARLIEST), timeout_ms
        )
        return {partition: offset.offset for partition, offset in offsets.items()}

    async def end_offsets(
        self, partitions: Collection[TopicPartition], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, int]:
        """Return the offset after each partition's last readable record. Raises KafkaError if any partition fails."""
        offsets = await self._list_offsets(
            dict.fromkeys(check_partitions("partitions", partitions), LATEST), timeout_ms
        )
        return {partition: offset.offset for partition, offset in offsets.items()}

    async def offsets_for_times(
        self, times: Mapping[TopicPartition, int], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, OffsetAndTimestamp | None]:
        """Return each partition's first offset with a timestamp at or after the given one (ms since the epoch).

        The result is None if there is no such record. Raises KafkaError if any partition fails.
        """
        checked = {
            partition: check_integer("each value of times", time, -INT64_MAX)
            for partition, time in check_by_partition("times", times).items()
        }
        offsets = await self._list_offsets(checked, timeout_ms)
        return {partition: offset if offset.offset >= 0 else None for partition, offset in offsets.items()}

    async def _list_offsets(
        self, requested: Mapping[TopicPartition, int], timeout_ms: int | None
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        results = await list_offsets(
            self._cluster, requested, self._isolation_level, self._cluster.deadline(timeout_ms)
        )
        offsets = {}
        for partition, result in results.items():
            if isinstance(result, KafkaError):
                raise result
            offsets[partition] = result
        return offsets
