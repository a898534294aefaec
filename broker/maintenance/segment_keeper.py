"""Keeps set-aside segments and rescued records within their time and space, and takes erased records out of segments.

The age of a segment is running time, because a wrong wall clock may be why the segment was set aside.
"""

import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import Final

from broker.log.deletion.deleted_segments import (
    HOUR_MS,
    RUNNING_TIME_FILE,
    DeletedSegment,
    list_segments,
    read_running_ms,
    sizes_of,
)
from broker.log.deletion.notes import NOTES_FILE, forget_notes, read_notes, sync_notes
from broker.log.deletion.rescue import CHUNK_BYTES, DIRECTORY, RescuedFile, list_rescued
from broker.log.deletion.surplus import FILES_MAX, KEPT_MS, DiskUsage, surplus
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


class SegmentKeeper:
    """The constructor blocks."""

    def __init__(self, files: FileCache, clock: Clock) -> None:
        self._disk = disk = files.disk
        self._segments = segments = files.deleted_segments
        self._clock = clock
        self._policy = files.policy
        self._sizes: dict[DeletedSegment, int] = {}
        #: The segments whose files are known to have no batch below their first offset.
        self._blanked: set[DeletedSegment] = set()
        #: The sequence number of the erasures that are applied, and when to read the whole directory.
        self._sequence = 0
        self._due_ms = clock.now_ms()
        #: The running time at which old notes are removed next, or None without notes.
        self._notes_due_ms: int | None = None
        self._rescue = files.rescue
        #: The size of each file of rescued records, oldest first, and the monotonic time at which it expires.
        self._rescued: dict[RescuedFile, tuple[int, int]] = {}
        #: The paths whose last check has failed.
        self._failed: set[str] = set()
        with suppress(OSError):
            self._set_sizes(list_segments(disk))
            notes = read_notes(disk) if disk.is_dir(DELETED_SEGMENTS) else []
            segments.running_ms = read_running_ms(disk, [*self._sizes, *notes])
            self._notes_due_ms = 0 if notes else None

    async def run(self, is_short_of_space: Callable[[], bool] = bool) -> None:
        segments = self._segments
        while True:
            began_ms = self._clock.now_ms()
            await self._clock.sleep_ms(INTERVAL_MS)
            if not await self._succeeds(DELETED_SEGMENTS, self._check_segments()):
                # Space that cannot be freed must not count as free.
                segments.size_bytes, self._due_ms = 0, began_ms
            await self._succeeds(NOTES_FILE, self._check_notes())
            if not await self._succeeds(DIRECTORY, self._check_rescued(is_short_of_space=is_short_of_space())):
                self._rescue.has_new_files = True
            segments.running_ms += min(self._clock.now_ms() - began_ms, _PAUSE_MS_MAX)

    async def _succeeds(self, path: str, check: Awaitable[None]) -> bool:
        try:
            await check
            self._failed.discard(path)
        except OSError as error:
            if path not in self._failed:
                log.warning("%s is not kept in order: %s", self._disk.full_path(path), error)
            self._failed.add(path)
        return path not in self._failed

    async def _check_rescued(self, *, is_short_of_space: bool) -> None:
        disk, rescue, policy, now_ms = self._disk, self._rescue, self._policy, self._clock.now_ms()
        if rescue.has_new_files:
            rescue.has_new_files = False
            sizes, known, self._rescued = await disk.start(partial(list_rescued, disk)).wait(), self._rescued, {}
            for file, size in sizes.items():
                # The wall clock counts once for each file, so that a later jump of that clock removes nothing.
                age_ms = max(self._clock.wall_ms() - file.wall_ms, 0)
                self._rescued[file] = size, known[file][1] if file in known else now_ms + policy.rescued_ms - age_ms
        bytes_max = 0 if is_short_of_space else policy.rescued_bytes_max
        excess_bytes = sum(size for size, _ in self._rescued.values()) - bytes_max
        for file, (size, expiry_ms) in tuple(self._rescued.items()):
            if (is_expired := expiry_ms <= now_ms) or excess_bytes > 0 or len(self._rescued) > FILES_MAX:
                await disk.start(partial(unlink_present, disk, [file.path])).wait()
                cause = "it is older than blumfeld.deleted.records.ms" if is_expired else "its space is needed"
                log.info("%s is removed, because %s", disk.full_path(file.path), cause)
                del self._rescued[file]
                excess_bytes -= size

    async def _check_notes(self) -> None:
        disk, segments = self._disk, self._segments
        segments.write_notes()
        # Undo also reads the noted records that are still in a living segment.
        segments.erasures.may_be_outdated |= self._notes_due_ms is not None
        if segments.has_new_notes:
            segments.has_new_notes = False
            if self._notes_due_ms is None:
                self._notes_due_ms = segments.running_ms + HOUR_MS
            # Wait for the appends. The sync itself must not hold up the other changes of files.
            await disk.start_in_order(lambda: None).wait()
            await disk.start(partial(sync_notes, disk)).wait()
        is_due = self._notes_due_ms is not None and self._notes_due_ms <= segments.running_ms
        if is_due and self._policy.may_write_notes():
            self._notes_due_ms = segments.running_ms + HOUR_MS
            if not await disk.start_in_order(partial(forget_notes, disk, segments.running_ms - KEPT_MS)).wait():
                self._notes_due_ms = None

    async def _check_segments(self) -> None:
        """Look at all files only once a minute, or if some must go. There may be thousands."""
        disk, segments = self._disk, self._segments
        if not (self._sizes or segments.new_paths or DELETED_SEGMENTS in self._failed):
            return
        paths, segments.new_paths = segments.new_paths, []
        if is_due := self._clock.now_ms() >= self._due_ms:
            self._due_ms = self._clock.now_ms() + SAVE_MS
            self._set_sizes(new := await disk.start(partial(list_segments, disk)).wait())
        else:
            new = await disk.start(partial(_add_files, disk, paths)).wait() if paths else {}
            self._sizes |= new
            segments.size_bytes = sum(self._sizes.values())
        sequence, self._sequence = self._sequence, segments.erasures.sequence
        await self._erase(tuple(new if sequence == self._sequence else self._sizes))
        usage, bytes_max = await disk.start(partial(_usage, disk)).wait(), self._policy.segments_bytes_max()
        is_large = len(self._sizes) > FILES_MAX or (bytes_max is not None and segments.size_bytes > bytes_max)
        if is_due or is_large or usage.is_short:
            decide = partial(surplus, dict(self._sizes), segments.running_ms, bytes_max, usage)
            await self._remove(await disk.start(decide).wait())
        if self._sizes and is_due:
            await disk.start(partial(replace_file, disk, RUNNING_TIME_FILE, b"%d" % segments.running_ms)).wait()

    async def _erase(self, candidates: Iterable[DeletedSegment]) -> None:
        erased = {}
        for old in candidates:
            if (new := old.starting_at(self._segments.erasures.offset_of(old.key))) is None:
                erased[old] = "a client has deleted their records"
            elif new.first_offset > new.base_offset and new not in self._blanked:
                await self._disk.start(partial(_blank_start, self._disk, old, new)).wait()
                self._sizes[new] = self._sizes.pop(old)
                self._blanked.add(new)
        await self._remove(erased)

    async def _remove(self, causes: Mapping[DeletedSegment, str]) -> None:
        if causes:
            await self._disk.start(partial(unlink_present, self._disk, [each.path for each in causes])).wait()
            self._segments.size_bytes -= sum(map(self._sizes.pop, causes))
            for cause, count in Counter(causes.values()).items():
                log.info("%d segments that were set aside are removed, because %s", count, cause)

    def _set_sizes(self, sizes: dict[DeletedSegment, int]) -> None:
        self._sizes, self._segments.size_bytes = sizes, sum(sizes.values())
        self._blanked &= sizes.keys()


def _usage(disk: Disk) -> DiskUsage:
    return DiskUsage(disk.free_bytes(), disk.size_bytes(), *disk.inodes())


def _add_files(disk: Disk, paths: list[str]) -> dict[DeletedSegment, int]:
    """Make the names of new files durable, and return their sizes."""
    if sizes := sizes_of(disk, paths):
        disk.fsync_dir(DELETED_SEGMENTS)
    return sizes


def _blank_start(disk: Disk, old: DeletedSegment, new: DeletedSegment) -> None:
    """Rename a file, and overwrite its batches below the new first offset with zeros."""
    rename_present(disk, [(old.path, new.path)] if new != old else [])
    with suppress(FileNotFoundError), closing(disk.open(new.path)) as file:
        batches = intact_batches(file, 0, new.base_offset, new.next_offset, has_gaps=True)
        end = next((each.position for each in batches if each.header.next_offset > new.first_offset), file.size())
        for position in range(0, end, CHUNK_BYTES):
            file.pwrite((bytes(min(CHUNK_BYTES, end - position)),), position)
        file.sync()
