"""Reads a log from a task without making the event loop wait for the disk."""

from collections.abc import Callable

from broker.log.files import FileCache
from cluster.seams import ResultT, WouldBlock, wait_ignoring_failure


async def when_cached(files: FileCache, read: Callable[[], ResultT]) -> ResultT:
    """Return the result of `read`, which is repeated until all that it needs is in the page cache.

    Other tasks run between two attempts, so `read` must look at the log anew each time.
    """
    while True:
        try:
            return files.without_blocking(read)
        except WouldBlock as blocked:
            job = blocked.job
        await wait_ignoring_failure(job)
