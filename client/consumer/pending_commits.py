"""Keeps an earlier commit of a consumer from overwriting a later one. No I/O.

A commit in the background starts late, and any commit may be retried, so commits can reach the coordinator in any
order. Each attempt therefore sends, for its partitions, the offsets of the latest commit that was requested.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from weakref import WeakValueDictionary

from client.offsets import OffsetAndMetadata
from cluster.ids import ZERO_UUID, TopicPartition, Uuid


@dataclass
class _Latest:
    offset: OffsetAndMetadata
    topic_id: Uuid


class PendingCommit:
    """The partitions of one commit."""

    def __init__(self, entries: Mapping[TopicPartition, _Latest]) -> None:
        self._entries = entries

    def offsets(self) -> dict[TopicPartition, OffsetAndMetadata]:
        """Return the offsets for the next attempt."""
        return {partition: entry.offset for partition, entry in self._entries.items()}

    def topic_id(self, partition: TopicPartition) -> Uuid:
        """Return the topic in which the offset is meant, or zero for any topic of that name."""
        return self._entries[partition].topic_id


class PendingCommits:
    def __init__(self) -> None:
        #: An entry ends with the last commit that has its partition.
        self._latest: WeakValueDictionary[TopicPartition, _Latest] = WeakValueDictionary()

    def add(
        self, offsets: Mapping[TopicPartition, OffsetAndMetadata], topic_id: Callable[[TopicPartition], Uuid]
    ) -> PendingCommit:
        """Call this as soon as the commit is requested."""
        entries = {}
        for partition, offset in offsets.items():
            entries[partition] = entry = self._latest.setdefault(partition, _Latest(offset, ZERO_UUID))
            entry.offset, entry.topic_id = offset, topic_id(partition)
        return PendingCommit(entries)
