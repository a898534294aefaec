"""Deletes objects of the store, for one of a closed list of reasons. No other module may; see `tests/test_tidy.py`.

A deletion can take effect long after its call. So each condition, once it is true of a name, stays true for ever.
`text` completes the logged sentence "... are deleted, because".
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteSegment
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import RemoteLog
from cluster.seams import StoreError


@dataclass
class BelowStart:
    text = "their records are below the log start offset"
    #: The partition's. The segments of an earlier cluster lie elsewhere.
    directory: str
    remote: RemoteLog
    by_directory: Mapping[str, RemoteSegment]

    def allows(self, name: str) -> bool:
        segment = self.by_directory.get(self.directory + name.rpartition("/")[0] + "/")
        return segment is not None and segment.next_offset <= self.remote.start_offset


@dataclass
class Unlisted:
    """A later commit adds only names with a higher sequence. So even a deposed leader deletes nothing needed."""

    text = "the committed manifest does not list them"
    #: A partition's directory of manifests, pages or segments.
    directory: str
    sequence: int
    #: All objects and directories there that the commit `sequence` refers to.
    referenced: Collection[str]

    def allows(self, name: str) -> bool:
        child, slash, _ = name.partition("/")
        number = names.number_of(child)
        return number is not None and number <= self.sequence and self.directory + child + slash not in self.referenced


@dataclass
class SwitchedOff:
    text = "tiered storage is switched off for their topic"
    directory: str
    remote: RemoteLog

    def allows(self, name: str) -> bool:
        return name == names.RESTORED and not self.remote.is_enabled


@dataclass
class TopicDeleted:
    """Only a recorded deletion counts. A topic that the metadata does not know may be newer than the metadata."""

    text = "their topic is deleted"
    image: MetadataImage
    topic_id: Uuid

    def __post_init__(self) -> None:
        self.directory = names.cluster_directory(self.image) + names.TOPICS + names.topic_directory(self.topic_id)

    def allows(self, name: str) -> bool:
        return self.topic_id in self.image.removed_topic_ids


@dataclass
class Superseded:
    text = "a later version has been written and read back"
    directory: str
    version: int

    def allows(self, name: str) -> bool:
        number = names.number_of(name)
        return f"/{names.STATE}" in self.directory and number is not None and number < self.version


@dataclass
class InNoPoint:
    """A point has only pieces with its own number, and those of the newest point at the time when it was begun.

    So the older pieces of every point from `number` on are in a point `number - 1` that was written before any point
    `number`. That holds even if two brokers take points at once.
    """

    text = "neither of the two newest restore points has them"
    directory: str
    #: The newest point of a listing, and the pieces of all listed points from `number - 1` on.
    number: int
    referenced: Collection[str]

    def allows(self, name: str) -> bool:
        number = names.number_of(name.rpartition("/")[2])
        is_older = number is not None and number < self.number
        return self.directory.endswith(names.COPIES) and is_older and self.directory + name not in self.referenced


@dataclass
class EarlierEpoch:
    text = "their broker has started again"
    directory: str
    #: The broker's id and its present epoch, as in a name.
    own: str

    def allows(self, name: str) -> bool:
        (broker_id, _, epoch), (own_id, _, own_epoch) = name.partition("-"), self.own.partition("-")
        is_earlier = not epoch.isdecimal() or int(epoch) < int(own_epoch)
        return self.directory.endswith(names.BROKERS) and broker_id == own_id and is_earlier


@dataclass
class HistoryGivenUp:
    """The one condition that can end: the version of a document may be used again. But no record is in a document."""

    text = "an operator has given up the history that wrote them"
    directory: str

    def allows(self, name: str) -> bool:
        return (self.directory + name).partition("/")[2].startswith((names.STATE, names.TOPICS))


ObjectReason = (
    BelowStart | Unlisted | SwitchedOff | TopicDeleted | Superseded | InNoPoint | EarlierEpoch | HistoryGivenUp
)


async def delete_objects(bucket: Bucket, candidates: Iterable[str], reason: ObjectReason) -> None:
    """Delete those of the objects that lie below the reason's directory and meet its condition. Raises StoreError."""
    directory = reason.directory
    allowed = [name for name in candidates if name.startswith(directory) and reason.allows(name[len(directory) :])]
    if allowed and bucket.deletion_ban and not isinstance(reason, EarlierEpoch | HistoryGivenUp):
        raise StoreError(bucket.deletion_ban)
    await bucket.delete(allowed, reason.text)


async def sweep(bucket: Bucket, reason: ObjectReason) -> None:
    """Like `delete_objects`, for all objects below the directory."""
    async for listed in bucket.walk(reason.directory):
        await delete_objects(bucket, listed, reason)
