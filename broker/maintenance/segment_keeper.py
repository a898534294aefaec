"""Keeps the segments that are set aside within their time and their space, and takes erased records out of them.

Their age is the time for which a broker has run on the directory, because a wrong wall clock may be why they are there.
"""

import logging
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import Final

from broker.log import names
from broker.log.deletion.deleted_segments import RUNNING_TIME_FILE, DeletedSegment, list_segments, read_running_ms
from broker.log.deletion.set_aside import CHUNK_BYTES
from broker.log.deletion.surplus import DiskUsage, surplus
from broker.log.files import FileCache
from broker.log.opening.remains import intact_batches
from broker.log.storage.removal import rename_present, unlink_present
from cluster.seams import Clock, Disk
from cluster.storage import DELETED_SEGMENTS, replace_file

log = logging.getLogger(__name__)

INTERVAL_MS: Final = 1000
#: How often the running time is saved, and the directory is read for files that somebody else has removed.
SAVE_MS: Final = 60_000
#: A longer pause of the process counts only as this much running time.
_PAUSE_MS_MAX: Final = 10_000
_ERASED: Final = "a client has deleted their records"


class SegmentKeeper:
    """The constructor blocks. While `bytes_max` returns None, no segment is set aside, and the size has no limit."""

    def __init__(self, files: FileCache, clock: Clock, bytes_max: Callable[[], int | None]) -> None:
        self._disk = disk = files.disk
        self._segments = segments = files.deleted_segments
        self._clock = clock
        self._bytes_max = bytes_max
        self._sizes: dict[DeletedSegment, int] = {}
        #: The segments whose files are known to have no batch below their first offset.
        self._blanked: set[DeletedSegment] = set()
        #: The limit and the erasures at the last decision. None has the next check decide again.
        self._checked: object = None
        self._saved_ms = clock.now_ms()
        self._failure = ""
        with suppress(OSError):
            self._set_sizes(list_segments(disk))
            segments.running_ms = read_running_ms(disk, self._sizes)
        segments.is_enabled, segments.wall_ms = lambda: bool(bytes_max()), clock.wall_ms

    async def run(self) -> None:
        segments = self._segments
        while True:
            began_ms = self._clock.now_ms()
            await self._clock.sleep_ms(INTERVAL_MS)
            try:
                if self._sizes or segments.has_new_files:
                    await self._check()
            except OSError as error:
                # Space that cannot be freed must not count as free.
                segments.size_bytes, self._checked = 0, None
                if str(error) != self._failure:
                    log.warning(
                        "the files in %s are not kept in order: %s", self._disk.full_path(DELETED_SEGMENTS), error
                    )
                self._failure = str(error)
            segments.running_ms += min(self._clock.now_ms() - began_ms, _PAUSE_MS_MAX)

    async def _check(self) -> None:
        disk, segments = self._disk, self._segments
        if is_due := segments.has_new_files or self._clock.now_ms() - self._saved_ms >= SAVE_MS:
            self._saved_ms, self._checked, segments.has_new_files = self._clock.now_ms(), None, False
            self._set_sizes(await disk.start(partial(list_segments, disk)).wait())
        usage = await disk.start(partial(_usage, disk)).wait()
        if (inputs := (self._bytes_max(), segments.erasures.sequence)) != self._checked or usage.is_short:
            self._checked = inputs
            await self._remove({each: _ERASED for each in self._sizes if self._remainder(each) is None})
            await self._remove(surplus(self._sizes, segments.running_ms, self._bytes_max(), usage))
            await self._blank_erased()
        if self._sizes and is_due:
            await disk.start(partial(_save, disk, segments.running_ms)).wait()

    def _remainder(self, segment: DeletedSegment) -> DeletedSegment | None:
        return segment.starting_at(self._segments.erasures.offset_of(segment.key))

    async def _remove(self, causes: Mapping[DeletedSegment, str]) -> None:
        if causes:
            await self._disk.start(partial(unlink_present, self._disk, [each.path for each in causes])).wait()
            self._set_sizes({each: size for each, size in self._sizes.items() if each not in causes})
            for cause, count in Counter(causes.values()).items():
                log.info("%d segments that were set aside are removed, because %s", count, cause)

    async def _blank_erased(self) -> None:
        for old in tuple(self._sizes):
            new = self._remainder(old)
            if new is not None and new.first_offset > new.base_offset and new not in self._blanked:
                await self._disk.start(partial(_blank_start, self._disk, old, new)).wait()
                self._sizes[new] = self._sizes.pop(old)
                self._blanked.add(new)

    def _set_sizes(self, sizes: dict[DeletedSegment, int]) -> None:
        self._sizes, self._segments.size_bytes = sizes, sum(sizes.values())
        self._blanked &= sizes.keys()


def _usage(disk: Disk) -> DiskUsage:
    return DiskUsage(disk.free_bytes(), disk.size_bytes(), *disk.inodes())


def _save(disk: Disk, running_ms: int) -> None:
    """This also makes the names of new files durable."""
    replace_file(disk, RUNNING_TIME_FILE, b"%d" % running_ms)
    disk.fsync_dir(names.ROOT)


def _blank_start(disk: Disk, old: DeletedSegment, new: DeletedSegment) -> None:
    """Rename a file, and overwrite its batches below the new first offset with zeros."""
    rename_present(disk, [(old.path, new.path)] if new != old else [])
    with suppress(FileNotFoundError), closing(disk.open(new.path)) as file:
        batches = intact_batches(file, 0, new.base_offset, new.next_offset, has_gaps=True)
        end = next((each.position for each in batches if each.header.next_offset > new.first_offset), file.size())
        for position in range(0, end, CHUNK_BYTES):
            file.pwrite((bytes(min(CHUNK_BYTES, end - position)),), position)
        file.sync()
