"""Removes and replaces the files of segments, once the catalog no longer lists them. All functions block.

Files are only renamed to `*.deleted` here, which is quick. They are unlinked later.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from broker.log import names
from cluster.seams import Disk

#: (source, target)
Renames = list[tuple[str, str]]


def removal_of(directory: str, base_offset: int, suffixes: Sequence[str] = names.ALL_SUFFIXES) -> Renames:
    paths = (f"{directory}/{names.segment_file(base_offset, suffix)}" for suffix in suffixes)
    return [(path, path + names.DELETED_SUFFIX) for path in paths]


def rename_present(disk: Disk, renames: Renames) -> None:
    for source, target in renames:
        with suppress(FileNotFoundError):
            disk.rename(source, target)


def unlink_present(disk: Disk, paths: Iterable[str]) -> None:
    for path in paths:
        with suppress(FileNotFoundError):
            disk.unlink(path)
