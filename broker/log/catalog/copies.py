"""Reads and writes the two files of the catalog. All functions block, and touch no state of the process.

An edit counts once both files have it. So if one file is missing, corrupt, cut or old, the other has all that counts.
"""

from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from typing import Final, NamedTuple

from broker.log import names
from broker.log.catalog.edits import Contents, parse, parse_line, render_edit, render_line, render_whole
from cluster.seams import Disk, Unreadable
from cluster.storage import FULL, TEMPORARY_SUFFIX, read_optional_file, replace_file

_SIZE_MAX: Final = 1 << 30
#: The zeros after the last edit. They let a full disk take the edits that free space.
PADDING_BYTES: Final = 16 * 1024
#: A file is written anew when its later edits are larger than this, and larger than its first edit.
EDITS_BYTES_MIN: Final = 128 * 1024


class Extent(NamedTuple):
    """Where the first edit and the last edit of a file end."""

    first: int
    last: int


#: The files that hold the current catalog.
Extents = Mapping[str, Extent]


def read_copies(disk: Disk) -> tuple[Contents | None, Extents]:
    """Return the newest intact catalog, or None if there is none or a newer one is known to have existed."""
    files = {name: _read_durable(disk, name) for name in names.CATALOGS}
    parsed: dict[bytes, tuple[Contents, int]] = {}
    for content in dict.fromkeys(files.values()):
        with suppress(ValueError):
            parsed[content] = parse(content)
    newest = max((contents for contents, _ in parsed.values()), key=lambda each: each.sequence, default=None)
    if newest is None or newest.sequence < read_sequence(disk):
        return None, {}
    return newest, {
        name: Extent(content.index(b"\n") + 1, parsed[content][1])
        for name, content in files.items()
        if content in parsed and parsed[content][0] == newest
    }


def render_sequence(sequence: int) -> bytes:
    """Return the content of `names.CATALOG_SEQUENCE`, which shows that both files are old or gone."""
    return render_line(b"%d" % sequence)


def read_sequence(disk: Disk) -> int:
    return int(parse_line((read_optional_file(disk, names.CATALOG_SEQUENCE, 64) or b"")[:-1]) or 0)


def write_copies(disk: Disk, extents: Extents, old: Contents, new: Contents, changed: Collection[str]) -> Extents:
    """Durably turn `old` into `new`. A file that is not in `extents` is written anew."""
    edit = render_edit(old, new, changed) if extents else b""
    return {name: _write(disk, name, extents.get(name), edit, new) for name in names.CATALOGS}


def find_damaged(disk: Disk, extents: Extents) -> list[str]:
    """Return the files that do not have intact edits up to the end of their extent on the device."""
    damaged = list(extents)
    for name, extent in extents.items():
        with suppress(FileNotFoundError, Unreadable):
            content = disk.read_uncached(name, extent.last, 0)
            if content[extent.last - 1 :] == b"\n" and all(map(parse_line, content[:-1].split(b"\n"))):
                damaged.remove(name)
    return damaged


def _read_durable(disk: Disk, name: str) -> bytes:
    """Files are removed on the strength of the result, so the result must not exist in the page cache alone."""
    with suppress(FileNotFoundError), closing(disk.open(name)) as file:
        file.sync_and_drop_cache()
    return read_optional_file(disk, name, _SIZE_MAX) or b""


def _write(disk: Disk, name: str, extent: Extent | None, edit: bytes, new: Contents) -> Extent:
    if extent is None or not disk.exists(name):
        return _write_whole(disk, name, new)
    end = extent.last + len(edit)
    if end - extent.first > max(extent.first, EDITS_BYTES_MIN):
        try:
            return _write_whole(disk, name, new)
        except OSError as error:
            if error.errno not in FULL or not disk.exists(name + TEMPORARY_SUFFIX):
                raise
            disk.unlink(name + TEMPORARY_SUFFIX)
    with closing(disk.open(name)) as file:
        file.pwrite((edit,), extent.last)
        if file.size() < end + PADDING_BYTES // 2 and disk.free_bytes() > PADDING_BYTES:
            file.pwrite((bytes(PADDING_BYTES),), end)
        file.sync()
    return Extent(extent.first, end)


def _write_whole(disk: Disk, name: str, contents: Contents) -> Extent:
    line = render_whole(contents)
    replace_file(disk, name, line + bytes(PADDING_BYTES))
    return Extent(len(line), len(line))
