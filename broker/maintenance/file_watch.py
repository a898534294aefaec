"""Notices the files of a log that vanish or shrink while the broker runs, because somebody has changed them.

A segment whose file is still open is copied from there. Any other is marked as missing, and so gets restored.
"""

import logging
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

from broker.log import names
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.segment import Segment
from broker.maintenance.segment_access import SegmentAccess
from broker.replication.flusher import Flusher
from cluster.ids import TopicPartition
from cluster.seams import Clock, Disk

log = logging.getLogger(__name__)

#: The pause between two looks at all logs, and how many directories one job lists.
INTERVAL_MS: Final = 5000
LOGS_PER_JOB: Final = 100
#: The pause after each job. With it, 10,000 logs take five more seconds.
JOB_PAUSE_MS: Final = 50


class FileWatch:
    """`on_vanished` is called with a log that needs `recover`, and `on_shortened` with a segment to check."""

    def __init__(
        self,
        *,
        logs: LogDir,
        flusher: Flusher,
        clock: Clock,
        on_vanished: Callable[[TopicPartition], None],
        on_shortened: Callable[[TopicPartition, Segment], None],
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._logs = logs
        self._flusher = flusher
        self._clock = clock
        self._on_vanished = on_vanished
        self._on_shortened = on_shortened
        self._on_storage_error = on_storage_error

    async def run(self) -> None:
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            remaining = (each for each in tuple(self._logs.logs.values()) if each.log_end_offset and not each.closed)
            while expected := {each: _expected_names(each) for each in islice(remaining, LOGS_PER_JOB)}:
                try:
                    await self._check(expected)
                except OSError as error:
                    self._on_storage_error(error)
                await self._clock.sleep_ms(JOB_PAUSE_MS)

    async def _check(self, expected: Mapping[PartitionLog, Set[str]]) -> None:
        disk, by_directory = self._logs.disk, {each.directory: file_names for each, file_names in expected.items()}
        segments = {
            segment.path(names.LOG_SUFFIX): SegmentAccess(self._logs, each.partition, segment)
            for each in expected
            for segment in each.segments
            if segment.size and not segment.damage
        }
        sizes = {path: access.segment.size for path, access in segments.items()}
        job = disk.start(lambda: (_find_incomplete(disk, by_directory), _find_shortened(disk, sizes)))
        incomplete, shortened = await job.wait()
        for access in (segments[path] for path in shortened):
            if access.current() is not None:
                self._on_shortened(access.name, access.segment)
        for each, file_names in expected.items():
            # A deferred change, or one since the names were noted, explains a difference.
            is_changing = each.closed or self._logs.files.deferred(each.directory)
            if each.directory in incomplete and not is_changing and _expected_names(each) == file_names:
                self._on_vanished(each.partition)

    async def recover(self, name: TopicPartition) -> bool:
        """Deal with the vanished files of a loaded log. Return False if one cannot be rebuilt here. Raises OSError."""
        partition_log, files = self._logs.logs[name], self._logs.files
        # Until the directory is restored, each attempt to flush the log adds another failed change.
        files.settle_ignoring_vanished(partition_log.directory)
        self._logs.restore_directory(name, partition_log.topic_id)
        for segment in tuple(partition_log.segments):
            access, path = SegmentAccess(self._logs, name, segment), segment.path(names.LOG_SUFFIX)
            files.settle_path(path)
            if access.current() is None or segment.is_missing or files.disk.exists(path):
                continue
            if not segment.size and segment.active:
                partition_log.replace_segment_file(segment, segment.create)
            elif segment.is_open or files.is_open(path):
                log.error("%s was deleted, and is written again from the open file", files.disk.full_path(path))
                segment.keep_open()
                await access.splice(0, 0, b"", self._flusher, self._clock)
            else:
                self._mark_missing(partition_log, segment)
        if partition_log.closed:
            return True
        partition_log.small_files.restore()
        return all(each.txn_index.is_available for each in partition_log.segments)

    def _mark_missing(self, partition_log: PartitionLog, segment: Segment) -> None:
        if segment.active:
            partition_log.roll()
        self._logs.files.settle(partition_log.directory)
        next_offset = partition_log.stored().end_of(segment)
        partition_log.replace_segment_file(segment, partial(segment.mark_missing, next_offset))


def _expected_names(partition_log: PartitionLog) -> frozenset[str]:
    paths = [segment.path(names.LOG_SUFFIX) for segment in partition_log.segments if not segment.is_missing]
    paths += [segment.txn_index.path for segment in partition_log.segments if segment.txn_index.exists]
    return frozenset(path.rpartition("/")[2] for path in paths)


def _find_incomplete(disk: Disk, expected: Mapping[str, Set[str]]) -> set[str]:
    incomplete = set(expected)
    for directory, file_names in expected.items():
        with suppress(FileNotFoundError):
            if file_names <= set(disk.listdir(directory)):
                incomplete.remove(directory)
    return incomplete


def _find_shortened(disk: Disk, sizes: Mapping[str, int]) -> list[str]:
    shortened = []
    for path, size in sizes.items():
        with suppress(FileNotFoundError):
            shortened += [path] if disk.file_size(path) < size else []
    return shortened
