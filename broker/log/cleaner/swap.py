"""Putting a compacted segment in the place of the segments that it was made of, whatever moment a crash comes at.

Owns the order of the renames, and what a start makes of each state that they pass through:
`.cleaned` files are unfinished and go; once the log file is called `.swap`, everything of the new segment is on disk,
and the old ones go. Which they are stands in its name, `FIRST.log.END.swap`: those from one offset to the other.
"""

import errno
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from broker.log import names
from broker.log.files import FileCache
from broker.log.scan import VERIFY_CHUNK, scan_batches
from broker.log.segment import Segment

_OFFERED_LOG: Final = re.compile(r"(?P<base>[0-9]{20})\.log(?P<ending>(\.(?P<end>[0-9]{20}))?\.swap)")
#: What of a segment is made anew; its snapshot of producer state is not.
_RENEWED_SUFFIXES: Final = (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX, names.TXN_INDEX_SUFFIX)


class SegmentSwap:
    """One new segment, sealed and on disk under its `.cleaned` names, for `replaced`, neighbours in ascending order.

    The segment behind them, or the end of the log, is at `end_offset`.

    `offer`, then have the names in the folder synced, then `complete`. Until then `withdraw` leaves all as it was.
    """

    def __init__(
        self, files: FileCache, folder: str, segment: Segment, replaced: Sequence[Segment], end_offset: int
    ) -> None:
        assert segment.base_offset == replaced[0].base_offset
        self._files = files
        self._folder = folder
        self.segment = segment
        self.replaced = tuple(replaced)
        self._end_offset = end_offset

    def offer(self) -> None:
        """From the next sync of the folder on, a start completes the swap. An OSError is of errno EIO, whatever it was.

        Only a start knows what to make of files that are half renamed.
        """
        with _needs_a_start(self._folder):
            self.segment.rename_files(f".{self._end_offset:020d}{names.SWAP_SUFFIX}")

    def withdraw(self) -> None:
        """Undo `offer`: the replaced segments are about to change. Blocks until that is on disk."""
        _unlink(self._files, self.segment.path(names.LOG_SUFFIX))
        self._files.disk.fsync_dir(self._folder)

    def complete(self) -> list[str]:
        """Rename the old files out of the way, whose log files were released, and the new ones into their place.

        Returns the new names of the old ones, for unlinking at leisure. An OSError is as with `offer`.
        """
        removed = []
        with _needs_a_start(self._folder):
            for segment in reversed(self.replaced):
                is_first = segment.base_offset == self.segment.base_offset
                removed += _move_away(self._files, self._folder, segment.base_offset, keep_snapshot=is_first)
            self.segment.rename_files("")
        return removed


@contextmanager
def _needs_a_start(folder: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise OSError(errno.EIO, f"{folder}: a compacted segment is half in its place ({error})") from error


def finish_interrupted_swaps(files: FileCache, folder: str) -> list[str]:
    """Before a log is loaded: complete the swaps that were offered, remove what is left of all others.

    Returns the names that the folder then holds. Raises LogCorrupt when an offered segment is damaged.
    """
    found = files.disk.listdir(folder)
    if not any(name.endswith((names.CLEANED_SUFFIX, names.SWAP_SUFFIX)) for name in found):
        return found
    remove_unfinished(files, folder)
    offered = [match for name in found if (match := _OFFERED_LOG.fullmatch(name)) is not None]
    for match in offered:
        _finish(files, folder, int(match["base"]), match["ending"], int(match["end"]) if match["end"] else None)
    left_over = [name for name in files.disk.listdir(folder) if name.endswith(names.SWAP_SUFFIX)]
    for name in left_over:
        _unlink(files, f"{folder}/{name}")
    if offered:
        files.disk.fsync_dir(folder)
    return files.disk.listdir(folder)


def remove_unfinished(files: FileCache, folder: str) -> None:
    """Remove what a compaction that did not come to its end has written."""
    for name in files.disk.listdir(folder):
        if name.endswith(names.CLEANED_SUFFIX):
            _unlink(files, f"{folder}/{name}")


def _finish(files: FileCache, folder: str, base_offset: int, ending: str, end_offset: int | None) -> None:
    """Put the segment with `ending` in the place of those from `base_offset` to `end_offset`, exclusive.

    None: an earlier version offered it, which made new segments end where the old ones did.
    """
    file = files.get(f"{folder}/{names.segment_file(base_offset, names.LOG_SUFFIX)}{ending}")
    found_end = base_offset
    batches = scan_batches(
        file, 0, file.size(), expected_offset=base_offset, dense=False, verify=True, chunk_size=VERIFY_CHUNK
    )
    for _, header in batches:
        found_end = header.next_offset
    if end_offset is None:
        end_offset = found_end
    for name in reversed(files.disk.listdir(folder)):
        parsed = names.parse_segment_file(name)
        # While the first of the old logs is there, so are all of its other files, or they are away already.
        if parsed is not None and parsed[1] == names.LOG_SUFFIX and base_offset <= parsed[0] < end_offset:
            _move_away(files, folder, parsed[0], keep_snapshot=parsed[0] == base_offset)
    for suffix in (*_RENEWED_SUFFIXES, names.LOG_SUFFIX):
        target = f"{folder}/{names.segment_file(base_offset, suffix)}"
        if files.disk.exists(target + ending):
            files.discard(target + ending)
            files.disk.rename(target + ending, target)


def _move_away(files: FileCache, folder: str, base_offset: int, *, keep_snapshot: bool) -> list[str]:
    """Rename the files of an old segment. Its log goes last: until then its other files may be told from new ones."""
    companions = _RENEWED_SUFFIXES if keep_snapshot else names.COMPANION_SUFFIXES
    moved = []
    for suffix in (*companions, names.LOG_SUFFIX):
        path = f"{folder}/{names.segment_file(base_offset, suffix)}"
        files.discard(path)
        if files.disk.exists(path):
            files.disk.rename(path, path + names.DELETED_SUFFIX)
            moved.append(path + names.DELETED_SUFFIX)
    return moved


def _unlink(files: FileCache, path: str) -> None:
    files.discard(path)
    if files.disk.exists(path):
        files.disk.unlink(path)
