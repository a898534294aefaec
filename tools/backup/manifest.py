"""The manifest of a backup: everything but the records, and the files that hold those.

Its first line is `blumfeld-backup <format> <SHA-256 of the rest>`, and the rest is JSON.
"""

import base64
import hashlib
import json
import re
import time
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, field, fields, replace
from io import BufferedIOBase
from typing import Any, Final, TypeVar

from client.offsets import OffsetAndMetadata
from cluster.ids import TopicIdPartition, TopicPartition, format_uuid, parse_uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot, image_of, snapshot_of
from cluster.metadata.topic_names import INTERNAL_TOPICS
from tools.copying.contents import GroupOffsets, only_partitions, user_partitions

T = TypeVar("T")

FORMAT: Final = 1
#: The format of a backup that lacks partitions. A reader of format 1 would call it complete.
PARTIAL_FORMAT: Final = 2
MAGIC: Final = b"blumfeld-backup "
BATCH_FILE_NAME: Final = re.compile(r"[0-9a-f]{24}\.log")
_FIRST_LINE: Final = re.compile(MAGIC + rb"([0-9]{1,9}) ([0-9a-f]{64})\n")
_FIRST_LINE_BYTES_MAX: Final = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchFile:
    """A file of whole batches, as the partition's leader had them. It is never changed."""

    name: str
    size_bytes: int
    sha256: str
    #: The offset after its last batch, and the leader epoch of that batch.
    end_offset: int
    leader_epoch: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionCopy:
    """The offsets from `start_offset` to `end_offset` (exclusive) of a partition. The files may begin earlier."""

    start_offset: int = 0
    end_offset: int = 0
    files: tuple[BatchFile, ...] = ()
    is_compacted: bool = False
    #: The size of the files after the last run that copied the whole partition.
    first_size_bytes: int = 0
    #: The producers whose last transaction is committed but has no marker. None if the files were not searched.
    unmarked_commits: tuple[int, ...] | None = None

    @property
    def size_bytes(self) -> int:
        return sum(file.size_bytes for file in self.files)


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    #: Identifies the cluster that was backed up.
    fingerprint: str
    #: When the end offsets were read, in ms since the Unix epoch.
    taken_ms: int
    metadata: MetadataImage
    #: One entry for each of `user_partitions(metadata)`.
    partitions: Mapping[TopicIdPartition, PartitionCopy]
    groups: Mapping[str, GroupOffsets]
    #: The partitions that were offline, also of internal topics. Their records or groups are those of an earlier run.
    skipped: frozenset[TopicPartition] = frozenset()
    #: The partitions that lack records which a group has yet to read, because they were deleted during the run.
    overtaken: frozenset[TopicPartition] = frozenset()
    #: Whether the cluster had a replay ledger that is left out, or that is older than the other topics.
    #: None if the manifest lacks the field.
    lacks_replays: bool | None = False
    #: The topic configs whose defaults the metadata lacks: those of the brokers' files, and the built-in retention.
    file_defaults: Mapping[str, str] = field(default_factory=dict)

    @property
    def size_bytes(self) -> int:
        return sum(copy.size_bytes for copy in self.partitions.values())

    @property
    def is_complete(self) -> bool:
        return not (self.skipped or self.overtaken)


def metadata_of_topics(metadata: MetadataImage, names: Collection[str]) -> MetadataImage:
    """Return the metadata without the other topics and their configs."""
    topic_ids = {name: topic_id for name, topic_id in metadata.topic_ids.items() if name in names}
    return replace(
        metadata,
        topic_ids=topic_ids,
        topics={topic_id: metadata.topics[topic_id] for topic_id in topic_ids.values()},
        configs={
            key: each for key, each in metadata.configs.items() if key[0] is not ResourceType.TOPIC or key[1] in names
        },
    )


def only_topics(manifest: Manifest, names: Collection[str]) -> Manifest:
    """Return the manifest without the other topics, their configs and their group offsets."""
    metadata = metadata_of_topics(manifest.metadata, names)
    partitions = dict(user_partitions(metadata))
    return replace(
        manifest,
        metadata=metadata,
        partitions={key: manifest.partitions[key] for key in partitions},
        groups=only_partitions(manifest.groups, set(partitions.values())),
        skipped=frozenset(key for key in manifest.skipped if key.topic in names or key.topic in INTERNAL_TOPICS),
        overtaken=frozenset(key for key in manifest.overtaken if key.topic in names),
    )


def render_manifest(manifest: Manifest) -> bytes:
    content = {
        "fingerprint": manifest.fingerprint,
        "taken_ms": manifest.taken_ms,
        "metadata": base64.b64encode(codec(MetadataSnapshot).encode(snapshot_of(manifest.metadata))).decode(),
        "partitions": [
            {"topic_id": format_uuid(key.topic_id), "partition": key.partition, **asdict(copy)}
            for key, copy in manifest.partitions.items()
        ],
        "groups": [
            {
                "group_id": group_id,
                "is_share": group.is_share,
                "offsets": [[*key, at.offset, at.metadata] for key, at in group.offsets.items()],
            }
            for group_id, group in manifest.groups.items()
        ],
        "skipped": sorted(manifest.skipped),
        "overtaken": sorted(manifest.overtaken),
        "lacks_replays": manifest.lacks_replays,
        "file_defaults": manifest.file_defaults,
    }
    body = json.dumps(content).encode() + b"\n"
    return b"%s%d %s\n%s" % (
        MAGIC,
        PARTIAL_FORMAT if manifest.skipped else FORMAT,
        hashlib.sha256(body).hexdigest().encode(),
        body,
    )


def parse_manifest(file: BufferedIOBase) -> Manifest:
    """Raises ValueError, with the reason, unless `file` holds a whole and consistent manifest."""
    first_line = _FIRST_LINE.match(file.readline(_FIRST_LINE_BYTES_MAX))
    if first_line is None:
        raise ValueError("it has no manifest header")
    if int(first_line[1]) not in (FORMAT, PARTIAL_FORMAT):
        raise ValueError(f"it has format {int(first_line[1])}, and this release reads up to format {PARTIAL_FORMAT}")
    digest = hashlib.sha256()
    while part := file.read(2**16):
        digest.update(part)
    if digest.hexdigest().encode() != first_line[2]:
        raise ValueError("its checksum does not match")
    file.seek(first_line.end())
    try:
        manifest = _manifest(json.loads(file.read()))
    except (KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"it is malformed ({type(error).__name__}: {error})") from None
    if manifest.partitions.keys() != {key for key, _ in user_partitions(manifest.metadata)}:
        raise ValueError("its partitions do not match its topics")
    return manifest


def _manifest(content: Any) -> Manifest:
    return Manifest(
        fingerprint=_typed(content["fingerprint"], str),
        taken_ms=_typed(content["taken_ms"], int),
        metadata=image_of(codec(MetadataSnapshot).decode(base64.b64decode(content["metadata"], validate=True))),
        partitions={
            TopicIdPartition(parse_uuid(_typed(item["topic_id"], str)), _typed(item["partition"], int)): _copy(item)
            for item in content["partitions"]
        },
        groups={_typed(item["group_id"], str): _group(item) for item in content["groups"]},
        skipped=_partitions(content.get("skipped", ())),
        overtaken=_partitions(content.get("overtaken", ())),
        lacks_replays=None if content.get("lacks_replays") is None else _typed(content["lacks_replays"], bool),
        file_defaults={key: _typed(it, str) for key, it in _typed(content.get("file_defaults", {}), dict).items()},
    )


def _partitions(items: Any) -> frozenset[TopicPartition]:
    return frozenset(TopicPartition(_typed(topic, str), _typed(number, int)) for topic, number in items)


def _copy(item: Any) -> PartitionCopy:
    files = tuple(BatchFile(**_plain_fields(BatchFile, each)) for each in item["files"])
    copy = PartitionCopy(files=files, **_plain_fields(PartitionCopy, item))
    if (producer_ids := item.get("unmarked_commits")) is not None:
        copy = replace(copy, unmarked_commits=tuple(_typed(each, int) for each in producer_ids))
    if not all(BATCH_FILE_NAME.fullmatch(file.name) for file in files):
        raise ValueError("it names a file that cannot belong to a backup")
    if not 0 <= copy.start_offset <= copy.end_offset or any(file.end_offset > copy.end_offset for file in files):
        raise ValueError("the offsets of a partition are out of order")
    return copy


def _group(item: Any) -> GroupOffsets:
    offsets = {
        TopicPartition(_typed(topic, str), _typed(number, int)): OffsetAndMetadata(_typed(at, int), _typed(text, str))
        for topic, number, at, text in item["offsets"]
    }
    return GroupOffsets(is_share=_typed(item["is_share"], bool), offsets=offsets)


def _plain_fields(cls: Any, item: Any) -> dict[str, Any]:
    """Return the values in `item` for the number, text and flag fields of the dataclass `cls`."""
    kinds: dict[str, Any] = {each.name: each.type for each in fields(cls)}
    return {name: _typed(item[name], kind) for name, kind in kinds.items() if kind in (int, str, bool)}


def _typed(value: object, kind: type[T]) -> T:
    if type(value) is not kind or (isinstance(value, int) and abs(value) >= 2**63):
        raise TypeError(f"a value is not a valid {kind.__name__}")
    return value


def utc_text(wall_ms: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(wall_ms // 1000))
