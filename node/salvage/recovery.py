"""Offline recovery after disk loss: inspect a node's data, copy its metadata to another node, or reset the node.

These operations run while the node is stopped. Logs and metadata are renamed, never deleted.
"""

import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from broker.log import names
from broker.log.catalog.copies import read_copies
from broker.log.catalog.edits import Contents, render_whole
from broker.log.catalog.entry import NOT_SYNCED, LogEntry
from broker.log.checkpoints import parse_clean_shutdown
from broker.log.journal.replay import replay_journal
from broker.log.log_dir import check_owner, read_stray_entry
from broker.log.opening import importer
from broker.log.opening.unlisted import has_log_files
from cluster.host.disk import HostDisk
from cluster.ids import ZERO_UUID, TopicPartition
from cluster.seams import Disk
from cluster.storage import read_file, read_optional_file, replace_file
from cluster.structures.value_class import value_class
from controller.decision_checksums import MARKER_FILE
from controller.raft.barrier import StorageCorrupt, StorageDamaged
from controller.raft.copy import copy_voter, read_founding_id, read_voter_identity, read_voters
from node.runtime import node_lock
from node.runtime.roles import CONTROLLER_DIRECTORY

#: The files that describe the logs and the owner of a directory.
_NODE_FILES: Final = (
    *names.CHECKPOINTS,
    names.CLEAN_SHUTDOWN,
    *names.CATALOGS,
    names.CATALOG_SEQUENCE,
    names.META_PROPERTIES,
    names.JOURNAL,
)


class SalvageError(Exception):
    """A salvage operation failed. The message gives the cause and a fix."""


@value_class(frozen=True, slots=True, kw_only=True)
class StoredLog:
    """The log of one partition in a data directory."""

    partition: TopicPartition
    directory: str
    size_bytes: int
    #: True if the log was renamed to `-stray` because it is not in the metadata.
    is_stray: bool


@contextmanager
def stopped_node(data: Path) -> Iterator[HostDisk]:
    """Lock a node's data directory, so that the node cannot start, and yield it. Raises NodeRunning."""
    lock = node_lock.take(data)
    try:
        yield HostDisk(str(data))
    finally:
        os.close(lock)


def stored_logs(disk: Disk) -> list[StoredLog]:
    """Return all logs in a data directory, sorted by partition, with stray logs last."""
    logs = []
    for name in disk.listdir(""):
        partition, stray = names.parse_partition_directory(name), names.parse_stray_directory(name)
        if (partition is not None or stray is not None) and has_log_files(disk, name):
            size_bytes = sum(disk.file_size(f"{name}/{file}") for file in _segments(disk, name))
            topic_partition = stray[0] if partition is None and stray is not None else partition
            assert topic_partition is not None
            logs.append(
                StoredLog(partition=topic_partition, directory=name, size_bytes=size_bytes, is_stray=partition is None)
            )
    return sorted(logs, key=lambda log: (log.is_stray, log.partition, log.directory))


def describe(disk: Disk) -> Iterator[str]:
    """Yield lines that describe the directory's node, cluster, metadata and logs."""
    owner = read_file(disk, names.META_PROPERTIES, 4096)
    if owner is not None:
        yield from owner.decode(errors="replace").splitlines()
    yield f"metadata   {_describe_metadata(_metadata_disk(disk))}"
    for log in stored_logs(disk):
        kind = "stray log" if log.is_stray else "log"
        yield f"{kind:10} {log.partition}  {log.size_bytes:,} bytes  {log.directory}"


def _describe_metadata(disk: Disk) -> str:
    identity = read_voter_identity(disk)
    if identity is None:
        return "none"
    try:
        voters = read_voters(disk, identity)
    except StorageDamaged as error:
        return f"of controller {identity.node_id}, corrupt: {error.damage}"
    role = "one of" if identity.node_id in voters else "an observer of"
    return f"of controller {identity.node_id}, {role} {', '.join(map(str, voters)) or 'no cluster yet'}"


def copy_metadata(source: Disk, target: Disk, node_id: int) -> list[str]:
    """Copy the controller metadata in `source` to `target`, the directory of node `node_id`.

    The target's old metadata is renamed, and so are its logs if they belong to a separately bootstrapped cluster.
    Return their new names.
    """
    if read_voter_identity(_metadata_disk(source)) is None:
        raise SalvageError("the first directory holds no metadata to copy")
    if _metadata_disk(source).exists(MARKER_FILE):
        raise SalvageError(
            "the first directory is that of a controller that was stopped for wrong metadata: copy from another "
            f"controller, or, if there is none, delete {_metadata_disk(source).full_path(MARKER_FILE)} first"
        )
    owner = check_owner(target, cluster_id=None, node_id=node_id)
    is_foreign = owner is not None and (owner.founding_id or ZERO_UUID) != read_founding_id(_metadata_disk(source))
    renamed = reset_node(target) if is_foreign else _rename_metadata(target)
    target.mkdir(CONTROLLER_DIRECTORY)  # frees set-aside segments if the disk is full
    _metadata_disk(target).sync_parents()
    try:
        copy_voter(_metadata_disk(source), _metadata_disk(target), node_id)
    except StorageCorrupt as error:
        raise SalvageError(str(error)) from None
    return renamed


def reset_node(disk: Disk) -> list[str]:
    """Reset the directory to that of a new node by renaming its logs and metadata. Return their new names."""
    moves = {}
    for log, entry in _replayed_entries(disk):
        target = moves[log.directory] = names.stray_directory(log.partition, entry.topic_id)
        if disk.exists(target):
            raise SalvageError(f"{target} exists already: move it out of this directory")
        replace_file(disk, f"{log.directory}/{names.STRAY_ENTRY}", render_whole(Contents(1, {log.directory: entry})))
    renamed = _rename_metadata(disk)
    for source, target in moves.items():
        disk.rename(source, target)
    disk.fsync_dir(names.ROOT)
    importer.remove_earlier_files(disk)
    for name in filter(disk.exists, _NODE_FILES):
        disk.unlink(name)
    disk.fsync_dir(names.ROOT)
    return [*renamed, *moves.values()]


def _replayed_entries(disk: Disk) -> Iterator[tuple[StoredLog, LogEntry]]:
    """Replay the journal, and yield each log that is no stray log, with the entry from which a broker would open it."""
    is_earlier = importer.is_of_earlier_release(disk)
    catalog, clean_epoch = None if is_earlier else read_copies(disk)[0], None
    is_whole = replay_journal(disk, None if catalog is None else catalog.logs)
    if not is_whole:
        logging.getLogger(__name__).warning(
            "warning: %s is missing or corrupt, so the logs may lack their newest acknowledged records -> give "
            "`blumfeld salvage records` the directories of the other nodes too",
            disk.full_path(names.JOURNAL),
        )
    with suppress(ValueError):
        clean_epoch = parse_clean_shutdown(read_optional_file(disk, names.CLEAN_SHUTDOWN, 4096) or b"")
    hints = importer.read_hints(disk, clean_epoch, is_earlier=is_earlier) if catalog is None else {}
    for log in stored_logs(disk):
        if not log.is_stray:
            entry = None if catalog is None else catalog.logs.get(log.directory)
            entry = entry or read_stray_entry(disk, log.directory)
            entry = entry or importer.import_log(disk, log.directory, hints.get(log.partition, importer.Hints()))
            yield log, entry if is_whole else entry._replace(sync_state=NOT_SYNCED)


def _segments(disk: Disk, directory: str) -> list[str]:
    return sorted(name for name in disk.listdir(directory) if name.endswith(names.LOG_SUFFIX))


def _metadata_disk(disk: Disk) -> HostDisk:
    assert isinstance(disk, HostDisk)
    return HostDisk(os.path.join(disk.root, CONTROLLER_DIRECTORY), is_private=True, log_dir=disk)


def _rename_metadata(disk: Disk) -> list[str]:
    if not disk.exists(CONTROLLER_DIRECTORY):
        return []
    number = 1
    while disk.exists(target := f"{CONTROLLER_DIRECTORY}.{number}-stray"):
        number += 1
    disk.rename(CONTROLLER_DIRECTORY, target)
    disk.fsync_dir("")
    return [target]
