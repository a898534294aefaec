"""The catalog of a log directory in memory, and its writes beside the loop.

`put` and `remove` collect changes, and `commit` writes them. One write runs at a time, and all commits that arrive
meanwhile share the next. Whatever removes or replaces bytes that the catalog lists is passed to `commit`, which starts
it only when the catalog on disk no longer lists them.
"""

import errno
from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from broker.log import names
from broker.log.catalog.copies import Extents, find_damaged, write_copies
from broker.log.catalog.edits import Contents
from broker.log.catalog.entry import LogEntry
from broker.log.syncs import run_all, sync_directory_if_present
from cluster.seams import Disk, Job, wait_ignoring_failure

#: How much running time may pass before it is written even if no log has changed. A crash loses at most that much.
RUNNING_MS_UNWRITTEN_MAX: Final = 600_000


class Catalog:
    """`stored` is what the files of `extents` hold."""

    def __init__(self, disk: Disk, stored: Contents, extents: Extents, on_failure: Callable[[OSError], None]) -> None:
        """`on_failure` is called when a write has failed. Its commits wait on, and the next `commit` tries again."""
        self._on_failure = on_failure
        self._disk = disk
        #: The result of the last write that has completed.
        self.stored = stored
        self._extents = extents
        #: The results of the later writes, which are running or have failed. A crash may leave any of them.
        self._attempted: list[Contents] = []
        #: The entries with all changes, the names of the changed ones, and the directories to sync before them.
        self._logs = dict(stored.logs)
        self._changed: dict[str, None] = {}
        self._directories: dict[str, None] = {}
        self._clean_epoch: int | None = None
        self._waiting: list[Commit] = []
        #: The running write, and the job that it waits for.
        self._write: Generator[Job[Any], None, None] | None = None
        self._job: Job[Any] | None = None
        self._failure: OSError | None = None
        self._is_closed = False
        #: Returns for how long brokers have run on this log directory. It stands still until `run_by`.
        self.running_ms: Callable[[], int] = lambda: stored.running_ms
        #: See `Contents`. It is written with the next edit.
        self.scrubbed_until_ms = stored.running_ms if stored.scrubbed_until_ms is None else stored.scrubbed_until_ms

    def run_by(self, now_ms: Callable[[], int]) -> None:
        """Let the running time advance with a monotonic clock."""
        origin_ms = self.running_ms() - now_ms()
        self.running_ms = lambda: origin_ms + now_ms()

    def get(self, name: str) -> LogEntry | None:
        """Return the latest entry of the log in the directory `name`, whether or not it is written."""
        return self._logs.get(name)

    def possible(self, name: str) -> list[LogEntry]:
        """Return the entries of a log that a start could find, now or after the next write."""
        candidates = (self.stored.logs, *(each.logs for each in self._attempted), self._logs)
        return [logs[name] for logs in candidates if name in logs]

    @property
    def has_changes(self) -> bool:
        is_behind = self.running_ms() - self.stored.running_ms > RUNNING_MS_UNWRITTEN_MAX
        return bool(self._changed) or is_behind or len(self._extents) < len(names.CATALOGS)

    def put(self, name: str, entry: LogEntry, sync_first: Iterable[str] = ()) -> None:
        """Set the entry of a log. The directories `sync_first` are synced before it is written."""
        self._directories.update(dict.fromkeys(sync_first))
        if self._logs.get(name) != entry:
            entry.check()
            if name not in self._logs:
                self._directories[names.ROOT] = None
            self._logs[name] = entry
            self._changed[name] = None

    def remove(self, name: str) -> None:
        if self._logs.pop(name, None) is not None:
            self._changed[name] = None

    def commit(
        self, then: Callable[[], None] = lambda: None, *, after: Callable[[], Job[None] | None] = lambda: None
    ) -> Job[None]:
        """Make all changes durable, and then run `then` in order with the other changes of files.

        Each attempt first waits for the job that `after` returns, if any.
        """
        commit = Commit(self, then, after)
        self._waiting.append(commit)
        self._retry()
        return commit

    def commit_clean_shutdown(self, broker_epoch: int | None) -> None:
        """Write the last edit. Blocks."""
        self._clean_epoch = broker_epoch
        self.commit().finish()

    async def scrub(self) -> list[str]:
        """Return the files that are damaged on the device. The next write replaces them."""
        extents = self._extents
        damaged = await self._disk.start(partial(find_damaged, self._disk, extents)).wait()
        # A file that was written anew meanwhile has other extents.
        while self._job is not None:
            await wait_ignoring_failure(self._job)
            self._advance()
        now = self._extents
        damaged = [name for name in damaged if name in now and now[name].last >= extents[name].last]
        self._extents = {name: extent for name, extent in now.items() if name not in damaged}
        return damaged

    def close(self) -> None:
        """Start nothing more, and wait for the running job."""
        self._is_closed = True
        if self._job is not None:
            with suppress(OSError):
                self._job.finish()

    def jobs_until(self, is_done: Callable[[], bool]) -> Generator[Job[Any], None, None]:
        """Yield the jobs to wait for until a commit `is_done`. Raises the OSError of a failed write."""
        if not is_done():
            self._retry()
        while not is_done():
            if self._is_closed or self._job is None:
                raise self._failure or OSError(errno.EBADF, "the log directory is closed")
            yield self._job
            self._advance()

    def _retry(self) -> None:
        self._failure = None
        self._advance()

    def _advance(self) -> None:
        while not self._is_closed and (self._job is None or self._job.done()):
            if self._write is None:
                if not self._waiting or self._failure is not None:
                    return
                self._write = self._write_changes()
            self._job = next(self._write, None)
            if self._job is None:
                self._write = None
                if self._failure is not None:
                    self._on_failure(self._failure)
            elif not self._job.done():
                self._job.on_done(self._advance)

    def _write_changes(self) -> Generator[Job[Any], None, None]:
        disk, commits, changed, directories = self._disk, self._waiting, self._changed, self._directories
        is_needed = self.has_changes or bool(directories) or self._clean_epoch != self.stored.clean_epoch
        self._waiting, self._changed, self._directories = [], {}, {}
        new = None
        if is_needed:
            sequence = (self.stored, *self._attempted)[-1].sequence + 1
            new = Contents(sequence, dict(self._logs), self._clean_epoch, self.running_ms(), self.scrubbed_until_ms)
            self._attempted = [*(each for each in self._attempted if each.logs != new.logs), new]
        try:
            for job in filter(None, [commit.after() for commit in commits]):
                yield job
                job.finish()
            yield from run_all(disk, [partial(sync_directory_if_present, disk, each) for each in directories])
            if new is not None:
                yield (written := disk.start(partial(write_copies, disk, self._extents, self.stored, new, changed)))
                self._extents = written.finish()
                self.stored, self._attempted = new, []
        except OSError as error:
            self._failure, self._extents = error, {}
            self._waiting[:0] = commits
            self._directories |= directories
            return
        for commit in commits:
            commit.on_durable(disk)


class Commit:
    """The `Job` of one call of `Catalog.commit`. It is not done while the catalog cannot be written."""

    def __init__(self, catalog: Catalog, then: Callable[[], None], after: Callable[[], Job[None] | None]) -> None:
        self.after = after
        self._catalog = catalog
        self._then = then
        self._job: Job[None] | None = None
        self._callbacks: list[Callable[[], None]] = []

    def on_durable(self, disk: Disk) -> None:
        self._job = disk.start_in_order(self._then)
        for callback in self._callbacks:
            self._job.on_done(callback)

    def done(self) -> bool:
        return self._job is not None and self._job.done()

    def on_done(self, callback: Callable[[], None]) -> None:
        if self._job is None:
            self._callbacks.append(callback)
        else:
            self._job.on_done(callback)

    def finish(self) -> None:
        for job in self._catalog.jobs_until(lambda: self._job is not None):
            with suppress(OSError):
                job.finish()
        assert self._job is not None
        self._job.finish()

    async def wait(self) -> None:
        for job in self._catalog.jobs_until(lambda: self._job is not None):
            await wait_ignoring_failure(job)
        assert self._job is not None
        await self._job.wait()
