"""One log directory: the logs of many partitions, and the files that describe them all.

This module handles the lock, meta.properties, the clean shutdown marker, the checkpoints and the manifest, and creating
and deleting partition directories. The replica manager decides which partitions belong here. Calls that return no job
may block, and are meant for startup, shutdown and rare events. Source: KIP-112 (directories), KIP-858 (directory ids),
KIP-966 (broker epoch in the clean shutdown file).
"""

import errno
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import count
from typing import Final

from broker.log import clean_stop, names
from broker.log.checkpoints import (
    CHECKPOINT_SIZE_MAX,
    MetaProperties,
    parse_clean_shutdown,
    parse_meta_properties,
    parse_offsets,
    render_clean_shutdown,
    render_meta_properties,
    render_offsets,
)
from broker.log.config import LogConfig
from broker.log.damage import StoredLog
from broker.log.files import FileCache
from broker.log.manifest import Manifest, parse_manifest, relist, render_manifest
from broker.log.partition_log import PartitionLog
from broker.log.recovery import (
    LoadContext,
    create_directory,
    create_files,
    empty_log,
    load_log,
    load_topic_id,
    open_unloaded,
)
from broker.log.replaced_logs import ReplacedLogs
from broker.log.scan import FileMissing, LogCorrupt
from broker.log.segments import SegmentList
from broker.log.state_file import StateFile, ValueT
from broker.log.summaries import LogSummary, parse_summaries, render_summaries
from broker.log.unsynced import FlushPlan
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.seams import Disk, File, Job
from cluster.storage import (
    FULL,
    OUT_OF_DESCRIPTORS,
    TEMPORARY_SUFFIX,
    read_file,
    read_optional_file,
    remove_directory,
    replace_file,
    restore_file,
)

_SMALL_FILE_MAX: Final = 64 * 1024
#: The errors of a log whose files somebody has deleted. At a shutdown, the manifest leaves that to the next start.
VANISHED: Final = (FileNotFoundError, FileMissing)

Offsets = Mapping[TopicPartition, int]
OffsetCheckpoint = StateFile[Offsets]


class WrongDirectory(Exception):
    """The directory belongs to another cluster, node or process, or its owner cannot be determined."""


class LogDir:
    """Created by `open_log_dir`. Holds the directory lock until `close`."""

    def __init__(self, disk: Disk, lock: File, meta: MetaProperties, previous_broker_epoch: int | None) -> None:
        self.disk = disk
        self.meta = meta
        #: The broker epoch at the last shutdown if that was clean. None otherwise, and on the first start.
        self.previous_broker_epoch = previous_broker_epoch
        self.logs: dict[TopicPartition, PartitionLog] = {}
        #: Partitions that could not be loaded, until they are repaired or deleted.
        self.corrupt: dict[TopicPartition, LogCorrupt] = {}
        #: Their segments.
        self._unloaded: dict[TopicPartition, StoredLog] = {}
        #: The checkpointed high watermark of each log that was loaded without committed records. The checkpoint keeps
        #: that value until the replica manager removes the entry, so that another restart does not hide the loss.
        self.shortened: dict[TopicPartition, int] = {}
        #: The corrupt logs to load although segments are missing, because no replica has those.
        self._accepts_missing: set[TopicPartition] = set()
        #: Called when a checkpoint cannot be written because the disk is full. It may free space for a second attempt.
        self.on_disk_full: Callable[[OSError], None] = lambda error: None
        found = disk.listdir("")
        #: Directories of deleted partitions that have not been removed yet, and whether their removal has begun.
        self._deleted: dict[str, bool] = dict.fromkeys(filter(names.is_deleted_directory, found), False)
        #: Directories of stray logs, by partition number and topic id. Only the user removes them.
        self.strays: dict[tuple[int, Uuid], str] = {
            (stray[0].partition, stray[1]): name
            for name in found
            if (stray := names.parse_stray_directory(name)) is not None
        }
        self._lock = lock
        self.files = FileCache(disk)
        self.replaced = ReplacedLogs(self.files, found)
        empty = Manifest(0, {})
        self.manifest = StateFile(disk, names.MANIFEST, empty, parse_manifest, render_manifest, self._with_reserves)
        #: The entries for the next manifest.
        self._listed = dict(self.manifest.stored.logs)
        self.files.removals = self.manifest.stored.removals
        self.recovery_points = self._open_checkpoint(names.RECOVERY_POINT_CHECKPOINT)
        #: These may name deleted partitions, and offsets past the log end.
        self.high_watermarks = self._open_checkpoint(names.HIGH_WATERMARK_CHECKPOINT)
        self.log_starts = self._open_checkpoint(names.LOG_START_CHECKPOINT)
        #: Where compaction resumes in each log. This also records which logs may have offset gaps.
        self.clean_ends = self._open_checkpoint(names.CLEANER_CHECKPOINT)
        self._checkpoints = (self.recovery_points, self.high_watermarks, self.log_starts, self.clean_ends)
        #: For each new log whose files a job creates, its topic id and that job, which returns the logs it has made.
        self._prepared: dict[TopicPartition, tuple[Uuid, Job[set[TopicPartition]]]] = {}
        #: A spare descriptor, closed when the process has run out of them: see `_with_reserves`.
        self._spare = disk.open(names.META_PROPERTIES)
        self._closed = False

    def _open_checkpoint(self, name: str) -> OffsetCheckpoint:
        return StateFile(self.disk, name, {}, parse_offsets, render_offsets, self._with_reserves)

    def load(self, config_for: Callable[[TopicPartition], LogConfig]) -> None:
        """Load every partition directory into `logs`, or into `corrupt` if it is damaged.

        The files of corrupt logs are not changed, and unknown names are ignored.
        """
        clean = self.previous_broker_epoch is not None
        summaries = _take_summaries(self.disk, self.previous_broker_epoch)
        parsed = ((names.parse_partition_directory(name), name) for name in self.disk.listdir(names.ROOT))
        found = [partition for partition, name in parsed if partition is not None and self.disk.is_dir(name)]
        for partition in found:
            self._load(partition, config_for(partition), clean=clean, summary=summaries.get(partition))
        flushed = (partition for partition, offset in self.recovery_points.stored.items() if offset > 0)
        deleted_stems = set(map(names.deleted_directory_stem, self._deleted))
        for partition in sorted({*flushed, *self.manifest.stored.logs}.difference(found)):
            if not self._was_removed(partition, deleted_stems):
                # Do not create an empty log here: it would be mistaken for the complete one.
                self._load(partition, config_for(partition), clean=False)
        for partition in found:
            if not self.has(partition):
                self._forget_earlier_logs(partition)
            elif self._deleted:
                self._rename_deleted_predecessor(partition, self.topic_id_of(partition))

    def _was_removed(self, partition: TopicPartition, deleted_stems: set[str]) -> bool:
        """Return whether the directory of a log is absent on purpose, although the files here still name the log."""
        listed = self.manifest.stored.logs.get(partition)
        if listed is None or listed.topic_id == ZERO_UUID:
            return names.deleted_directory_stem(names.deleted_directory(partition, ZERO_UUID)) in deleted_stems
        is_stray = (partition.partition, listed.topic_id) in self.strays
        return is_stray or names.deleted_directory(partition, listed.topic_id) in self._deleted

    def _load(
        self,
        partition: TopicPartition,
        config: LogConfig,
        *,
        clean: bool,
        summary: LogSummary | None = None,
        may_have_gaps: bool = False,
    ) -> None:
        directory, manifest = names.partition_directory(partition), self.manifest.stored
        listed = manifest.logs.get(partition)
        if listed is not None:
            topic_id = load_topic_id(self.disk, directory) if summary is None else summary.topic_id
            listed = listed if topic_id in (listed.topic_id, ZERO_UUID) else None
        context = LoadContext(
            config=config,
            clean=clean,
            recovery_point=self.recovery_points.stored.get(partition, 0),
            log_start_offset=self.log_starts.stored.get(partition, 0),
            clean_end_offset=self.clean_ends.stored.get(partition, 0 if may_have_gaps else None),
            summary=summary,
            listed=listed,
            removals=manifest.removals,
            high_watermark=self.high_watermarks.stored.get(partition, 0),
            accepts_missing=partition in self._accepts_missing,
            on_recovery_point_lowered=self._before_truncation,
            before_gaps=self._on_gaps,
        )
        try:
            if summary is None and not self.disk.is_dir(directory):
                raise FileMissing(directory)
            log = load_log(self.files, partition, context)
        except LogCorrupt as error:
            self.corrupt[partition] = error
            self._unloaded[partition] = open_unloaded(self.files, directory, context.expected, error)
            return
        self._accepts_missing.discard(partition)
        if log.topic_id == ZERO_UUID and log.log_end_offset == 0:
            # Power was lost before its topic id was written. The log is created again when it is needed.
            log.close()
            self.files.discard_directory(log.directory)
            remove_directory(self.disk, log.directory)
            return
        if log.log_end_offset < context.high_watermark:
            self.shortened[partition] = context.high_watermark
        self.logs[partition] = log
        log.close_idle_file()

    def create_partition(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> PartitionLog:
        """Create an empty log. Remove a corrupt log of this name with `delete_partition` first.

        After an OSError no files of the log remain. It is a FileExistsError if the directory is another log's, whose
        name differs only in a way that the file system ignores.
        """
        assert partition not in self.logs, f"{partition} exists already"
        if not self._take_prepared(partition, topic_id):
            self.release_name(partition)
            create_files(self.disk, partition, topic_id)
        self._rename_deleted_predecessor(partition, topic_id)
        log = self.logs[partition] = empty_log(
            self.files,
            partition,
            topic_id,
            config,
            self._before_truncation,
            self._on_gaps,
        )
        return log

    def prepare_partitions(self, partitions: Mapping[TopicPartition, Uuid]) -> Job[set[TopicPartition]]:
        """Create the files of new logs beside the loop, as far as that works.

        When the job is done, call `create_partition` for those that are still needed, and then `discard_prepared`.
        Raises WouldBlock, and starts no job, while an earlier log has one of the names.
        """
        for partition in partitions:
            self.files.without_blocking(partial(self.release_name, partition))
        job = self.disk.start_in_order(partial(_create_all, self.disk, dict(partitions)))
        self._prepared = {partition: (topic_id, job) for partition, topic_id in partitions.items()}
        return job

    def _take_prepared(self, partition: TopicPartition, topic_id: Uuid | None) -> bool:
        """Return whether a job has created the files of this log. Those of another topic are removed."""
        prepared_id, job = self._prepared.pop(partition, (None, None))
        if job is None or partition not in job.finish():
            return False
        if prepared_id != topic_id:
            remove_directory(self.disk, names.partition_directory(partition))
        return prepared_id == topic_id

    def discard_prepared(self) -> None:
        for partition in tuple(self._prepared):
            self._take_prepared(partition, None)

    def release_name(self, partition: TopicPartition) -> None:
        """Wait until nothing on the disk has the name of a log that is to be created. Raises WouldBlock."""
        self.files.settle_path(names.partition_directory(partition))
        self._forget_earlier_logs(partition)

    def _forget_earlier_logs(self, partition: TopicPartition) -> None:
        """Drop the checkpoints' and the manifest's entries for an earlier log of this name.

        They do not apply to a new log. Those of all deleted logs go at once, as more logs are usually created next.
        """
        for checkpoint in self._checkpoints:
            checkpoint.require(lambda offsets: partition not in offsets, self._of_existing_logs)
        self._listed.pop(partition, None)
        self.manifest.require(
            lambda manifest: partition not in manifest.logs,
            lambda manifest: manifest._replace(logs=self._of_existing_logs(manifest.logs)),
        )

    def _rename_deleted_predecessor(self, partition: TopicPartition, topic_id: Uuid) -> None:
        """Rename the deleted directory of an earlier log of this partition. `_was_removed` would take it for this log.

        The manifest lists the new log only after a sync of the root directory, which includes the rename.
        """
        directory = names.deleted_directory(partition, topic_id)
        if directory in self._deleted:
            self._delete_as_replaced(directory, partition.partition, topic_id)
            if not self._deleted[directory]:
                del self._deleted[directory]

    def _of_existing_logs(self, entries: Mapping[TopicPartition, ValueT]) -> Mapping[TopicPartition, ValueT]:
        return {partition: entry for partition, entry in entries.items() if self.has(partition)}

    def has(self, partition: TopicPartition) -> bool:
        """Return whether there is a log for `partition`, loaded or corrupt."""
        return partition in self.logs or partition in self.corrupt

    def delete_partition(self, partition: TopicPartition, topic_id: Uuid) -> str:
        """Close the log and have its directory renamed, if it exists. Return the new name.

        The checkpoints and the manifest must be written before that directory is removed.
        """
        target = self._unused_deleted_name(partition, topic_id)
        self._close_and_rename(partition, target, may_defer=True)
        self._deleted[target] = False
        return target

    def _delete_as_replaced(self, directory: str, number: int, topic_id: Uuid) -> None:
        """Have `directory` removed under a name that cannot pass for that of the log that has replaced it."""
        target = self._unused_deleted_name(TopicPartition("replaced", number), _following_id(topic_id, 1))
        self._deleted[target] = False
        self.files.discard_directory(directory)
        self.files.defer(names.ROOT, (directory, target), partial(_rename_if_present, self.disk, directory, target))

    def _unused_deleted_name(self, partition: TopicPartition, topic_id: Uuid) -> str:
        ids = (_following_id(topic_id, number) for number in count())
        return next(name for each in ids if (name := names.deleted_directory(partition, each)) not in self._deleted)

    def topic_id_of(self, partition: TopicPartition) -> Uuid:
        """Return the topic id of the log stored for `partition`, or ZERO_UUID if it is unknown."""
        log = self.logs.get(partition)
        if log is not None:
            return log.topic_id
        if partition not in self.corrupt:
            return ZERO_UUID
        topic_id = load_topic_id(self.disk, names.partition_directory(partition))
        listed = self.manifest.stored.logs.get(partition)
        return listed.topic_id if topic_id == ZERO_UUID and listed is not None else topic_id

    def belongs_to(self, partition: TopicPartition, topic_id: Uuid) -> bool:
        """Return whether the log stored for `partition` has this topic id, or none that can be read."""
        return self.topic_id_of(partition) in (topic_id, ZERO_UUID)

    def may_have_records(self, partition: TopicPartition) -> bool:
        """Return whether the log stored for `partition` has, or may have had, records."""
        log = self.logs.get(partition)
        if log is not None:
            return log.log_end_offset > 0
        return partition in self.corrupt and self.disk.exists(names.partition_directory(partition))

    def move_to_stray(self, partition: TopicPartition) -> str:
        """Close the log and durably rename its directory to a stray name, which is returned."""
        topic_id = self.topic_id_of(partition)
        while (partition.partition, topic_id) in self.strays:
            # Logs whose topic id is unreadable all have ZERO_UUID, so find an unused id for the name.
            topic_id = _following_id(topic_id, 1)
        directory = self.strays[partition.partition, topic_id] = names.stray_directory(partition, topic_id)
        self._close_and_rename(partition, directory, may_defer=False)
        return directory

    def restore_stray(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> bool:
        """Load the stray log of `partition` into `logs` or `corrupt`. Return whether there was one."""
        directory = self.strays.pop((partition.partition, topic_id), None)
        if directory is None or not self.disk.exists(directory):
            return False
        self.files.settle_path(names.partition_directory(partition))
        self.disk.rename(directory, names.partition_directory(partition))
        self.disk.fsync_dir("")
        self._load(partition, config, clean=False, may_have_gaps=True)
        return True

    def _close_and_rename(self, partition: TopicPartition, target: str, *, may_defer: bool) -> None:
        """Close the log, and rename its directory to `target` if it exists."""
        if not self.has(partition):
            return
        log = self.logs.pop(partition, None)
        self._unloaded.pop(partition, None)
        self._accepts_missing.discard(partition)
        self.shortened.pop(partition, None)
        self.corrupt.pop(partition, None)
        directory = names.partition_directory(partition)
        if log is not None:
            log.close()
        self.files.discard_directory(directory)
        self.files.defer(names.ROOT, (directory, target), partial(_rename_if_present, self.disk, directory, target))
        if log is None or not may_defer:
            # Sync the rename first. Without its recovery point, the next start would truncate a damaged log.
            self.files.settle(names.ROOT)
            self._with_reserves(lambda: self.disk.fsync_dir(names.ROOT))
            self._forget_earlier_logs(partition)

    def deleted_directories(self) -> list[str]:
        """Return the directories of deleted partitions that remain, from this process or an earlier one."""
        return list(self._deleted)

    def on_removal_begun(self, directories: list[str]) -> None:
        """Keep the names of these deleted directories from being used again before `on_directory_removed`."""
        self._deleted |= dict.fromkeys(directories, True)

    def on_directory_removed(self, directory: str) -> None:
        del self._deleted[directory]

    def store_founding_id(self, founding_id: Uuid) -> None:
        """Durably record the random id that was chosen when this directory's cluster was bootstrapped."""
        self.meta = replace(self.meta, founding_id=founding_id)
        replace_file(self.disk, names.META_PROPERTIES, render_meta_properties(self.meta))

    # --- Repair

    def stored(self, partition: TopicPartition) -> StoredLog | None:
        """Return the segments of a log, whether it is loaded or corrupt, or None if there is no such log."""
        log = self.logs.get(partition)
        return self._unloaded.get(partition) if log is None else log.stored()

    def update_unloaded(self, partition: TopicPartition, stored: StoredLog) -> None:
        """Replace what is known about the segments of a corrupt log."""
        assert stored.segments is self._unloaded[partition].segments
        self._unloaded[partition] = stored

    def reload(self, partition: TopicPartition, config: LogConfig, *, accepts_missing: bool = False) -> None:
        """Try again to load a corrupt log, after some of its damage was repaired."""
        directory = names.partition_directory(partition)
        self.files.settle(directory)
        self.files.discard_directory(directory)
        del self.corrupt[partition], self._unloaded[partition]
        if accepts_missing:
            self._accepts_missing.add(partition)
        self._load(partition, config, clean=False)

    def restore_directory(self, partition: TopicPartition, topic_id: Uuid) -> None:
        """Durably create the directory of a log if it has vanished, unless the whole log directory has."""
        directory = names.partition_directory(partition)
        if not self.disk.exists(directory):
            if not self.disk.exists(names.LOCK):
                raise OSError(errno.EIO, f"{self.disk.full_path(names.ROOT)} has been removed or emptied")
            create_directory(self.disk, directory, topic_id)
            self.disk.fsync_dir(names.ROOT)

    def replace_partition(self, partition: TopicPartition, topic_id: Uuid) -> None:
        """Move a corrupt log out of the way of a new one. Its batches stay available in `replaced`."""
        stored = self._unloaded[partition]
        if any(segment.size for segment in stored.segments):
            self._close_and_rename(partition, self.replaced.prepare(partition, topic_id, stored), may_defer=False)
        else:
            self.delete_partition(partition, topic_id)

    def delete_replaced(self, directory: str) -> None:
        """Have a directory of `replaced` removed like that of a deleted partition."""
        key = self.replaced.directories.pop(directory)
        self._delete_as_replaced(directory, key.partition, key.topic_id)

    def allow_gaps(self, partition: TopicPartition) -> None:
        """Durably allow offset gaps in a log, whether it is loaded or corrupt."""
        if partition in self.logs:
            self.logs[partition].allow_gaps()
            return
        self.clean_ends.update(lambda offsets: {**offsets, partition: 0})
        for segment in self._unloaded[partition].segments:
            segment.dense = False

    def force_full_recovery(self, path: str) -> None:
        """Make the next start verify every byte of the log that contains the damaged file `path`.

        Startup verifies only unsynced data if the log has a leader epoch checkpoint, so this deletes that checkpoint.
        """
        directory = path.partition("/")[0]
        partition = names.parse_partition_directory(directory)
        if partition is not None and partition in self.logs:
            self.logs[partition].small_files.forget_epoch_checkpoint()
        checkpoint = f"{directory}/{names.LEADER_EPOCH_CHECKPOINT}"
        self.files.settle_path(checkpoint)
        if self.disk.exists(checkpoint):
            self.disk.unlink(checkpoint)

    # --- Checkpoints

    def current_offsets(self, checkpoint: OffsetCheckpoint) -> Offsets:
        """Return what a checkpoint other than that of the high watermarks would hold now."""
        logs = self.logs.items()
        if checkpoint is self.recovery_points:
            offsets = {partition: log.recovery_point_to_store for partition, log in logs}
        elif checkpoint is self.log_starts:
            offsets = {partition: log.log_start_offset for partition, log in logs if log.log_start_offset > 0}
            offsets |= {partition: each.start_offset for partition, each in self._unloaded.items() if each.start_offset}
        else:
            assert checkpoint is self.clean_ends
            offsets = {partition: log.clean_end_offset for partition, log in logs if log.expects_gaps}
        return self.with_corrupt(checkpoint, offsets)

    def with_corrupt(self, checkpoint: OffsetCheckpoint, offsets: Offsets) -> Offsets:
        """Add the entries of corrupt logs. Without them, the next start would truncate these logs."""
        stored = checkpoint.stored
        return {**{partition: stored[partition] for partition in self.corrupt if partition in stored}, **offsets}

    def with_unserved(self, high_watermarks: Offsets) -> Offsets:
        """Add the high watermarks that corrupt and shortened logs had."""
        return {**self.with_corrupt(self.high_watermarks, high_watermarks), **self.shortened}

    def has_segments_above_recovery_point(self, log: PartitionLog) -> bool:
        """Return whether a log has sealed segments in which the next start would take damage for a torn write."""
        recovery_point = self.recovery_points.stored.get(log.partition, 0)
        return log.segments.active.base_offset > max(recovery_point, log.log_start_offset)

    def write(self, checkpoint: OffsetCheckpoint) -> None:
        """Durably write `current_offsets`. Blocks."""
        checkpoint.update(lambda _: self.current_offsets(checkpoint))

    def lower_recovery_point(self, partition: TopicPartition, offset: int) -> None:
        """Make sure that the disk has no higher recovery point for `partition`. Raises WouldBlock."""
        self._require_entry(self.recovery_points, partition, offset, lambda stored: stored.get(partition, 0) <= offset)

    def _before_truncation(self, log: PartitionLog) -> None:
        self.lower_recovery_point(log.partition, log.recovery_point_to_store)

    def _on_gaps(self, log: PartitionLog) -> None:
        self._require_entry(
            self.clean_ends, log.partition, log.clean_end_offset, lambda stored: log.partition in stored
        )

    def _require_entry(
        self, checkpoint: OffsetCheckpoint, partition: TopicPartition, offset: int, holds: Callable[[Offsets], bool]
    ) -> None:
        """Store `offset` for `partition`, unless `holds` already. One write beside the loop serves all waiting logs."""

        def change(stored: Offsets) -> Offsets:
            if holds(stored):
                return stored
            return {**(stored if self.disk.reads_may_block else self.current_offsets(checkpoint)), partition: offset}

        checkpoint.require(holds, change)

    def updated_manifest(self) -> Manifest | None:
        """Return a manifest of the logs as they are now, or None if the stored one is up to date."""
        for partition, log in self.logs.items():
            if not log.segments.is_listed:
                self._relist(partition, log.topic_id, log.log_end_offset, log.segments)
        for partition, stored in self._unloaded.items():
            if not stored.segments.is_listed:
                self._relist(partition, self.topic_id_of(partition), stored.end_offset, stored.segments)
        for partition in self._listed.keys() - self.logs.keys() - self.corrupt.keys():
            del self._listed[partition]
        manifest = Manifest(self.files.removals, dict(self._listed))
        return None if manifest == self.manifest.stored else manifest

    def _relist(self, partition: TopicPartition, topic_id: Uuid, end_offset: int, segments: SegmentList) -> None:
        listed = relist(self._listed.pop(partition, None), topic_id, end_offset, segments)
        if listed is not None:
            self._listed[partition] = listed
            segments.is_listed = True

    def unsynced_directories(self, manifest: Manifest) -> list[str]:
        """Return the directories to sync before `manifest` may be written. They may have vanished."""
        stored, directories = self.manifest.stored.logs, []
        for partition in (partition for partition, listed in manifest.logs.items() if stored.get(partition) != listed):
            log, directory = self.logs.get(partition), names.partition_directory(partition)
            if log is None or directory in log.unsynced.directories or self.files.deferred(directory):
                directories.append(directory)
        return [*directories, names.ROOT]

    def write_manifest(self) -> None:
        """Bring the manifest up to date. Blocks."""
        self.files.settle_all()
        manifest = self.updated_manifest()
        if manifest is not None:
            for directory in filter(self.disk.exists, self.unsynced_directories(manifest)):
                self.disk.fsync_dir(directory)
        self.manifest.update(lambda stored: manifest or stored)

    def small_files(self) -> dict[str, bytes]:
        """Return what the checkpoints, the manifest and meta.properties must hold, unless they are being written."""
        contents = {each.name: each.content() for each in self._checkpoints}
        contents[names.MANIFEST] = self.manifest.content()
        contents[names.META_PROPERTIES] = render_meta_properties(self.meta)
        return {name: content for name, content in contents.items() if content is not None}

    def restore_small_files(self) -> list[str]:
        """Rewrite those of `small_files` that differ, and return their paths."""
        return [path for path, content in self.small_files().items() if restore_file(self.disk, path, content)]

    def _with_reserves(self, work: Callable[[], None]) -> None:
        """Run `work`. If disk space or file descriptors have run out, release what is in reserve and retry."""
        try:
            work()
        except OSError as error:
            if error.errno in FULL:
                self.on_disk_full(error)
                work()
            elif error.errno in OUT_OF_DESCRIPTORS:
                self._spare.close()
                work()
                self._spare = self.disk.open(names.META_PROPERTIES)
            else:
                raise

    # --- Flushing and closing

    def flush(self, log: PartitionLog, plan: FlushPlan) -> bool:
        """Execute a flush plan of `log`, blocking. Code on the event loop uses `Flusher` instead.

        Returns whether the plan was still valid.
        """
        self.sync(plan)
        if names.ROOT in plan.directories:
            self.disk.fsync_dir(names.ROOT)
        return log.mark_flushed(plan)

    def sync(self, plan: FlushPlan) -> None:
        """Sync everything in `plan` except `names.ROOT`, which the caller syncs once for many logs."""
        for job in plan.jobs:
            job.finish()
        for file in plan.files:
            file.sync()
        for path in plan.paths:
            try:
                file = self.disk.open(path)
            except FileNotFoundError:
                continue
            try:
                file.sync()
            finally:
                file.close()
        for directory in plan.directories:
            if directory != names.ROOT:
                self.disk.fsync_dir(directory)

    def close(self, high_watermarks: Mapping[TopicPartition, int], broker_epoch: int | None) -> None:
        """Flush all logs and, given a broker epoch, write the clean shutdown marker. The logs are unusable afterwards.

        After an OSError the shutdown counts as unclean; call `abandon` to release the directory.
        """
        summaries = {}
        for partition, log in self.logs.items():
            with suppress(*VANISHED):
                if clean_stop.finish(log):
                    self.flush(log, log.flush_plan())
                summary = clean_stop.summarize(log)
                if summary is not None:
                    summaries[partition] = summary
            log.close()
        self.discard_prepared()
        self.write_manifest()
        for checkpoint in (self.recovery_points, self.log_starts, self.clean_ends):
            self.write(checkpoint)
        self.high_watermarks.update(lambda _: self.with_unserved(high_watermarks))
        if broker_epoch is not None:
            self._write_summaries(render_summaries(summaries, broker_epoch))
            replace_file(self.disk, names.CLEAN_SHUTDOWN, render_clean_shutdown(broker_epoch))
        self.abandon()

    def _write_summaries(self, content: bytes) -> None:
        """Write the summaries, unless the disk is full. They only make the next startup faster."""
        try:
            replace_file(self.disk, names.SUMMARIES, content)
        except OSError as error:
            if error.errno not in FULL:
                raise
            self.disk.unlink(names.SUMMARIES + TEMPORARY_SUFFIX)

    def abandon(self) -> None:
        """Close every file and release the lock without starting any write. Idempotent."""
        if not self._closed:
            self._closed = True
            for log in self.logs.values():
                log.close()
            with suppress(OSError):
                self.files.settle_all()
            self.files.close()
            self._spare.close()
            self._lock.close()


def _create_all(disk: Disk, partitions: Mapping[TopicPartition, Uuid]) -> set[TopicPartition]:
    created = set()
    for partition, topic_id in partitions.items():
        # `create_partition` tries again, and reports the error.
        with suppress(OSError):
            create_files(disk, partition, topic_id)
            created.add(partition)
    return created


def _rename_if_present(disk: Disk, source: str, target: str) -> None:
    with suppress(FileNotFoundError):
        disk.rename(source, target)


def _following_id(topic_id: Uuid, distance: int) -> Uuid:
    return Uuid(((int.from_bytes(topic_id) + distance) % (1 << 128)).to_bytes(16))


def open_log_dir(disk: Disk, *, cluster_id: str, node_id: int, new_directory_id: Uuid) -> LogDir:
    """Lock and open the root directory of `disk`. An empty directory gets the id `new_directory_id`.

    The clean shutdown marker is read and durably deleted before anything relies on it. Raises WrongDirectory.
    """
    try:
        lock = disk.lock(names.LOCK)
    except BlockingIOError as error:
        raise WrongDirectory("another process is using this log directory") from error
    try:
        meta = claim_directory(disk, cluster_id, node_id, new_directory_id)
        return LogDir(disk, lock, meta, _take_clean_shutdown(disk))
    except BaseException:
        lock.close()
        raise


def check_owner(disk: Disk, *, cluster_id: str | None, node_id: int) -> MetaProperties | None:
    """Return the directory's meta.properties, or None if it has no owner yet.

    Raises WrongDirectory if the owner is another node or cluster. Without a `cluster_id` any cluster is accepted.
    """
    content = read_file(disk, names.META_PROPERTIES, _SMALL_FILE_MAX)
    if content is None:
        if any(names.parse_partition_directory(name) for name in disk.listdir("")):
            raise WrongDirectory(
                f"there are partitions but no {names.META_PROPERTIES}, so their owner is unknown: restore that file, "
                "or empty the directory and let this node fetch everything again"
            )
        return None
    try:
        meta = parse_meta_properties(content)
    except ValueError as error:
        raise WrongDirectory(
            f"{names.META_PROPERTIES} cannot be read ({error}), so the directory's owner is unknown: repair the file, "
            "or empty the directory and let this node fetch everything again"
        ) from error
    if meta.node_id != node_id or cluster_id not in (None, meta.cluster_id):
        own = f"node {node_id}" + ("" if cluster_id is None else f" in cluster {cluster_id}")
        raise WrongDirectory(
            f"the directory belongs to node {meta.node_id} in cluster {meta.cluster_id}, but this is {own}: give "
            "this node a "
            "directory of its own"
        )
    return meta


def claim_directory(disk: Disk, cluster_id: str, node_id: int, new_directory_id: Uuid) -> MetaProperties:
    """Return the directory's meta.properties, which is written if it has none. Raises WrongDirectory."""
    meta = check_owner(disk, cluster_id=cluster_id, node_id=node_id)
    if meta is None:
        meta = MetaProperties(cluster_id=cluster_id, node_id=node_id, directory_id=new_directory_id)
        replace_file(disk, names.META_PROPERTIES, render_meta_properties(meta))
    return meta


def _take_clean_shutdown(disk: Disk) -> int | None:
    content = read_optional_file(disk, names.CLEAN_SHUTDOWN, _SMALL_FILE_MAX)
    if not disk.exists(names.CLEAN_SHUTDOWN):
        return None
    disk.unlink(names.CLEAN_SHUTDOWN)
    disk.fsync_dir("")
    try:
        return parse_clean_shutdown(content) if content is not None else None
    except ValueError:
        return None


def _take_summaries(disk: Disk, broker_epoch: int | None) -> dict[TopicPartition, LogSummary]:
    """Return the summaries written by the clean shutdown under `broker_epoch`."""
    content = read_optional_file(disk, names.SUMMARIES, CHECKPOINT_SIZE_MAX)
    if content is None:
        return {}
    disk.unlink(names.SUMMARIES)
    try:
        return {} if broker_epoch is None else parse_summaries(content, broker_epoch)
    except ValueError:
        return {}
