"""A restore point: the groups' offsets and the ends of all stored partitions at one moment.

At that moment each transaction was committed in all its partitions or in none. A point is written only after the
store has every record below its ends, in segments of a tiered topic or in the pieces of a topic snapshot.
"""

import json
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt, frame
from cluster.bucket.state import SavedGroup, groups_from
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import ENABLE, is_set
from cluster.metadata.topic_names import INTERNAL_TOPICS, REPLAY_LEDGER, SCHEMAS
from cluster.seams import ObjectMissing


class Piece(NamedTuple):
    """A document with whole batches, which follow those of the previous piece."""

    name: str
    next_offset: int
    size: int


class PointLog(NamedTuple):
    start_offset: int = 0
    #: The first offset of the oldest open transaction, or `end_offset`.
    stable_offset: int = 0
    end_offset: int = 0
    #: False for a tiered partition, which has none of the fields below.
    is_copy: bool = False
    #: The leader epoch and the checksum of the last batch, which show whether a log still continues the topic snapshot.
    last_epoch: int = -1
    last_crc: int = 0
    pieces: tuple[Piece, ...] = ()


class Point(NamedTuple):
    """The empty point stands for the time before the first one."""

    taken_ms: int = 0
    #: By `key_text`.
    logs: Mapping[str, PointLog] = {}
    groups: Mapping[str, SavedGroup] = {}

    def piece_names(self) -> set[str]:
        return {piece.name for each in self.logs.values() for piece in each.pieces}


def key_text(key: TopicIdPartition) -> str:
    return f"{key.topic_id.hex()}/{key.partition}"


def key_of(text: str) -> TopicIdPartition:
    topic_id, _, partition = text.partition("/")
    return TopicIdPartition(Uuid(bytes.fromhex(topic_id)), int(partition))


def stored_topics(image: MetadataImage, patterns: tuple[str, ...]) -> set[str]:
    """Return the topics that are tiered or copied. `_schemas` has an object of its own, which follows each change.

    A new topic may get output before its tiering has begun, and is copied until then. The replay ledger
    describes the records of the other topics, so it is stored with any of them.
    """
    stored = {
        name
        for name in image.topic_ids.keys() - {*INTERNAL_TOPICS, SCHEMAS}
        if is_set(image.topic_config(name), ENABLE) or any(fnmatchcase(name, each) for each in patterns)
    }
    return stored | (image.topic_ids.keys() & {REPLAY_LEDGER}) if stored else stored


def render_point(point: Point) -> bytes:
    return json.dumps(point._asdict(), separators=(",", ":")).encode()


def parse_point(body: bytes) -> Point:
    """`body` has passed its checksum."""
    fields = json.loads(body)
    return Point(fields["taken_ms"], logs_from(fields["logs"]), groups_from(fields["groups"]))


def logs_from(rows: Mapping[str, Any]) -> dict[str, PointLog]:
    return {key: PointLog._make([*row[:-1], tuple(map(Piece._make, row[-1]))]) for key, row in rows.items()}


async def list_points(bucket: Bucket, cluster: str) -> list[tuple[int, str]]:
    """Return the number and the name of each point, the newest last. Raises StoreError."""
    directory = cluster + names.POINTS
    listed = [name for name in await bucket.children(directory) if name.endswith(names.POINT_SUFFIX)]
    return [(number, directory + name) for name in listed if (number := names.number_of(name)) is not None]


async def read_point(bucket: Bucket, name: str) -> Point | None:
    """Return None if the object is missing or corrupt. Raises StoreError."""
    try:
        return parse_point(await bucket.read(name))
    except (ObjectMissing, ObjectCorrupt):
        return None


async def list_copies(bucket: Bucket, cluster: str) -> dict[str, int]:
    """Return the size of the object of each piece. Raises StoreError."""
    return {name: size async for listed in bucket.walk(cluster + names.COPIES) for name, size in listed.items()}


def missing_pieces(log: PointLog, sizes: Mapping[str, int]) -> list[Piece]:
    return [each for each in log.pieces if sizes.get(each.name) != len(frame(each.name, b"")) + each.size]
