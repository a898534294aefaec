"""Tells what a directory holds that is named like a log, but that the catalog does not list. All functions block.

The directory may be a log that was created in the second before a crash, a copy or another broker's log that somebody
has put here, or no log at all.
"""

from contextlib import suppress

from broker.log import names
from cluster.seams import Disk


def has_log_files(disk: Disk, directory: str) -> bool:
    with suppress(PermissionError):
        return disk.is_dir(directory) and any(map(names.is_file_of_log, disk.listdir(directory)))
    return False


def is_blank(disk: Disk, directory: str) -> bool:
    """Return whether a directory has nothing but files of a log that has never had a record."""
    with suppress(PermissionError):
        return all(_is_blank_file(disk, directory, name) for name in disk.listdir(directory))
    return False


def _is_blank_file(disk: Disk, directory: str, name: str) -> bool:
    if name == names.segment_file(0, names.LOG_SUFFIX):
        return not disk.file_size(f"{directory}/{name}")
    return names.is_file_of_log(name) and names.LOG_SUFFIX not in name and name != names.STRAY_ENTRY
