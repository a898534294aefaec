"""Notices the files of a log that vanish or change their size while the broker runs, because somebody changed them."""

from collections.abc import Callable, Mapping
from functools import partial
from itertools import islice
from typing import Final

from broker.log import names
from broker.log.integrity import size_if_present
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.storage.scan import FileMissing
from broker.log.storage.segment import SegmentState
from cluster.seams import Clock, Disk

#: The pause between two looks at all logs, and how many logs one job looks at.
INTERVAL_MS: Final = 5000
LOGS_PER_JOB: Final = 100
#: The pause after each job. With it, 10,000 logs take five more seconds.
JOB_PAUSE_MS: Final = 50
_ANY_SIZE: Final = 1 << 62

#: The sizes that a file may have, by its path.
Sizes = Mapping[str, range]


class FileWatch:
    """Reports such a log as a FileMissing of its directory."""

    def __init__(self, *, logs: LogDir, clock: Clock, on_storage_error: Callable[[OSError], None]) -> None:
        self._logs = logs
        self._clock = clock
        self._on_storage_error = on_storage_error

    async def run(self) -> None:
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            remaining = (each for each in tuple(self._logs.logs.values()) if each.log_end_offset and not each.closed)
            while logs := list(islice(remaining, LOGS_PER_JOB)):
                try:
                    await self._check(logs)
                except OSError as error:
                    self._on_storage_error(error)
                await self._clock.sleep_ms(JOB_PAUSE_MS)

    async def _check(self, logs: list[PartitionLog]) -> None:
        disk, layouts = self._logs.disk, [each.layout_version for each in logs]
        results = await disk.start(partial(_have_sizes, disk, list(map(_expected_sizes, logs)))).wait()
        for each, layout_version, is_as_expected in zip(logs, layouts, results, strict=True):
            if not is_as_expected and each.layout_version == layout_version:
                self._on_storage_error(FileMissing(each.directory))


def _expected_sizes(log: PartitionLog) -> Sizes:
    sizes = {}
    for segment in log.segments:
        if not segment.is_lost and segment.state is not SegmentState.UNLINKED:
            too_large = segment.size + 1 if segment.is_earlier_version(segment.size + 1) else _ANY_SIZE
            has_lost_end = bool(segment.damage) and segment.damage[-1].end == segment.size
            sizes[segment.path(names.LOG_SUFFIX)] = range(0 if has_lost_end else segment.size, too_large)
            sizes |= {path: range(checksum.size, _ANY_SIZE) for path, checksum in segment.checksums().items()}
    changing = log.files.changing_paths(log.directory)
    return {path: each for path, each in sizes.items() if path not in changing}


def _have_sizes(disk: Disk, expected: list[Sizes]) -> list[bool]:
    return [
        all((size := size_if_present(disk, path)) is not None and size in each for path, each in sizes.items())
        for sizes in expected
    ]
