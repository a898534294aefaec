"""Replace a voter's damaged directory with a new one, and keep the damaged one for the operator.

The new directory is prepared under another name and then renamed. A crash therefore never leaves the voter without a
journal, which it could mistake for the first start of a new cluster.
"""

from itertools import count
from typing import Final

from cluster.seams import Disk

_REPLACEMENT_SUFFIX: Final = ".new"


def replacement_of(directory: str) -> str:
    """Return the directory in which the replacement for `directory` is prepared."""
    return directory + _REPLACEMENT_SUFFIX


def replace_damaged(disk: Disk, directory: str) -> str:
    """Rename `directory` to an unused name, which is returned, and move its prepared replacement into its place."""
    kept = next(name for number in count(1) if not disk.exists(name := f"{directory}.damaged-{number}"))
    disk.fsync_dir(directory.rpartition("/")[0])
    disk.rename(directory, kept)
    finish_replacement(disk, directory)
    return kept


def finish_replacement(disk: Disk, directory: str) -> None:
    """Move the replacement into place if `directory` has been renamed."""
    if not disk.exists(directory) and disk.exists(replacement_of(directory)):
        disk.rename(replacement_of(directory), directory)
        disk.fsync_dir(directory.rpartition("/")[0])
