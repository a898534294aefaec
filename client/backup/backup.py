"""Backs up a running cluster: takes a cut, copies the batches that the folder lacks, and commits the manifest.

If a log is compacted or truncated between the cut and its copy, the run takes another cut and copies what is new then.
"""

import errno
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from client.admin.admin import ConfigResource, ResourceType
from client.backup.calls import BackupAdmin
from client.backup.cut import Cut, take_cut
from client.backup.folder import Folder
from client.backup.manifest import (
    BackupError,
    Manifest,
    PartitionCopy,
    only_partitions,
    only_topics,
    user_partitions,
    user_topics,
)
from client.backup.partition_copier import PartitionCopier
from client.backup.progress import Progress, work_through
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.storage import FULL

_CUTS_MAX: Final = 10
#: A copy of a compacted log below this size is not replaced just because it has grown.
_COMPACTED_BYTES_MIN: Final = 64 * 2**20

_Copies = dict[TopicIdPartition, PartitionCopy]


class DeletedTopics(NamedTuple):
    """Topics of the previous backup that the cluster no longer has, and the folder that now holds them."""

    topics: set[str]
    path: Path


class BackupResult(NamedTuple):
    manifest: Manifest
    #: The size of the files that this run added.
    copied_bytes: int
    deleted: DeletedTopics | None


async def back_up(admin: BackupAdmin, folder: Folder, progress: Progress, *, full: bool = False) -> BackupResult:
    """With `full`, no file of the previous backup is reused. Raises BackupError, KafkaError and OSError."""
    fingerprint, metadata = await admin.export_metadata()
    await admin.check_releases()
    with folder.for_writing() as previous:
        if previous is not None and previous.fingerprint != fingerprint:
            raise BackupError(
                f"{folder.path} holds the backup of another cluster, with the id {previous.metadata.cluster_id} "
                f"(this one has {metadata.cluster_id}) -> choose a new folder"
            )
        try:
            manifest = await _copy(admin, folder, progress, None if full else previous)
            if manifest.fingerprint != fingerprint:
                raise BackupError("the bootstrap servers belong to more than one cluster -> name only one with -b")
            deleted = None if previous is None else _keep_deleted(folder, previous, manifest)
            folder.commit(manifest)
        except OSError as error:
            if error.errno not in (*FULL, errno.EFBIG):
                raise
            kept = "" if previous is None else "; its previous backup is still usable"
            raise BackupError(
                f"cannot write to {folder.path}: {error.strerror}{kept} -> free some space, and run this again"
            ) from None
    old = {file for copy in (previous.partitions.values() if previous else ()) for file in copy.files}
    new = (file for copy in manifest.partitions.values() for file in copy.files if file not in old)
    return BackupResult(manifest, sum(file.size_bytes for file in new), deleted)


def _keep_deleted(folder: Folder, previous: Manifest, manifest: Manifest) -> DeletedTopics | None:
    """The folder may hold the only copy of a topic that was deleted by mistake, so a run never removes one."""
    names = {
        name.topic
        for key, name in user_partitions(previous.metadata)
        if key not in manifest.partitions and previous.partitions[key].files
    }
    return DeletedTopics(names, folder.keep_deleted(only_topics(previous, names))) if names else None


async def _copy(admin: BackupAdmin, folder: Folder, progress: Progress, previous: Manifest | None) -> Manifest:
    progress.begin("reading the end offsets")
    cut = await take_cut(admin)
    copies = await _reusable_copies(admin, folder, cut, previous)
    for _ in range(_CUTS_MAX):
        outdated = await _copy_to(admin, folder, progress, cut, copies)
        if not outdated:
            return _manifest(cut, copies)
        progress.begin("reading the end offsets again")
        cut = await take_cut(admin)
    key, reason = next(iter(outdated.items()))
    raise BackupError(
        f"the logs changed during each of {_CUTS_MAX} attempts, last {key.topic}/{key.partition}: {reason} -> try "
        "again; for a compacted topic, raise min.compaction.lag.ms"
    )


async def _reusable_copies(admin: BackupAdmin, folder: Folder, cut: Cut, previous: Manifest | None) -> _Copies:
    """Return for each partition the copy that this run extends, which is empty if it must be copied whole."""
    resources = [ConfigResource(ResourceType.TOPIC, topic.name) for topic in user_topics(cut.metadata)]
    configs: dict[str, dict[str, str]] = {}
    described = await admin.describe_configs(resources, names=("cleanup.policy", "delete.retention.ms"))
    for resource, entries in described.items():
        if not isinstance(entries, KafkaError):
            configs[resource.name] = {entry.name: entry.value or "" for entry in entries}
        elif entries.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise entries
    copies = {}
    for key, name in user_partitions(cut.metadata):
        config = configs.get(name.topic, {})
        is_compacted = "compact" in config.get("cleanup.policy", "")
        copy = PartitionCopy()
        if previous is not None and key in previous.partitions and folder.has_files_of(previous.partitions[key]):
            copy = previous.partitions[key]
            age_ms, retention_ms = cut.taken_ms - previous.taken_ms, int(config.get("delete.retention.ms", 0))
            if (is_compacted or copy.is_compacted) and not can_extend_compacted(copy, age_ms, retention_ms):
                copy = PartitionCopy()
        copies[key] = replace(copy, is_compacted=is_compacted)
    return copies


def can_extend_compacted(copy: PartitionCopy, age_ms: int, delete_retention_ms: int) -> bool:
    """Return whether the copy of a compacted log may be extended instead of replaced.

    Compaction removes tombstones and transaction markers after `delete.retention.ms`. A copy that missed one would
    bring back a deleted key or aborted records. Half of that time is left for this run. A copy also keeps the records
    that compaction has removed since, so it is replaced once it has doubled.
    """
    has_doubled = copy.size_bytes > max(2 * copy.first_size_bytes, _COMPACTED_BYTES_MIN)
    return 0 <= age_ms < delete_retention_ms // 2 and not has_doubled


async def _copy_to(
    admin: BackupAdmin, folder: Folder, progress: Progress, cut: Cut, copies: _Copies
) -> Mapping[TopicPartition, str]:
    """Extend `copies` to the cut. Return the partitions that need a later cut, each with the reason."""
    partitions = list(user_partitions(cut.metadata))
    missing = 0
    for key, name in partitions:
        # Nothing is known about the policy of a topic that was created during this run.
        copy = copies.setdefault(key, PartitionCopy(is_compacted=True))
        missing += max(0, cut.ends[name].offset - max(copy.end_offset, cut.starts[name].offset))
    progress.begin("copying", missing)
    outdated = {}

    async def copy_partition(partition: tuple[TopicIdPartition, TopicPartition]) -> None:
        key, name = partition
        copier = PartitionCopier(admin, folder, progress, name, key.topic_id, copies[key])
        await copier.run(cut.starts[name].offset, cut.ends[name])
        copies[key] = copier.copy
        if copier.outdated:
            outdated[name] = copier.outdated

    await work_through(partitions, copy_partition)
    return outdated


def _manifest(cut: Cut, copies: _Copies) -> Manifest:
    partitions = {
        key: replace(copies[key], first_size_bytes=copies[key].first_size_bytes or copies[key].size_bytes)
        for key, _ in user_partitions(cut.metadata)
    }
    groups = only_partitions(cut.groups, cut.ends)
    return Manifest(
        fingerprint=cut.fingerprint, taken_ms=cut.taken_ms, metadata=cut.metadata, partitions=partitions, groups=groups
    )
