"""Tells without a system call that this process is no fork. `os.getpid` can cost as much as the rest of a record."""

import mmap
import sys
from contextlib import suppress
from functools import cache
from typing import Final

_MADV_WIPEONFORK: Final = 18
_INVALID_ADVICE: Final = -1


@cache
def fork_mark(process_id: int) -> mmap.mmap | bytes:
    """Return memory whose first byte is 0 in every forked child. It is 1 in this process, if the system can do that."""
    if sys.platform == "linux":
        page = mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE)
        # Some emulators accept any advice, and follow none.
        if _advise(page, _MADV_WIPEONFORK) and not _advise(page, _INVALID_ADVICE):
            page[0] = 1
            return page
    return b"\0"


def _advise(page: mmap.mmap, advice: int) -> bool:
    with suppress(OSError):
        page.madvise(advice)
        return True
    return False
