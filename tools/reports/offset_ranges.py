"""Reads the start and end offsets of topics, from which record counts and lags follow."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from client.admin.admin import Admin
from client.network.metadata import TopicMetadata
from client.offsets import EARLIEST, LATEST
from cluster.errors import KafkaError
from cluster.ids import TopicPartition


@dataclass(frozen=True, slots=True)
class OffsetRanges:
    """Log start offsets and high watermarks. Those that could not be looked up are omitted."""

    starts: Mapping[TopicPartition, int]
    ends: Mapping[TopicPartition, int]

    def count(self, key: TopicPartition) -> int | None:
        """Return the number of offsets that a partition holds, or None if it is unknown."""
        return max(0, self.ends[key] - self.starts[key]) if key in self.starts and key in self.ends else None

    def total(self, topic: TopicMetadata) -> tuple[int | None, bool]:
        """Return the sum of the known counts, or None if there is none, and whether a count is missing."""
        counts = [self.count(TopicPartition(topic.name, number)) for number in topic.partitions]
        known = [each for each in counts if each is not None]
        return sum(known) if known else None, len(known) < len(counts)


async def read_ranges(admin: Admin, topics: Iterable[TopicMetadata], timeout_ms: int | None) -> OffsetRanges:
    async def look_up(keys: Iterable[TopicPartition], timestamp: int) -> dict[TopicPartition, int]:
        found = await admin.list_offsets(dict.fromkeys(keys, timestamp), timeout_ms=timeout_ms)
        return {key: each.offset for key, each in found.items() if not isinstance(each, KafkaError)}

    # A lookup in a partition without a leader would be retried until the timeout.
    led = [
        TopicPartition(topic.name, number)
        for topic in topics
        for number, partition in topic.partitions.items()
        if partition.leader_id >= 0
    ]
    # The starts are read first, so that a count is an upper bound also while records are added and deleted.
    starts = await look_up(led, EARLIEST)
    return OffsetRanges(starts, await look_up(starts, LATEST))
