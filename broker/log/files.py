"""Access to the files of a log directory: a bounded cache of open files, and changes that happen beside the loop.

The cache never holds the file that is being written, and never syncs. A deferred change is already made in memory, so
any use of one of its paths waits for it: with WouldBlock if the caller can try again later, and else by blocking.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final, NamedTuple

from broker.log.deletion.deleted_segments import DeletedSegments
from broker.log.deletion.policy import DeletionPolicy
from broker.log.deletion.rescue import Rescue
from broker.log.journal.journal import Journal
from broker.log.syncs import SyncFailed
from cluster.seams import Disk, File, Job, ResultT, WouldBlock
from cluster.storage import FULL

#: Per log directory. A lookup in a sealed segment needs up to three files at a time.
OPEN_FILES_MAX: Final = 256


class LeftBehind(OSError):
    """A file or a directory that no log needs could not be renamed or removed."""


class _Change(NamedTuple):
    paths: frozenset[str]
    job: Job[None]


class FileCache:
    """The open files of one disk, by path. Do not keep a file from `get`: the next `get` may close it."""

    def __init__(self, disk: Disk, policy: DeletionPolicy, capacity: int = OPEN_FILES_MAX) -> None:
        assert capacity >= 4
        self.disk = disk
        self.policy = policy
        self._capacity = capacity
        self._files: OrderedDict[str, File] = OrderedDict()
        #: For each directory, the deferred changes whose outcome has not been seen yet, oldest first.
        self._changes: dict[str, list[_Change]] = {}
        #: The failures of deferred changes that harm no log, until the caller has reported them.
        self.left_behind: list[LeftBehind] = []
        #: The bytes appended to all logs, for the policy of writing them back.
        self.appended_bytes = 0
        #: Called at each append, while that policy waits for one.
        self.on_append: Callable[[], None] | None = None
        self.journal = Journal(disk)
        self.deleted_segments = DeletedSegments(disk, policy)
        self.rescue = Rescue(disk, policy, lambda: self.deleted_segments.size_bytes)

    def __len__(self) -> int:
        return len(self._files)

    def get(self, path: str) -> File:
        """Return the open file at `path`. Raises FileNotFoundError."""
        file = self._files.get(path)
        if file is not None:
            self._files.move_to_end(path)
            return file
        self.settle_path(path)
        file = self.disk.open(path)
        self._files[path] = file
        if len(self._files) > self._capacity:
            self._files.popitem(last=False)[1].close()
        return file

    def write_at(self, path: str, data: bytes, position: int) -> None:
        """Make a small file end with `data` at `position`. The file is created if it does not exist."""
        if path not in self._files:
            self.settle_path(path)
            self.disk.open(path, create=True).close()
        file = self.get(path)
        if data:
            file.pwrite((data,), position)
        if file.size() > position + len(data):
            file.truncate(position + len(data))

    def is_open(self, path: str) -> bool:
        return path in self._files

    def take(self, path: str) -> File | None:
        """Remove the file from the cache and return it, if it is open. The caller must close it."""
        self.settle_path(path)
        return self._files.pop(path, None)

    def discard(self, path: str) -> None:
        """Close the file. Call this before its path is renamed, replaced or deleted."""
        self.settle_path(path)
        self._close(path)

    def discard_directory(self, directory: str) -> None:
        """Close every file in `directory`. Call this before the directory is renamed or deleted."""
        prefix = f"{directory}/"
        for path in [path for path in self._files if path.startswith(prefix)]:
            self._close(path)

    def _close(self, path: str) -> None:
        file = self._files.pop(path, None)
        if file is not None:
            file.close()

    def close(self) -> None:
        while self._files:
            self._files.popitem()[1].close()

    def without_blocking(self, read: Callable[[], ResultT]) -> ResultT:
        """Return the result of `read`, or raise WouldBlock where it would wait for the disk.

        `read` must be safe to repeat after that exception.
        """
        disk = self.disk
        before, disk.reads_may_block = disk.reads_may_block, False
        try:
            return read()
        finally:
            disk.reads_may_block = before

    # --- Deferred changes

    def defer(self, directory: str, paths: Iterable[str], work: Callable[[], None]) -> Job[None]:
        """Have `work` change `paths` in `directory` beside the loop, after all changes that were deferred earlier.

        An error of `work` is raised here if it is known at once, and else by whatever first waits for the change.
        """
        return self.track(directory, paths, self.disk.start_in_order(work))

    def track(self, directory: str, paths: Iterable[str], job: Job[None]) -> Job[None]:
        """Like `defer`, for a job that the caller has started."""
        touched = frozenset(paths)
        for path in touched:
            self._close(path)
        if job.done():
            self._finish(job)
        else:
            self._changes.setdefault(directory, []).append(_Change(touched, job))
        return job

    def deferred(self, directory: str) -> tuple[Job[None], ...]:
        """Return the changes in `directory` that must be done before it is synced."""
        return tuple(change.job for change in self._changes.get(directory, ()))

    def changing_paths(self, directory: str) -> set[str]:
        return {path for change in self._changes.get(directory, ()) if not change.job.done() for path in change.paths}

    def settle_path(self, path: str) -> None:
        """Wait for the deferred changes of `path`. Raises OSError and WouldBlock."""
        if self._changes:
            directory = path.rpartition("/")[0]
            self._settle(directory, [change for change in self._changes.get(directory, ()) if path in change.paths])

    def settle(self, directory: str) -> None:
        """Wait for all deferred changes in `directory`. Raises OSError and WouldBlock."""
        self._settle(directory, list(self._changes.get(directory, ())))

    def require_settled(self, directory: str) -> None:
        """Like `settle`, but always raise WouldBlock instead of waiting."""
        self.without_blocking(lambda: self.settle(directory))

    def settle_ignoring_vanished(self, directory: str) -> None:
        """Like `settle`, but a change whose file or directory has vanished does not count as failed."""
        while directory in self._changes:
            with suppress(FileNotFoundError):
                self.settle(directory)

    def settle_all(self) -> None:
        """Like `settle_ignoring_vanished`, for all directories."""
        for directory in tuple(self._changes):
            self.settle_ignoring_vanished(directory)

    def check_deferred(self, directory: str | None = None) -> None:
        """Forget the deferred changes that are done, in `directory` or in all. Raises the OSError of a failed one.

        All that have found the disk full count as one, so that none is reported after the disk has free space again.
        """
        no_space: OSError | None = None
        for each in tuple(self._changes) if directory is None else (directory,):
            for change in [change for change in self._changes.get(each, ()) if change.job.done()]:
                try:
                    self._settle(each, [change])
                except OSError as error:
                    if error.errno not in FULL or isinstance(error, SyncFailed):
                        raise
                    no_space = error
        if no_space is not None:
            raise no_space

    def _settle(self, directory: str, due: list[_Change]) -> None:
        for change in reversed(due):
            if not (self.disk.reads_may_block or change.job.done()):
                raise WouldBlock(change.job)
        for change in due:
            try:
                self._finish(change.job)
            finally:
                if change.job.done():
                    self._changes[directory].remove(change)
                    if not self._changes[directory]:
                        del self._changes[directory]

    def _finish(self, job: Job[None]) -> None:
        try:
            job.finish()
        except LeftBehind as error:
            self.left_behind.append(error)


def waiting(call: Callable[[], ResultT]) -> ResultT:
    """Return the result of `call`, and block for each job that it raises in WouldBlock. Raises OSError."""
    while True:
        try:
            return call()
        except WouldBlock as blocked:
            # The next call reports a failure of the job, if that matters.
            with suppress(OSError):
                blocked.job.finish()
