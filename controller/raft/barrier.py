"""Sync barriers: points at which the voter, which does no blocking I/O itself, must wait for the disk.

Code that must wait until a file is durable is a generator: it yields the file, or the job that writes it, and its
driver syncs that and resumes it. The same code can therefore run on an event loop, on a simulated disk, or with a
driver that never syncs, which tests use to prove that the syncs are needed.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

from cluster.seams import Buffer, Disk, ExpectedFatalError, File, Job

#: Suffix of a file that is still being written. Such a file left by a crash is overwritten.
TEMPORARY_SUFFIX: Final = ".tmp"


class FileJob:
    """A job that prepares or makes a change to `path`. It is synced like a file. Its generator reports any failure."""

    def __init__(self, path: str, job: Job[object]) -> None:
        self.path = path
        self.job = job

    def sync(self) -> None:
        with suppress(OSError):
            self.job.finish()


#: Yields each file or job that must be synced before the generator is resumed.
Barrier = Iterator[File | FileJob]


#: The advice appended to error messages about lost quorum metadata.
SALVAGE_ADVICE: Final = "`blumfeld salvage --help` explains how to restore the old metadata or continue without it"
#: The advice for a node that was configured as the only controller, and may have got peers since.
JOIN_ADVICE: Final = (
    "If the cluster has other controllers, list them in controller.quorum.bootstrap.servers and remove "
    "controller.quorum.voters"
)


def recovery_advice(disk: Disk, path: str) -> str:
    """Return advice for the operator when the file at `path` is damaged and no other voter has a copy."""
    directory = disk.full_path(path.rpartition("/")[0])
    return f"restore the directory {directory} from a backup, or see `blumfeld salvage --help`. {JOIN_ADVICE}"


class StorageFailed(ExpectedFatalError):
    """A disk operation of the quorum failed. The file's state is unknown, so the process must exit."""


class StorageCorrupt(ExpectedFatalError):
    """The stored data is corrupt, so the voter must not start. The message says how to recover."""


class StorageDamaged(StorageCorrupt):
    """The voter's own files are damaged or incomplete. A voter with peers replaces them with the majority's copy."""

    def __init__(self, damage: str, advice: str) -> None:
        super().__init__(f"{damage}: {advice}")
        self.damage = damage


def sync_each(barrier: Barrier) -> None:
    """Run `barrier` to completion with blocking syncs. Raises StorageFailed."""
    for file in barrier:
        try:
            file.sync()
        except OSError as error:
            raise StorageFailed(f"sync of {file.path}: {error}") from error


def write_temporary(disk: Disk, path: str, content: list[Buffer]) -> Barrier:
    """Write and sync a temporary file next to `path`, for `rename_into_place`. Raises StorageFailed."""
    temporary = path + TEMPORARY_SUFFIX

    def write() -> None:
        file = disk.open(temporary, create=True)
        try:
            file.truncate(0)
            file.pwrite(content, 0)
            file.sync()
        finally:
            file.close()

    return _run_as_job(disk, write, "writing", temporary)


def rename_into_place(disk: Disk, path: str) -> Barrier:
    """Durably rename the temporary file to `path`. Raises StorageFailed."""

    def rename() -> None:
        disk.rename(path + TEMPORARY_SUFFIX, path)
        disk.fsync_dir(path.rpartition("/")[0])

    return _run_as_job(disk, rename, "replacing", path)


def _run_as_job(disk: Disk, work: Callable[[], None], action: str, path: str) -> Barrier:
    job = disk.start(work)
    yield FileJob(path, job)
    try:
        job.finish()
    except OSError as error:
        raise StorageFailed(f"{action} {path}: {error}") from error
