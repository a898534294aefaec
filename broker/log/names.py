"""The names of a log's files and directories. Those that Kafka has too are the same.

No I/O. The parsers return None for a name that they do not recognize.
"""

import re
from typing import Final

from cluster.ids import TopicPartition, Uuid
from cluster.storage import TEMPORARY_SUFFIX

LOG_SUFFIX: Final = ".log"
INDEX_SUFFIX: Final = ".index"
TIME_INDEX_SUFFIX: Final = ".timeindex"
TXN_INDEX_SUFFIX: Final = ".txnindex"
GAP_INDEX_SUFFIX: Final = ".gapindex"
SNAPSHOT_SUFFIX: Final = ".snapshot"
#: Appended to the file names of a removed segment.
DELETED_SUFFIX: Final = ".deleted"
#: The files of a segment, and all files that are named after its base offset.
SEGMENT_SUFFIXES: Final = (LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX, TXN_INDEX_SUFFIX, GAP_INDEX_SUFFIX)
ALL_SUFFIXES: Final = (*SEGMENT_SUFFIXES, SNAPSHOT_SUFFIX)

LEADER_EPOCH_CHECKPOINT: Final = "leader-epoch-checkpoint"
PARTITION_METADATA: Final = "partition.metadata"
RECOVERY_POINT_CHECKPOINT: Final = "recovery-point-offset-checkpoint"
HIGH_WATERMARK_CHECKPOINT: Final = "replication-offset-checkpoint"
LOG_START_CHECKPOINT: Final = "log-start-offset-checkpoint"
#: Lists the partitions that were ever compacted, whatever their current settings.
CLEANER_CHECKPOINT: Final = "cleaner-offset-checkpoint"
CHECKPOINTS: Final = (RECOVERY_POINT_CHECKPOINT, HIGH_WATERMARK_CHECKPOINT, LOG_START_CHECKPOINT, CLEANER_CHECKPOINT)
META_PROPERTIES: Final = "meta.properties"
CLEAN_SHUTDOWN: Final = ".kafka_cleanshutdown"
CATALOGS: Final = (".blumfeld-catalog", ".blumfeld-catalog.copy")
CATALOG_SEQUENCE: Final = ".blumfeld-sequence"
#: In the directory of a stray log, its former entry of the catalog.
STRAY_ENTRY: Final = ".blumfeld-entry"
JOURNAL: Final = ".blumfeld-journal"
LOCK: Final = ".lock"
#: The path of the log directory itself on its `Disk`.
ROOT: Final = ""

DIRECTORY_NAME_MAX: Final = 255

_SEGMENT_FILE: Final = re.compile(r"([0-9]{20})(\.[a-z]+)")
_STAGED_FILE: Final = re.compile(r"([0-9]{20})(\.[a-z]+)\.([0-9]{1,19})\.cleaned")
_PARTITION_DIRECTORY: Final = re.compile(r"([a-zA-Z0-9._-]{1,249})-(0|[1-9][0-9]{0,9})")
#: Releases before 0.6.0 kept a corrupt log as `-replacedN` while they fetched it again.
_DELETED_DIRECTORY: Final = re.compile(r"[a-zA-Z0-9._-]+\.[0-9a-f]{32}-(delete|replaced[0-9]+)")
_STRAY_DIRECTORY: Final = re.compile(r"([a-zA-Z0-9._-]+)-(0|[1-9][0-9]{0,9})\.([0-9a-f]{32})-stray")


def segment_file(base_offset: int, suffix: str) -> str:
    """Return the offset as twenty digits plus `suffix`, so that names sort by offset."""
    return f"{base_offset:020d}{suffix}"


def parse_segment_file(name: str) -> tuple[int, str] | None:
    """(base offset, suffix), or None for any other file."""
    match = _SEGMENT_FILE.fullmatch(name)
    return (int(match[1]), match[2]) if match else None


def staged_suffix(version: int) -> str:
    """Return what is appended to the file names of a segment until it replaces others."""
    return f".{version}.cleaned"


def parse_staged_file(name: str) -> tuple[int, str, int] | None:
    """(base offset, suffix, version), or None for any other file."""
    match = _STAGED_FILE.fullmatch(name)
    return (int(match[1]), match[2], int(match[3])) if match else None


def is_file_of_log(name: str) -> bool:
    """Return whether a broker gives this name to a file in the directory of a log."""
    name = name.removesuffix(TEMPORARY_SUFFIX).removesuffix(DELETED_SUFFIX)
    parsed = parse_segment_file(name) or parse_staged_file(name)
    return parsed[1] in ALL_SUFFIXES if parsed else name in (LEADER_EPOCH_CHECKPOINT, PARTITION_METADATA, STRAY_ENTRY)


def partition_directory(partition: TopicPartition) -> str:
    """Return the directory name. The topic name must be validated, as it becomes part of a path."""
    name = str(partition)
    assert _PARTITION_DIRECTORY.fullmatch(name), f"not a partition: {name!r}"
    return name


def parse_partition_directory(name: str) -> TopicPartition | None:
    """Return the partition that a directory name stands for, or None. The number follows the last dash."""
    match = _PARTITION_DIRECTORY.fullmatch(name)
    if match is None or match[1] in (".", ".."):
        return None
    return TopicPartition(match[1], int(match[2]))


def deleted_directory(partition: TopicPartition, topic_id: Uuid) -> str:
    """Return the directory name of a deleted partition: `topic-0.<hex>-delete`, at most 255 bytes long."""
    return _renamed(partition, topic_id, "delete")


def is_deleted_directory(name: str) -> bool:
    return _DELETED_DIRECTORY.fullmatch(name) is not None


def stray_directory(partition: TopicPartition, topic_id: Uuid) -> str:
    """Return the directory name of a partition that is not in the metadata: `topic-0.<hex>-stray`."""
    return _renamed(partition, topic_id, "stray")


def parse_stray_directory(name: str) -> tuple[TopicPartition, Uuid] | None:
    """Return the partition and topic id of a stray directory, or None. A very long topic name is truncated."""
    match = _STRAY_DIRECTORY.fullmatch(name)
    return None if match is None else (TopicPartition(match[1], int(match[2])), Uuid(bytes.fromhex(match[3])))


def _renamed(partition: TopicPartition, topic_id: Uuid, marker: str) -> str:
    suffix = f"-{partition.partition}.{topic_id.hex()}-{marker}"
    return partition.topic[: DIRECTORY_NAME_MAX - len(suffix)] + suffix
