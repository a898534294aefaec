"""Keeps an earlier commit of a consumer from overwriting a later one. No I/O.

A commit in the background starts late, and any commit may be retried, so commits can reach the coordinator in any
order. Each attempt therefore sends, for its partitions, the offsets of the latest commit that was requested.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from weakref import WeakValueDictionary

from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition

#: Returns the offsets for the next attempt of one commit.
PendingCommit = Callable[[], Mapping[TopicPartition, OffsetAndMetadata]]


@dataclass
class _Latest:
    offset: OffsetAndMetadata


class PendingCommits:
    def __init__(self) -> None:
        #: An entry ends with the last commit that has its partition.
        self._latest: WeakValueDictionary[TopicPartition, _Latest] = WeakValueDictionary()

    def add(self, offsets: Mapping[TopicPartition, OffsetAndMetadata]) -> PendingCommit:
        """Call this as soon as the commit is requested."""
        entries = {}
        for partition, offset in offsets.items():
            entries[partition] = entry = self._latest.setdefault(partition, _Latest(offset))
            entry.offset = offset
        return lambda: {partition: entry.offset for partition, entry in entries.items()}
