"""Syncs of files and directories by their paths, as the work of jobs."""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from typing import Final

from cluster.seams import Disk, Job
from cluster.storage import OUT_OF_DESCRIPTORS

#: The other threads for jobs remain for reads.
_CONCURRENT_SYNCS: Final = 4


class SyncFailed(OSError):
    """A sync failed. The state of the disk is then unknown, even if the errno is only ENOSPC."""


def run_all(disk: Disk, syncs: Iterable[Callable[[], None]]) -> Iterator[Job[None]]:
    """Run `syncs` as jobs, a few at a time, and yield the jobs to wait for. Raises the first error."""
    waiting, running = deque(syncs), deque[Job[None]]()
    while waiting or running:
        while waiting and len(running) < _CONCURRENT_SYNCS:
            running.append(disk.start(waiting.popleft()))
        yield running[0]
        running.popleft().finish()


def sync_file(disk: Disk, path: str) -> None:
    with closing(disk.open(path)) as file:
        try:
            file.sync()
        except OSError as error:
            raise SyncFailed(*error.args) from error


def sync_file_if_present(disk: Disk, path: str) -> None:
    with suppress(FileNotFoundError):
        sync_file(disk, path)


def sync_directory_if_present(disk: Disk, directory: str) -> None:
    try:
        disk.fsync_dir(directory)
    except FileNotFoundError:
        pass
    except OSError as error:
        if error.errno in OUT_OF_DESCRIPTORS:
            raise
        raise SyncFailed(*error.args) from error
