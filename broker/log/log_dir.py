"""One log directory: the logs of many partitions, and the files that describe them all.

This module handles the lock, meta.properties, the clean shutdown marker, the checkpoints, and creating and deleting
partition directories. The replica manager decides which partitions belong here. Calls block, and are meant for startup,
shutdown and small files. Source: KIP-112 (directories), KIP-858 (directory ids), KIP-966 (broker epoch in the clean
shutdown file).
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from broker.log import names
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
from broker.log.partition_log import FlushPlan, PartitionLog
from broker.log.recovery import LoadContext, create_log, load_log, load_topic_id, open_unloaded
from broker.log.scan import LogCorrupt
from broker.log.summaries import LogSummary, parse_summaries, render_summaries
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.seams import Disk, File
from cluster.storage import (
    FULL,
    OUT_OF_DESCRIPTORS,
    TEMPORARY_SUFFIX,
    read_file,
    read_optional_file,
    replace_file,
    restore_file,
)

_SMALL_FILE_MAX: Final = 64 * 1024
_OFFSET_CHECKPOINTS: Final = (
    names.RECOVERY_POINT_CHECKPOINT,
    names.HIGH_WATERMARK_CHECKPOINT,
    names.LOG_START_CHECKPOINT,
    names.CLEANER_CHECKPOINT,
)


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
        #: The segments of those among them that have any.
        self._unloaded: dict[TopicPartition, StoredLog] = {}
        #: Called when a checkpoint cannot be written because the disk is full. It may free space for a second attempt.
        self.on_disk_full: Callable[[OSError], None] = lambda error: None
        found = disk.listdir("")
        #: Directories of deleted partitions that have not been removed yet.
        self._deleted: dict[str, None] = dict.fromkeys(filter(names.is_deleted_directory, found))
        #: Directories of stray logs, by partition number and topic id. Only the user removes them.
        self.strays: dict[tuple[int, Uuid], str] = {
            (stray[0].partition, stray[1]): name
            for name in found
            if (stray := names.parse_stray_directory(name)) is not None
        }
        self._lock = lock
        self.files = FileCache(disk)
        #: The contents of the offset checkpoints on disk, by file name.
        self._checkpoints = {name: _read_offsets(disk, name) for name in _OFFSET_CHECKPOINTS}
        #: Whether partition directories were renamed since the log directory was last synced.
        self._has_unsynced_renames = False
        #: A spare descriptor, closed when the process has run out of them: see `_with_reserves`.
        self._spare = disk.open(names.META_PROPERTIES)
        self._closed = False

    @property
    def high_watermarks(self) -> Mapping[TopicPartition, int]:
        """The checkpointed high watermarks. They may name deleted partitions, and offsets past the log end."""
        return self._checkpoints[names.HIGH_WATERMARK_CHECKPOINT]

    def load(self, config_for: Callable[[TopicPartition], LogConfig]) -> None:
        """Load every partition directory into `logs`, or into `corrupt` if it is damaged.

        The files of corrupt logs are not changed, and unknown names are ignored.
        """
        clean = self.previous_broker_epoch is not None
        summaries = _take_summaries(self.disk, self.previous_broker_epoch)
        for name in self.disk.listdir(""):
            partition = names.parse_partition_directory(name)
            if partition is None or not self.disk.is_dir(name):
                continue
            self._load(partition, config_for(partition), clean=clean, summary=summaries.get(partition))
        for partition, recovery_point in self._checkpoints[names.RECOVERY_POINT_CHECKPOINT].items():
            if recovery_point > 0 and partition not in self.logs and partition not in self.corrupt:
                # Do not create an empty log here: it would be mistaken for the complete one.
                directory = names.partition_directory(partition)
                self.corrupt[partition] = LogCorrupt(directory, 0, recovery_point, "the directory is missing")

    def _load(
        self,
        partition: TopicPartition,
        config: LogConfig,
        *,
        clean: bool,
        summary: LogSummary | None = None,
        may_have_gaps: bool = False,
    ) -> None:
        context = LoadContext(
            config=config,
            clean=clean,
            recovery_point=self._checkpoints[names.RECOVERY_POINT_CHECKPOINT].get(partition, 0),
            log_start_offset=self._checkpoints[names.LOG_START_CHECKPOINT].get(partition, 0),
            clean_end_offset=self._checkpoints[names.CLEANER_CHECKPOINT].get(partition, 0 if may_have_gaps else None),
            summary=summary,
            on_recovery_point_lowered=self._on_recovery_point_lowered,
            before_gaps=self._on_gaps,
        )
        try:
            log = load_log(self.files, partition, context)
        except LogCorrupt as error:
            self.corrupt[partition] = error
            unloaded = open_unloaded(self.files, partition, context)
            if unloaded is not None:
                self._unloaded[partition] = unloaded
            return
        if log.topic_id == ZERO_UUID and log.log_end_offset == 0:
            # Power was lost before its topic id was written. The log is created again when it is needed.
            log.close()
            self.files.discard_directory(log.directory)
            self._unlink_all(log.directory)
            return
        self.logs[partition] = log
        log.close_idle_file()

    def reload(self, partition: TopicPartition, config: LogConfig) -> None:
        """Try again to load a corrupt log, after some of its damage was repaired."""
        del self.corrupt[partition]
        self._unloaded.pop(partition, None)
        self._load(partition, config, clean=False)

    def stored(self, partition: TopicPartition) -> StoredLog | None:
        """Return the segments of a log, whether it is loaded or corrupt, or None if there are none."""
        log = self.logs.get(partition)
        return self._unloaded.get(partition) if log is None else log.stored()

    def recovery_point_of(self, partition: TopicPartition) -> int:
        """Return the checkpointed recovery point, or 0."""
        return self._checkpoints[names.RECOVERY_POINT_CHECKPOINT].get(partition, 0)

    def allow_gaps(self, partition: TopicPartition) -> None:
        """Durably allow offset gaps in a log, whether it is loaded or corrupt."""
        if partition in self.logs:
            self.logs[partition].allow_gaps()
            return
        self._write_offsets(names.CLEANER_CHECKPOINT, {**self._checkpoints[names.CLEANER_CHECKPOINT], partition: 0})
        for segment in self._unloaded[partition].segments:
            segment.dense = False

    def create_partition(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> PartitionLog:
        """Create an empty log. Its directory must not exist; remove a corrupt log with `delete_partition` first.

        After an OSError no files of the log remain.
        """
        assert not self.disk.exists(names.partition_directory(partition)), f"{partition} exists already"
        # The checkpoints may have entries for an earlier partition of this name, which do not apply to the new one.
        # Drop the entries of all deleted logs at once, as more partitions are usually created next.
        for name in _OFFSET_CHECKPOINTS:
            checkpointed = self._checkpoints[name]
            if partition in checkpointed:
                self._write_offsets(name, {p: o for p, o in checkpointed.items() if p in self.logs and p != partition})
        try:
            log = create_log(self.files, partition, topic_id, config, self._on_recovery_point_lowered, self._on_gaps)
        except OSError:
            self._unlink_all(names.partition_directory(partition))
            raise
        self.logs[partition] = log
        return log

    def delete_partition(self, partition: TopicPartition, topic_id: Uuid) -> str:
        """Close the log and rename its directory, if it exists. Return the new name, for `remove_directory`.

        The caller must then call `sync_renames`, once for all partitions that it deletes together.
        """
        target = names.deleted_directory(partition, topic_id)
        if self.disk.exists(names.partition_directory(partition)) and self.disk.exists(target):
            self.remove_directory(target)
        return self._close_and_rename(partition, target)

    def topic_id_of(self, partition: TopicPartition) -> Uuid:
        """Return the topic id of the log stored for `partition`, or ZERO_UUID if it is unknown."""
        log = self.logs.get(partition)
        return load_topic_id(self.disk, names.partition_directory(partition)) if log is None else log.topic_id

    def belongs_to(self, partition: TopicPartition, topic_id: Uuid) -> bool:
        """Return whether the log stored for `partition` has this topic id, or none that can be read."""
        return self.topic_id_of(partition) in (topic_id, ZERO_UUID)

    def may_have_records(self, partition: TopicPartition) -> bool:
        """Return whether the log stored for `partition` has, or may have had, records."""
        log = self.logs.get(partition)
        return self.disk.exists(names.partition_directory(partition)) if log is None else log.log_end_offset > 0

    def move_to_stray(self, partition: TopicPartition) -> str:
        """Close the log and rename its directory to a stray name, which is returned. See `delete_partition`."""
        topic_id = self.topic_id_of(partition)
        while (partition.partition, topic_id) in self.strays:
            # Logs whose topic id is unreadable all have ZERO_UUID, so find an unused id for the name.
            topic_id = Uuid((int.from_bytes(topic_id) + 1).to_bytes(16))
        directory = self._close_and_rename(partition, names.stray_directory(partition, topic_id))
        self.strays[partition.partition, topic_id] = directory
        return directory

    def restore_stray(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> bool:
        """Load the stray log of `partition` into `logs` or `corrupt`. Return whether there was one."""
        directory = self.strays.pop((partition.partition, topic_id), None)
        if directory is None or not self.disk.exists(directory):
            return False
        self.disk.rename(directory, names.partition_directory(partition))
        self.disk.fsync_dir("")
        self._load(partition, config, clean=False, may_have_gaps=True)
        return True

    def _close_and_rename(self, partition: TopicPartition, target: str) -> str:
        """Close the log, rename its directory to `target` if it exists, and drop its checkpoint entries."""
        log = self.logs.pop(partition, None)
        self._unloaded.pop(partition, None)
        damaged = self.corrupt.pop(partition, None) is not None
        if not damaged:
            # A recovery point without a directory would look like a lost log, and would block a new one.
            self.forget_recovery_points([partition])
        directory = names.partition_directory(partition)
        if log is not None:
            log.close()
        self.files.discard_directory(directory)
        if self.disk.exists(directory):
            self.disk.rename(directory, target)
            self._has_unsynced_renames = True
            if names.is_deleted_directory(target):
                self._deleted[target] = None
        if damaged:
            # Sync the rename first. Without its recovery point, the next start would truncate the damaged log.
            self.sync_renames()
            self.forget_recovery_points([partition])
        return target

    def sync_renames(self) -> None:
        """Make the renames of deleted and stray partitions durable."""
        if self._has_unsynced_renames:
            self._with_reserves(lambda: self.disk.fsync_dir(""))
            self._has_unsynced_renames = False

    def forget_recovery_points(self, partitions: Iterable[TopicPartition]) -> None:
        """Remove `partitions`, which are about to be deleted, from the recovery point checkpoint."""
        checkpointed = self._checkpoints[names.RECOVERY_POINT_CHECKPOINT]
        removed = {partition for partition in partitions if checkpointed.get(partition, 0) > 0}
        if removed:
            offsets = {partition: offset for partition, offset in checkpointed.items() if partition not in removed}
            self._write_offsets(names.RECOVERY_POINT_CHECKPOINT, offsets)

    def force_full_recovery(self, path: str) -> None:
        """Make the next start verify every byte of the log that contains the damaged file `path`.

        Startup verifies only unsynced data if the log has a leader epoch checkpoint, so this deletes that checkpoint.
        """
        directory = path.partition("/")[0]
        partition = names.parse_partition_directory(directory)
        if partition is not None and partition in self.logs:
            self.logs[partition].forget_epoch_checkpoint()
        checkpoint = f"{directory}/{names.LEADER_EPOCH_CHECKPOINT}"
        if self.disk.exists(checkpoint):
            self.disk.unlink(checkpoint)

    def deleted_directories(self) -> list[str]:
        """Return the directories of deleted partitions that remain, from this process or an earlier one."""
        return list(self._deleted)

    def remove_directory(self, directory: str) -> None:
        """Unlink what `delete_partition` renamed."""
        assert names.is_deleted_directory(directory), f"not a deleted partition: {directory}"
        self._unlink_all(directory)
        self._deleted.pop(directory, None)

    def _unlink_all(self, directory: str) -> None:
        if self.disk.exists(directory):
            for name in self.disk.listdir(directory):
                self.disk.unlink(f"{directory}/{name}")
            self.disk.rmdir(directory)

    def store_founding_id(self, founding_id: Uuid) -> None:
        """Durably record the random id that was chosen when this directory's cluster was bootstrapped."""
        self.meta = replace(self.meta, founding_id=founding_id)
        replace_file(self.disk, names.META_PROPERTIES, render_meta_properties(self.meta))

    # --- Checkpoints

    def write_recovery_points(self) -> None:
        self._write_offsets(
            names.RECOVERY_POINT_CHECKPOINT,
            {partition: log.recovery_point for partition, log in self.logs.items()},
        )

    def write_log_starts(self) -> None:
        self._write_offsets(
            names.LOG_START_CHECKPOINT,
            {partition: log.log_start_offset for partition, log in self.logs.items() if log.log_start_offset > 0},
        )

    def write_high_watermarks(self, high_watermarks: Mapping[TopicPartition, int]) -> None:
        """Replace the whole checkpoint with `high_watermarks`."""
        self._write_offsets(names.HIGH_WATERMARK_CHECKPOINT, dict(high_watermarks))

    def write_clean_ends(self) -> None:
        """Checkpoint where compaction resumes in each log. This also records which logs may have offset gaps."""
        self._write_offsets(
            names.CLEANER_CHECKPOINT,
            {partition: log.clean_end_offset for partition, log in self.logs.items() if log.may_have_gaps},
        )

    def restore_small_files(self) -> list[str]:
        """Rewrite the checkpoints and meta.properties if they differ from the state in memory. Return their paths."""
        contents = {name: render_offsets(each) for name, each in self._checkpoints.items() if self.disk.exists(name)}
        contents[names.META_PROPERTIES] = render_meta_properties(self.meta)
        return [path for path, content in contents.items() if restore_file(self.disk, path, content)]

    def _write_offsets(self, name: str, offsets: dict[TopicPartition, int]) -> None:
        # Keep the entries of corrupt logs. Otherwise the next start would truncate them rather than reject them.
        for partition in self.corrupt.keys() & self._checkpoints[name].keys():
            offsets.setdefault(partition, self._checkpoints[name][partition])
        if offsets != self._checkpoints[name]:
            self._with_reserves(lambda: replace_file(self.disk, name, render_offsets(offsets)))
            self._checkpoints[name] = offsets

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

    def _on_recovery_point_lowered(self, log: PartitionLog) -> None:
        if self._checkpoints[names.RECOVERY_POINT_CHECKPOINT].get(log.partition, 0) > log.recovery_point:
            offsets = dict(self._checkpoints[names.RECOVERY_POINT_CHECKPOINT])
            offsets[log.partition] = log.recovery_point
            self._write_offsets(names.RECOVERY_POINT_CHECKPOINT, offsets)

    def _on_gaps(self, log: PartitionLog) -> None:
        offsets = {**self._checkpoints[names.CLEANER_CHECKPOINT], log.partition: log.clean_end_offset}
        self._write_offsets(names.CLEANER_CHECKPOINT, offsets)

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
            if log.finish():
                self.flush(log, log.flush_plan())
            summary = log.summarize()
            if summary is not None:
                summaries[partition] = summary
            log.close()
        self.write_recovery_points()
        self.write_log_starts()
        self.write_clean_ends()
        self.write_high_watermarks(high_watermarks)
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
        """Close every file and release the lock without writing anything. Idempotent."""
        if not self._closed:
            self._closed = True
            for log in self.logs.values():
                log.close()
            self.files.close()
            self._spare.close()
            self._lock.close()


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


def _read_offsets(disk: Disk, name: str) -> dict[TopicPartition, int]:
    """Read an offset checkpoint. An unreadable one is treated as absent."""
    content = read_optional_file(disk, name, CHECKPOINT_SIZE_MAX)
    try:
        return parse_offsets(content) if content is not None else {}
    except ValueError:
        return {}
