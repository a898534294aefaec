"""Removes the files of a segment in a way that the next start can tell from a loss.

They are renamed to `BASE-NUMBER.log.deleted` and so on, where NUMBER counts the removals in the log directory. The
manifest records how many removals it reflects. A segment that it lists is therefore gone on purpose exactly if a file
with a higher number exists. Such a file may be unlinked once a newer manifest is on disk.
"""

import re
from collections.abc import Sequence
from typing import Final

from broker.log import names
from broker.log.files import FileCache

#: Releases before 0.4.0 wrote no number.
_REMOVED_LOG_FILE: Final = re.compile(r"([0-9]{20})(?:-([0-9]{1,19}))?(-replaced)?\.log\.deleted")
#: The log file comes first, as the other files are ignored without it.
ALL_SUFFIXES: Final = (names.LOG_SUFFIX, *names.COMPANION_SUFFIXES)


class Removal:
    """The renames that remove the files with `suffixes` of one segment, in that order.

    With `is_replaced`, another segment gets the same base offset, so the new names must not explain its absence.
    """

    def __init__(
        self,
        files: FileCache,
        directory: str,
        base_offset: int,
        suffixes: Sequence[str] = ALL_SUFFIXES,
        *,
        is_replaced: bool = False,
    ) -> None:
        files.removals += 1
        self._files = files
        self._disk = files.disk
        stem = f"{directory}/{names.segment_file(base_offset, '')}"
        label = f"{files.removals}-replaced" if is_replaced else files.removals
        self.sources = [stem + suffix for suffix in suffixes]
        #: The paths to unlink later. Those of files that the segment did not have never exist.
        self.targets = [f"{stem}-{label}{suffix}{names.DELETED_SUFFIX}" for suffix in suffixes]

    def run_now(self) -> None:
        """Close the files and rename them. Blocks."""
        for source in self.sources:
            self._files.discard(source)
        self.run()

    def run(self) -> None:
        """Rename the files, which the file cache must not hold."""
        for source, target in zip(self.sources, self.targets, strict=True):
            try:
                self._disk.rename(source, target)
            except FileNotFoundError:
                if source.endswith(names.LOG_SUFFIX):
                    # The removal of a missing segment must be recorded, too.
                    self._disk.open(target, create=True).close()


def record_replacement(files: FileCache, directory: str, base_offset: int) -> str:
    """Record that a segment's log file is about to be replaced, as its size may change. Return the path to unlink."""
    (path,) = Removal(files, directory, base_offset, (names.LOG_SUFFIX,), is_replaced=True).targets
    files.disk.open(path, create=True).close()
    return path


def parse_removed_log_file(name: str) -> tuple[int, int, bool] | None:
    """Return the base offset, the number of the removal and `is_replaced`, or None for any other file."""
    match = _REMOVED_LOG_FILE.fullmatch(name)
    return None if match is None else (int(match[1]), int(match[2] or 0), bool(match[3]))
