"""Gives the files that root creates in a node's directory to the node's account, which could not open them."""

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from broker.log.names import META_PROPERTIES
from node.runtime.node_lock import LOCK_FILE


class _Owner(NamedTuple):
    uid: int
    gid: int


def make_data_directory(data: Path, like: Path) -> None:
    """Create `data` if it is missing. If root does that, the owner of the data directory `like` gets it."""
    for path in reversed([each for each in (data, *data.parents) if not each.exists()]):
        path.mkdir()
        if not os.geteuid():
            os.chown(path, *_owner_of(like))


@contextmanager
def keeping_owner(data: Path) -> Iterator[None]:
    """Also after a failure, hand over what the block has created in `data`. Root's earlier files stay as they are."""
    owner = _owner_of(data)
    if os.geteuid() or not owner.uid:
        yield
        return
    earlier = {status.st_ino for _, _, status in _files_of_root(data)}
    try:
        yield
    finally:
        for directory, name, status in _files_of_root(data):
            if status.st_ino not in earlier and (stat.S_ISDIR(status.st_mode) or status.st_nlink == 1):
                os.chown(name, *owner, dir_fd=directory, follow_symlinks=False)


def _owner_of(data: Path) -> _Owner:
    """A volume may belong to root although the node's files in it do not."""
    statuses = [each.stat() for each in (data / META_PROPERTIES, data / LOCK_FILE, data) if each.exists()]
    return next((_Owner(each.st_uid, each.st_gid) for each in statuses if each.st_uid), _Owner(0, 0))


def _files_of_root(data: Path) -> Iterator[tuple[int, str, os.stat_result]]:
    """Yield the descriptor of each entry's directory, its name and its status. No link inside `data` is followed."""
    for _, directories, files, descriptor in os.fwalk(data.resolve()):
        for name in (*directories, *files):
            status = os.stat(name, dir_fd=descriptor, follow_symlinks=False)
            if not status.st_uid:
                yield descriptor, name, status
