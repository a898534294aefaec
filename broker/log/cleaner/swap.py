"""Replaces segments with their compacted segment, safely across a crash at any point.

This module defines the order of the renames, and how startup recovers from each intermediate state. `.cleaned` files
are unfinished and are deleted. Once the log file is renamed to `.swap`, the new segment is complete on disk and the old
ones are deleted. Its name, `FIRST.log.END.swap`, gives the offset range that it replaces.
"""

import errno
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

from broker.log import names
from broker.log.files import FileCache
from broker.log.removal import Removal
from broker.log.scan import VERIFY_CHUNK, scan_batches
from broker.log.segment import Segment
from cluster.seams import Disk

_SWAP_LOG_FILE: Final = re.compile(r"(?P<base>[0-9]{20})\.log(?P<extra_suffix>(\.(?P<end>[0-9]{20}))?\.swap)")
#: The files of a segment that are rewritten. Its producer snapshot is kept.
_REWRITTEN_SUFFIXES: Final = (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX, names.TXN_INDEX_SUFFIX)


class SegmentSwap:
    """Replaces the adjacent segments `replaced` with one new segment, which is on disk under its `.cleaned` names.

    `end_offset` is the base offset of the next segment, or the log end offset. Call `prepare`, sync the directory, then
    call `complete`. Until then, `abort` undoes the swap.
    """

    def __init__(
        self, files: FileCache, directory: str, segment: Segment, replaced: Sequence[Segment], end_offset: int
    ) -> None:
        assert segment.base_offset == replaced[0].base_offset
        self._files = files
        self._directory = directory
        self.segment = segment
        self.replaced = tuple(replaced)
        self._end_offset = end_offset

    def prepare(self) -> None:
        """Rename the files to `.swap`. After the next directory sync, a restart would complete the swap.

        The renames are deferred. Any OSError has errno EIO, because only recovery can handle half-renamed files.
        """
        self._defer((), self.segment.change_suffix(f".{self._end_offset:020d}{names.SWAP_SUFFIX}"))

    def abort(self) -> None:
        """Undo `prepare` because the replaced segments are about to change. Blocks until that is on disk."""
        _unlink(self._files, self.segment.path(names.LOG_SUFFIX))
        self._files.disk.fsync_dir(self._directory)

    def complete(self) -> list[str]:
        """Rename the old files, which must be released, out of the way, and the new files into their place.

        Returns the new paths of the old files, to be unlinked later. The renames are deferred, as in `prepare`.
        """
        removals = [
            _removal(self._files, self._directory, old.base_offset, self.segment.base_offset)
            for old in reversed(self.replaced)
        ]
        self._defer(removals, self.segment.change_suffix(""))
        return [target for removal in removals for target in removal.targets]

    def _defer(self, removals: Sequence[Removal], renames: Sequence[tuple[str, str]]) -> None:
        paths = [path for removal in removals for path in removal.sources] + [path for pair in renames for path in pair]
        self._files.defer(self._directory, paths, partial(self._rename, removals, renames))

    def _rename(self, removals: Sequence[Removal], renames: Sequence[tuple[str, str]]) -> None:
        with _as_fatal_error(self._directory):
            for removal in removals:
                removal.run()
            for source, target in renames:
                self._files.disk.rename(source, target)


@contextmanager
def _as_fatal_error(directory: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise OSError(errno.EIO, f"{directory}: the swap of a compacted segment failed halfway ({error})") from error


def finish_interrupted_swaps(files: FileCache, directory: str) -> list[str]:
    """Complete the prepared swaps and delete the remains of all others, before a log is loaded.

    Returns the names that are then in the directory. Raises LogCorrupt if a prepared segment is damaged.
    """
    file_names = files.disk.listdir(directory)
    if not any(name.endswith((names.CLEANED_SUFFIX, names.SWAP_SUFFIX)) for name in file_names):
        return file_names
    remove_unfinished(files.disk, directory)
    prepared = [match for name in file_names if (match := _SWAP_LOG_FILE.fullmatch(name)) is not None]
    for match in prepared:
        _finish(
            files, directory, int(match["base"]), match["extra_suffix"], int(match["end"]) if match["end"] else None
        )
    left_over = [name for name in files.disk.listdir(directory) if name.endswith(names.SWAP_SUFFIX)]
    for name in left_over:
        _unlink(files, f"{directory}/{name}")
    if prepared:
        files.disk.fsync_dir(directory)
    return files.disk.listdir(directory)


def remove_unfinished(disk: Disk, directory: str) -> None:
    """Delete the files of an unfinished compaction, which must be closed."""
    for name in disk.listdir(directory):
        if name.endswith(names.CLEANED_SUFFIX):
            disk.unlink(f"{directory}/{name}")


def _finish(files: FileCache, directory: str, base_offset: int, extra_suffix: str, end_offset: int | None) -> None:
    """Replace the segments from `base_offset` to `end_offset` (exclusive) with the files that have `extra_suffix`.

    `end_offset` is None for a swap by a release before 0.3.0, whose new segments ended where the old ones did.
    """
    file = files.get(f"{directory}/{names.segment_file(base_offset, names.LOG_SUFFIX)}{extra_suffix}")
    found_end = base_offset
    batches = scan_batches(
        file, 0, file.size(), expected_offset=base_offset, dense=False, verify=True, chunk_size=VERIFY_CHUNK
    )
    for _, header in batches:
        found_end = header.next_offset
    if end_offset is None:
        end_offset = found_end
    for name in reversed(files.disk.listdir(directory)):
        parsed = names.parse_segment_file(name)
        # While the first old log file exists, its companion files are either old or already moved away.
        if parsed is not None and parsed[1] == names.LOG_SUFFIX and base_offset <= parsed[0] < end_offset:
            _removal(files, directory, parsed[0], base_offset).run_now()
    for suffix in (*_REWRITTEN_SUFFIXES, names.LOG_SUFFIX):
        target = f"{directory}/{names.segment_file(base_offset, suffix)}"
        if files.disk.exists(target + extra_suffix):
            files.discard(target + extra_suffix)
            files.disk.rename(target + extra_suffix, target)


def _removal(files: FileCache, directory: str, base_offset: int, new_base_offset: int) -> Removal:
    """Return the removal of an old segment. The log file goes last, as its presence marks the others as old."""
    is_replaced = base_offset == new_base_offset
    companions = _REWRITTEN_SUFFIXES if is_replaced else names.COMPANION_SUFFIXES
    return Removal(files, directory, base_offset, (*companions, names.LOG_SUFFIX), is_replaced=is_replaced)


def _unlink(files: FileCache, path: str) -> None:
    files.discard(path)
    if files.disk.exists(path):
        files.disk.unlink(path)
