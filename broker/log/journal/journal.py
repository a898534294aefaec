"""Writes the rounds of the journal, and frees their space again. It knows files and bytes, and nothing of logs.

The journal *covers* a file while a replay would write to that file. A *checkpoint* syncs all covered files, and then
writes a round that makes the earlier rounds obsolete. Those are overwritten with zeros afterwards.

A covered file must not be cut, replaced, renamed or removed: wait for the job of `release` first. So a replay only ever
repeats bytes that the same file has had at the same place.
"""

import errno
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Any, Final

from broker.log import names
from broker.log.journal.rounds import HEADER_BYTES, PAGE_BYTES, Header, Write, render_round
from broker.log.syncs import SyncFailed, run_all, sync_directory_if_present, sync_file_if_present
from cluster.ids import ZERO_UUID, Uuid
from cluster.seams import Disk, File, Job, WouldBlock
from cluster.tasks.job_chain import JobChain

#: A running checkpoint and the one that waits for it each need a page for their round.
_CHECKPOINT_BYTES: Final = 2 * PAGE_BYTES
SIZE_BYTES_MIN: Final = 16 * PAGE_BYTES
#: Zeros are written in pieces of this size, because the sync of a round also waits for the current piece.
_ERASE_BYTES: Final = 512 * 1024


class Journal:
    """Has no free space and covers nothing, unless it is open. Methods and jobs raise OSError."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._file: File | None = None
        self._id = ZERO_UUID
        self._size = 0
        #: The next round's `Header`.
        self._end = self._start = self._synced = 0
        #: The `start` of the last synced checkpoint, and how much before it is zeros again.
        #: _erased <= _obsolete <= _start <= _end <= _erased + _size
        self._obsolete = self._erased = 0
        #: The sync of each round beyond `_synced`, and the end of that round.
        self._syncs: deque[tuple[Job[float], int]] = deque()
        #: The failed sync of a covered file. The caller that waits for a checkpoint may ignore its error.
        self._failure: SyncFailed | None = None
        self.sync_count, self.sync_total_ms = 0, 0.0
        self._fastest_sync_ms: float | None = None
        #: For each covered file, the position of its last round.
        self._covered: dict[str, int] = {}
        #: The same for the directories of covered files whose names may not be durable.
        self._directories: dict[str, int] = {}
        #: The latest checkpoint, and the position up to which it frees the rounds. That is None until it has begun.
        self._checkpoint: Job[None] | None = None
        self._checkpoint_end: int | None = None

    def create(self, journal_id: Uuid, size_bytes: int) -> bool:
        """Durably create the file, which must not exist, and open it. Return False if the disk is full. Blocks."""
        size_bytes = max(size_bytes - size_bytes % PAGE_BYTES, SIZE_BYTES_MIN)
        if not self._disk.allocate(names.JOURNAL, size_bytes):
            return False
        self._file, self._id, self._size = self._disk.open(names.JOURNAL), journal_id, size_bytes
        # A journal without any round counts as damaged.
        self.write(()).finish()
        self._disk.fsync_dir(names.ROOT)
        return True

    def close(self) -> None:
        """Wait for the running syncs, and write nothing more. Blocks."""
        for job, _ in self._syncs:
            with suppress(OSError):
                job.finish()
        if self._file is not None:
            self._file.close()
            self._file = None

    @property
    def free_bytes(self) -> int:
        """What the next round may hold, by `size_of_write`. It is negative if not even an empty round fits."""
        return self._erased + self._size - self._end - _CHECKPOINT_BYTES - HEADER_BYTES

    # --- Writing

    def write(self, writes: Sequence[Write]) -> Job[float]:
        """Write a round, and return its sync. The round is durable once that is done and `check_syncs` has returned."""
        file, position = self._file, self._end
        if file is None:
            raise OSError(errno.EBADF, "the journal is closed")
        self.check_syncs()
        data = render_round(self._id, Header(position, self._start, self._synced, self._size), writes)
        assert position + len(data) <= self._erased + self._size, "a round overwrites only zeros"
        at = position % self._size
        # Writing whole pages needs no read, so this waits for the device no more than an append does.
        file.pwrite((data[: self._size - at],), at)
        if at + len(data) > self._size:
            file.pwrite((data[self._size - at :],), 0)
        self._end += len(data)
        for path, write_position, _ in writes:
            self._covered[path] = position
            if not write_position:
                self._directories[path.rpartition("/")[0]] = position
        job = file.start_sync()
        self._syncs.append((job, self._end))
        return job

    def check_syncs(self) -> None:
        """Raise SyncFailed if any sync of a round or a covered file has failed. A later one may falsely succeed."""
        if self._failure is not None:
            raise self._failure
        syncs = self._syncs
        while syncs and syncs[0][0].done():
            try:
                duration_ms = syncs[0][0].finish()
            except OSError as error:
                raise SyncFailed(*error.args) from error
            self._synced = syncs.popleft()[1]
            self.sync_count += 1
            self.sync_total_ms += duration_ms
            if self._fastest_sync_ms is None or duration_ms < self._fastest_sync_ms:
                self._fastest_sync_ms = duration_ms

    @property
    def running_sync(self) -> Job[float] | None:
        """The oldest sync that is not done."""
        return next((job for job, _ in self._syncs if not job.done()), None)

    def take_fastest_sync_ms(self) -> float | None:
        """Return the shortest duration of the syncs that have ended since the last call."""
        self.check_syncs()
        fastest_ms, self._fastest_sync_ms = self._fastest_sync_ms, None
        return fastest_ms

    # --- Freeing

    def release(self, paths: Iterable[str]) -> Job[None] | None:
        """Return a job after which no replay repeats the present writes to `paths`, or None if that is so now."""
        positions = [self._covered[path] for path in paths if path in self._covered]
        return self._checkpoint_beyond(max(positions)) if positions else None

    def require_released(self, paths: Sequence[str]) -> None:
        """Raise WouldBlock with the job of `release`, unless that needs no wait. The next call raises its error."""
        latest = self._checkpoint
        if latest is not None and latest.done() and any(path in self._covered for path in paths):
            self._checkpoint = None
            latest.finish()
        if (job := self.release(paths)) is not None:
            if not job.done():
                raise WouldBlock(job)
            job.finish()

    @property
    def needs_freeing(self) -> bool:
        return self._erased < self._obsolete or 2 * (self._end - self._obsolete) > self._size

    def free_next(self) -> Job[None]:
        """Return a job for the next step while the journal `needs_freeing`. Only one such job may run at a time."""
        if self._erased < self._obsolete:
            return JobChain(self._erase_piece())
        return self._checkpoint_beyond(self._obsolete)

    def _checkpoint_beyond(self, position: int) -> Job[None]:
        latest, end = self._checkpoint, self._checkpoint_end
        if latest is None or latest.done() or (end is not None and end <= position):
            self._checkpoint_end = None
            latest = self._checkpoint = JobChain(self._run_checkpoint(latest))
        return latest

    def _run_checkpoint(self, previous: Job[None] | None) -> Iterator[Job[Any]]:
        if previous is not None and not previous.done():
            yield previous
            previous.finish()
        del previous
        disk, end = self._disk, self._end
        self._checkpoint_end = end
        work = [partial(sync_file_if_present, disk, path) for path in self._covered]
        work += [partial(sync_directory_if_present, disk, directory) for directory in self._directories]
        self.check_syncs()
        try:
            yield from run_all(disk, work)
        except SyncFailed as error:
            self._failure = error
            raise
        self._start = end
        yield self.write(())
        self.check_syncs()
        self._obsolete = end
        self._covered = {path: position for path, position in self._covered.items() if position >= end}
        self._directories = {path: position for path, position in self._directories.items() if position >= end}

    def _erase_piece(self) -> Iterator[Job[Any]]:
        at = self._erased % self._size
        size = min(self._obsolete - self._erased, self._size - at, _ERASE_BYTES)
        yield (job := self._disk.start(partial(_write_zeros, self._disk, size, at)))
        job.finish()
        self._erased += size


def _write_zeros(disk: Disk, size: int, at: int) -> None:
    with suppress(FileNotFoundError), closing(disk.open(names.JOURNAL)) as file:
        file.pwrite((bytes(size),), at)
        try:
            # The cache keeps these zeros in large pages, each of which a small round would make dirty as a whole.
            file.sync_and_drop_cache(at)
        except OSError as error:
            raise SyncFailed(*error.args) from error
