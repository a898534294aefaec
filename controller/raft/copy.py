"""Copy the state of one stopped voter to another that lost its disk.

This recovers a quorum that has lost its majority and would otherwise never elect a leader again. Entries that only the
lost voters had are gone. Raft does not cover this case; etcd and Consul call it disaster recovery.
"""

from typing import Final

from cluster.seams import Disk
from cluster.storage import read_file, replace_file
from controller.raft.barrier import StorageCorrupt
from controller.raft.journal import FILE_BYTES_MAX, Identity, Journal, parse_identity
from controller.raft.settings import RaftSettings
from controller.raft.snapshot import SnapshotStore
from controller.raft.storage import FOUNDING_ID_BYTES_MAX, voter_history

_DIRECTORY: Final = RaftSettings().directory
JOURNAL: Final = f"{_DIRECTORY}/journal"
FOUNDING: Final = f"{_DIRECTORY}/founding"
_SNAPSHOT: Final = f"{_DIRECTORY}/snapshot"
_OTHER_FILES: Final = (_SNAPSHOT, FOUNDING)


def read_voter_identity(disk: Disk) -> Identity | None:
    """Return the identity of the voter stored on `disk`, or None if there is none."""
    return parse_identity(read_file(disk, JOURNAL, FILE_BYTES_MAX) or b"")


def read_voters(disk: Disk, identity: Identity) -> tuple[int, ...]:
    """Return the current voters on `disk`, which is only read. Raises StorageCorrupt, StorageFailed and OSError."""
    journal = Journal(disk, JOURNAL, identity)
    journal.inspect()
    return voter_history(journal, SnapshotStore(disk, _SNAPSHOT, RaftSettings().snapshot_bytes_max).load()).current.ids


def read_founding_id(disk: Disk) -> bytes:
    """Return the founding id (the random id chosen at bootstrap) stored on `disk`, or empty bytes."""
    return read_file(disk, FOUNDING, FOUNDING_ID_BYTES_MAX) or b""


def copy_voter(source: Disk, target: Disk, node_id: int) -> Identity:
    """Copy the voter state from `source` to the empty `target`, under the identity of `node_id`.

    Returns the identity of the source. Raises StorageCorrupt, StorageFailed and OSError. Blocks.
    """
    identity = read_voter_identity(source)
    if identity is None:
        raise StorageCorrupt("the source has no readable metadata")
    others = [voter for voter in read_voters(source, identity) if voter != identity.node_id]
    if node_id not in others:
        raise StorageCorrupt(f"node {node_id} is not one of the other controllers of this cluster: {others}")
    journal = Journal(source, JOURNAL, identity)
    journal.recover()
    target.mkdir(_DIRECTORY)
    target.fsync_dir("")
    for path in _OTHER_FILES:
        content = read_file(source, path, RaftSettings().snapshot_bytes_max)
        if content is not None:
            replace_file(target, path, content)
    journal.copy_as(node_id, target, JOURNAL)
    journal.close()
    return identity
