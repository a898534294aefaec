"""One log directory: the logs of many partitions, and the files that describe them all.

This module handles the lock, meta.properties, the clean shutdown marker, the catalog, and creating
and deleting partition directories. The replica manager decides which partitions belong here. Calls that return no job
may block, and are meant for startup, shutdown and rare events. Source: KIP-112 (directories), KIP-858 (directory ids),
KIP-966 (broker epoch in the clean shutdown file).
"""

import errno
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from itertools import count
from typing import Final, NamedTuple

from broker.log import names
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.copies import Extents, read_copies, read_sequence
from broker.log.catalog.edits import Contents, parse, render_whole
from broker.log.catalog.entry import NOT_SYNCED, LogEntry
from broker.log.catalog.exports import exported_files
from broker.log.checkpoints import (
    CHECKPOINT_SIZE_MAX,
    META_PROPERTIES_SIZE_MAX,
    MetaProperties,
    parse_clean_shutdown,
    parse_meta_properties,
    render_clean_shutdown,
    render_meta_properties,
)
from broker.log.config import LogConfig
from broker.log.deletion.deleted_segments import move_segments
from broker.log.deletion.policy import DeletionPolicy
from broker.log.files import FileCache, LeftBehind
from broker.log.journal.replay import replay_journal
from broker.log.opening import importer
from broker.log.opening.recovery import create_directory, create_files, empty_log, load_log
from broker.log.opening.unlisted import has_log_files, is_blank
from broker.log.partition_log import PartitionLog
from broker.log.storage.removal import Renames, rename_present, unlink_present
from broker.log.storage.scan import FileMissing
from broker.log.storage.unsynced import FlushPlan
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.seams import Disk, File, Job
from cluster.storage import (
    read_file,
    read_optional_file,
    remove_directory,
    replace_file,
    restore_file,
)

_SMALL_FILE_MAX: Final = 64 * 1024
#: The errors of a log whose files somebody has deleted. A shutdown leaves that to the next start.
VANISHED: Final = (FileNotFoundError, FileMissing)


class WrongDirectory(Exception):
    """The directory belongs to another cluster, node or process, or its owner cannot be determined."""


class _Found(NamedTuple):
    """What a start finds in a log directory before it loads any log."""

    #: The broker epoch in the clean shutdown marker.
    clean_epoch: int | None
    stored: Contents
    extents: Extents
    is_of_earlier_release: bool
    has_lost_catalog: bool
    names: list[str]


def _read_directory(disk: Disk) -> _Found:
    clean_epoch = _take_clean_shutdown(disk)
    stored, extents = read_copies(disk)
    is_earlier = importer.is_of_earlier_release(disk)
    has_lost_catalog = stored is None and not is_earlier
    if stored is None or is_earlier:
        # Above the sequence number of any file that is not replaced yet.
        stored, extents = Contents(max(read_sequence(disk), 0 if stored is None else stored.sequence), {}), {}
    return _Found(clean_epoch, stored, extents, is_earlier, has_lost_catalog, disk.listdir(""))


class LogDir:
    """Created by `open_log_dir`. Holds the directory lock until `close`."""

    def __init__(
        self,
        disk: Disk,
        lock: File,
        meta: MetaProperties,
        found: _Found,
        on_failure: Callable[[OSError], None],
        policy: DeletionPolicy,
    ) -> None:
        self.disk = disk
        self.meta = meta
        self.logs: dict[TopicPartition, PartitionLog] = {}
        self._is_earlier = found.is_of_earlier_release
        #: Whether both files of the catalog are missing, corrupt or old, so that the logs are imported.
        self.has_lost_catalog = found.has_lost_catalog
        stored, extents, clean_epoch = found.stored, found.extents, found.clean_epoch
        #: The file of the catalog that is missing, corrupt or behind the other. A crash during a write can cause that.
        self.outdated_copies = [name for name in names.CATALOGS if extents and name not in extents]
        #: The broker epoch at the last shutdown if that was clean. None otherwise, and on the first start.
        self.previous_broker_epoch = clean_epoch if self._is_earlier or stored.clean_epoch == clean_epoch else None
        self._marked_epoch = clean_epoch
        #: Whether `load` has found that synced rounds of the journal are missing or corrupt.
        self.has_damaged_journal = False
        #: For each imported log whose files disagree on its start offset, the offset that was not taken.
        self.other_starts: dict[TopicPartition, int] = {}
        self.catalog = Catalog(disk, stored, extents, on_failure)
        #: Directories of deleted partitions that have not been removed yet, each with the job that names it so.
        self._deleted: dict[str, Job[None] | None] = dict.fromkeys(filter(names.is_deleted_directory, found.names))
        #: Directories of stray logs, by partition number and topic id. Only the user removes them.
        self.strays: dict[tuple[int, Uuid], str] = {
            (stray[0].partition, stray[1]): name
            for name in found.names
            if (stray := names.parse_stray_directory(name)) is not None
        }
        #: Directories that are named like logs, but are not in the catalog. They stay as they are until `claim`.
        self.unlisted: dict[TopicPartition, importer.Hints] = {}
        self._lock = lock
        self.files = FileCache(disk, policy)
        #: For each new log whose files a job creates, its topic id and that job, which returns the logs it has made.
        self._prepared: dict[TopicPartition, tuple[Uuid, Job[set[TopicPartition]]]] = {}
        self._closed = False

    @property
    def needs_import(self) -> bool:
        """Whether `load` has to infer the catalog from the files."""
        return self._is_earlier or self.has_lost_catalog

    def load(self, config_for: Callable[[TopicPartition], LogConfig]) -> None:
        """Open every log that is in the catalog, or in this directory's checkpoints."""
        disk, catalog = self.disk, self.catalog
        self._replay_journal()
        hints = importer.read_hints(disk, self._marked_epoch, is_earlier=self._is_earlier) if self.needs_import else {}
        self.other_starts = {
            name: other for name, each in hints.items() if (other := each.other_start_offset) is not None
        }
        adopted, exported = [], cache(partial(importer.exported_logs, disk))
        for name in sorted({*disk.listdir(names.ROOT), *map(str, hints)} - catalog.stored.logs.keys()):
            partition = names.parse_partition_directory(name)
            if partition is None or not (partition in hints or disk.is_dir(name)):
                continue
            known = hints.get(partition, importer.Hints())
            if known.knows_log or (has_log_files(disk, name) and (partition in exported() or is_blank(disk, name))):
                adopted += [name] if self._adopt(name, known) else []
            else:
                self.unlisted[partition] = known
        # Opening a log changes its files, so an import must not be repeated afterwards.
        self._commit_adopted(adopted)
        importer.remove_earlier_files(disk)
        for name, entry in catalog.stored.logs.items():
            partition = names.parse_partition_directory(name)
            assert partition is not None
            self._load(partition, entry, config_for(partition), is_clean=self.previous_broker_epoch is not None)
        if catalog.has_changes:
            catalog.commit().finish()

    def _replay_journal(self) -> None:
        """Opening a log may cut its files, so the journal is removed first."""
        logs = self.catalog.stored.logs
        self.has_damaged_journal = not replay_journal(self.disk, None if self.needs_import else logs)
        if self.has_damaged_journal and logs:
            for name, entry in logs.items():
                self.catalog.put(name, entry._replace(sync_state=NOT_SYNCED))
            self.catalog.commit().finish()
        self._remove_journal()

    def _remove_journal(self) -> None:
        if self.meta.journal_id is not None:
            self._store_meta(replace(self.meta, journal_id=None))
        unlink_present(self.disk, [names.JOURNAL])

    def create_journal(self, journal_id: Uuid, size_bytes: int) -> bool:
        """Call this once, after `load`. Return False if the disk is full; each log then syncs its own files. Blocks."""
        if is_created := self.files.journal.create(journal_id, size_bytes):
            self._store_meta(replace(self.meta, journal_id=journal_id))
        return is_created

    def _adopt(self, directory: str, hints: importer.Hints) -> bool:
        """Put a log that the catalog does not have into the catalog, unless nothing is known of it."""
        entry = read_stray_entry(self.disk, directory) or importer.import_log(self.disk, directory, hints)
        # The running time of another catalog means nothing here.
        entry = entry._replace(arrivals=())
        is_unknown = entry.topic_id == ZERO_UUID and not entry.known_end_offset
        if is_unknown and (not self.disk.exists(directory) or is_blank(self.disk, directory)):
            # Power was lost before its topic id was written. The log is created again when it is needed.
            remove_directory(self.disk, directory)
            return False
        self.catalog.put(directory, entry, [directory] if entry.known_end_offset else [])
        return True

    def claim(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> str | None:
        """Load the unlisted directory of a partition that the metadata assigns to this broker. Blocks.

        The log of another topic becomes a stray log instead, whose name is returned. Anything else keeps its place.
        """
        disk, directory = self.disk, names.partition_directory(partition)
        hints, stray = self.unlisted[partition], None
        if disk.is_dir(directory) and (has_log_files(disk, directory) or is_blank(disk, directory)):
            found_id = importer.read_topic_id(disk, directory)
            if found_id in (topic_id, ZERO_UUID):
                self._adopt_and_load(partition, hints, config)
            else:
                stray = self._new_stray(partition, found_id)
                disk.rename(directory, stray)
        del self.unlisted[partition]
        return stray

    def _adopt_and_load(self, partition: TopicPartition, hints: importer.Hints, config: LogConfig) -> bool:
        directory = names.partition_directory(partition)
        if not self._adopt(directory, hints):
            return False
        self._commit_adopted([directory])
        self._load(partition, self.catalog.stored.logs[directory], config, is_clean=False)
        self.catalog.commit().finish()
        return True

    def _commit_adopted(self, directories: list[str]) -> None:
        if self.catalog.has_changes:
            self.catalog.commit().finish()
        unlink_present(self.disk, (f"{directory}/{names.STRAY_ENTRY}" for directory in directories))

    def _load(self, partition: TopicPartition, entry: LogEntry, config: LogConfig, *, is_clean: bool) -> None:
        log = self.logs[partition] = load_log(self.files, self.catalog, partition, entry, config, is_clean=is_clean)
        log.close_idle_file()

    def create_partition(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> PartitionLog:
        """Create an empty log.

        After an OSError no files of the log remain. It is a FileExistsError if the directory is another log's, whose
        name differs only in a way that the file system ignores.
        """
        assert partition not in self.logs, f"{partition} exists already"
        if not self._take_prepared(partition, topic_id):
            self.release_name(partition)
            create_files(self.disk, partition, topic_id)
        log = self.logs[partition] = empty_log(self.files, self.catalog, partition, topic_id, config)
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

    def delete_partition(self, partition: TopicPartition, kept: Renames | None = None) -> str:
        """Close the log, take it out of the catalog, and then have its directory renamed. Return the new name.

        `kept` sets segments aside first.
        """
        topic_id = self.logs[partition].topic_id
        candidates = (names.deleted_directory(partition, _following_id(topic_id, number)) for number in count())
        target = next(name for name in candidates if name not in self._deleted)
        job = self._deleted[target] = self._take_out(partition, target, partial(_delete_directory, kept or []))
        self.files.deleted_segments.watch(job, kept or [])
        return target

    def move_to_stray(self, partition: TopicPartition) -> str:
        """Close the log and rename its directory, which takes the log's entry along. Return the new name. Blocks."""
        log = self.logs[partition]
        self.restore_directory(log)
        self.files.settle_ignoring_vanished(log.directory)
        entry = render_whole(Contents(1, {log.directory: log.entry()}))
        replace_file(self.disk, f"{log.directory}/{names.STRAY_ENTRY}", entry)
        target = self._new_stray(partition, log.topic_id)
        self._take_out(partition, target, _rename_directory)
        self.release_name(partition)
        return target

    def _new_stray(self, partition: TopicPartition, topic_id: Uuid) -> str:
        # Logs whose topic id is unreadable all have ZERO_UUID, so find an unused id for the name.
        candidates = (_following_id(topic_id, number) for number in count())
        unused = next(each for each in candidates if (partition.partition, each) not in self.strays)
        name = self.strays[partition.partition, unused] = names.stray_directory(partition, unused)
        return name

    def restore_stray(self, partition: TopicPartition, topic_id: Uuid, config: LogConfig) -> bool:
        """Load the stray log of `partition`, and return whether there was one. Blocks."""
        stray, directory = self.strays.pop((partition.partition, topic_id), None), names.partition_directory(partition)
        if stray is None or not self.disk.exists(stray):
            return False
        self.release_name(partition)
        self.disk.rename(stray, directory)
        return self._adopt_and_load(partition, importer.EARLIER_STRAY, config)

    def _take_out(self, partition: TopicPartition, target: str, move: Callable[[Disk, str, str], None]) -> Job[None]:
        log = self.logs.pop(partition)
        log.close()
        release = partial(self.files.journal.release, log.segment_paths())
        self.files.discard_directory(log.directory)
        self.catalog.remove(log.directory)
        job = self.catalog.commit(partial(move, self.disk, log.directory, target), after=release)
        return self.files.track(names.ROOT, (log.directory, target), job)

    def deleted_directories(self) -> list[str]:
        """Return the directories of deleted partitions that remain, from this process or an earlier one."""
        return [name for name, job in self._deleted.items() if job is None or job.done()]

    def on_directory_removed(self, directory: str) -> None:
        del self._deleted[directory]

    def find(self, partition: TopicPartition, topic_id: Uuid) -> PartitionLog | None:
        """Return the log of `partition` if it has this topic id, or none that could be imported."""
        log = self.logs.get(partition)
        return log if log is not None and log.topic_id in (topic_id, ZERO_UUID) else None

    def store_founding_id(self, founding_id: Uuid) -> None:
        """Durably record the random id that was chosen when this directory's cluster was bootstrapped."""
        self._store_meta(replace(self.meta, founding_id=founding_id))

    def _store_meta(self, meta: MetaProperties) -> None:
        self.files.settle_path(names.META_PROPERTIES)
        self.meta = meta
        replace_file(self.disk, names.META_PROPERTIES, render_meta_properties(meta))

    def start_export(self, name: str, content: bytes) -> Job[None]:
        """Have a job write a file of `exported_files`, or meta.properties, unless the file has this content."""
        return self.files.track(names.ROOT, (name,), self.disk.start(partial(_export, self.disk, name, content)))

    def restore_directory(self, log: PartitionLog) -> None:
        """Durably create the directory of a log if it has vanished, unless the whole log directory has."""
        if not self.disk.exists(log.directory):
            if not self.disk.exists(names.LOCK):
                raise OSError(errno.EIO, f"{self.disk.full_path(names.ROOT)} has been removed or emptied")
            create_directory(self.disk, log.directory, log.topic_id)
            self.disk.fsync_dir(names.ROOT)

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

    def close(self, broker_epoch: int | None) -> None:
        """Flush all logs and, given a broker epoch, record a clean shutdown. The logs are unusable afterwards.

        After an OSError the shutdown counts as unclean; call `abandon` to release the directory.
        """
        for log in self.logs.values():
            try:
                if log.finish():
                    self.flush(log, log.flush_plan())
            except VANISHED:
                broker_epoch = None if log.unflushed_records else broker_epoch
            log.record()
            log.close()
        self.discard_prepared()
        self.catalog.commit_clean_shutdown(broker_epoch)
        self.files.settle_all()
        self.files.journal.close()
        # Otherwise a log may have vanished with records that only the journal has.
        if not any(log.unflushed_records for log in self.logs.values()):
            self._remove_journal()
        for name, content in exported_files(self.catalog.stored).items():
            restore_file(self.disk, name, content)
        if broker_epoch is not None:
            replace_file(self.disk, names.CLEAN_SHUTDOWN, render_clean_shutdown(broker_epoch))
        self.abandon()

    def abandon(self) -> None:
        """Close every file and release the lock without starting any write. Idempotent."""
        if not self._closed:
            self._closed = True
            self.catalog.close()
            for log in self.logs.values():
                log.close()
            with suppress(OSError):
                self.files.settle_all()
            self.files.journal.close()
            self.files.close()
            self._lock.close()


def _create_all(disk: Disk, partitions: Mapping[TopicPartition, Uuid]) -> set[TopicPartition]:
    created = set()
    for partition, topic_id in partitions.items():
        # `create_partition` tries again, and reports the error.
        with suppress(OSError):
            create_files(disk, partition, topic_id)
            created.add(partition)
    return created


def _export(disk: Disk, name: str, content: bytes) -> None:
    restore_file(disk, name, content)


def read_stray_entry(disk: Disk, directory: str) -> LogEntry | None:
    """Return the entry that `LogDir.move_to_stray` has left in a directory, if it is intact."""
    with suppress(ValueError):
        content = read_optional_file(disk, f"{directory}/{names.STRAY_ENTRY}", CHECKPOINT_SIZE_MAX)
        (entry,) = parse(content or b"")[0].logs.values()
        return entry
    return None


def _rename_directory(disk: Disk, source: str, target: str) -> None:
    try:
        rename_present(disk, [(source, target)])
    except OSError as error:
        raise LeftBehind(error.errno, f"{disk.full_path(source)} cannot be renamed: {error.strerror}") from error


def _delete_directory(kept: Renames, disk: Disk, source: str, target: str) -> None:
    move_segments(disk, kept)
    try:
        _rename_directory(disk, source, target)
    except LeftBehind as error:
        # overlayfs renames no directory of a lower layer, but removes it.
        try:
            remove_directory(disk, source)
        except OSError:
            raise error from None


def _following_id(topic_id: Uuid, distance: int) -> Uuid:
    return Uuid(((int.from_bytes(topic_id) + distance) % (1 << 128)).to_bytes(16))


def open_log_dir(
    disk: Disk,
    *,
    cluster_id: str,
    node_id: int,
    new_directory_id: Uuid,
    on_catalog_failure: Callable[[OSError], None],
    policy: DeletionPolicy,
) -> LogDir:
    """Lock and open the root directory of `disk`. An empty directory gets the id `new_directory_id`.

    The clean shutdown marker is read and durably deleted before anything relies on it. Raises WrongDirectory.
    """
    try:
        lock = disk.lock(names.LOCK)
    except BlockingIOError as error:
        raise WrongDirectory("another process is using this log directory") from error
    try:
        # An earlier process may have died between renaming or deleting a file and syncing the directory.
        disk.fsync_dir(names.ROOT)
        meta = claim_directory(disk, cluster_id, node_id, new_directory_id)
        return LogDir(disk, lock, meta, _read_directory(disk), on_catalog_failure, policy)
    except BaseException:
        lock.close()
        raise


def check_owner(disk: Disk, *, cluster_id: str | None, node_id: int) -> MetaProperties | None:
    """Return the directory's meta.properties, or None if it has no owner yet.

    Raises WrongDirectory if the owner is another node or cluster. Without a `cluster_id` any cluster is accepted.
    """
    content = read_file(disk, names.META_PROPERTIES, META_PROPERTIES_SIZE_MAX)
    if content is None:
        if any(names.parse_partition_directory(name) and has_log_files(disk, name) for name in disk.listdir("")):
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
        cure = "give this node a directory of its own"
        if meta.node_id == node_id:
            cure += (
                ". If the controllers have lost their data, as in a container without a volume, give them a volume; "
                "then empty this directory, or keep its records with `blumfeld salvage --help`"
            )
        raise WrongDirectory(
            f"the directory belongs to node {meta.node_id} in cluster {meta.cluster_id}, but this is {own}: {cure}"
        )
    return meta


def claim_directory(disk: Disk, cluster_id: str, node_id: int, new_directory_id: Uuid) -> MetaProperties:
    """Return the directory's meta.properties, which is written if it has none. Raises WrongDirectory."""
    meta = check_owner(disk, cluster_id=cluster_id, node_id=node_id)
    if meta is None:
        _forget_previous_owner(disk)
        meta = MetaProperties(cluster_id=cluster_id, node_id=node_id, directory_id=new_directory_id)
        replace_file(disk, names.META_PROPERTIES, render_meta_properties(meta))
    return meta


def _forget_previous_owner(disk: Disk) -> None:
    """`rm -r DIR/*` leaves hidden files, which describe the logs of another directory id."""
    importer.remove_earlier_files(disk)
    if found := list(filter(disk.exists, (*names.CATALOGS, names.CATALOG_SEQUENCE, names.CLEAN_SHUTDOWN))):
        unlink_present(disk, found)
        disk.fsync_dir(names.ROOT)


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
