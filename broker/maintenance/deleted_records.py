"""Logs each deletion of records, and removes the copies that were set aside once they are too old or too many."""

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from broker.log.deletion.set_aside import DIRECTORY, AsideFile, parse_name
from broker.log.files import FileCache
from broker.log.storage.removal import unlink_present
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock, Disk

log = logging.getLogger(__name__)

INTERVAL_MS: Final = 1000
RETRY_MS: Final = 60_000
#: How many routine deletions are logged individually in one interval. Thousands of lines would stall the broker.
LOGGED_MAX: Final = 100
FILES_MAX: Final = 10_000


class DeletedRecords:
    def __init__(self, files: FileCache, clock: Clock, properties: BrokerProperties) -> None:
        self._log_files = files
        self._disk = files.disk
        self._set_aside = files.set_aside
        self._clock = clock
        self._retention_ms = properties.integer("blumfeld.deleted.records.ms")
        self._bytes_max = properties.integer("blumfeld.deleted.records.bytes")
        self._routine_deletions = 0
        #: The size of each file, oldest first, and the monotonic time at which it expires.
        self._files: dict[AsideFile, tuple[int, int]] = {}

    def start_watching(self) -> None:
        """Call this before the logs are loaded, which may cut them."""
        self._set_aside.bytes_max = self._bytes_max
        self._set_aside.wall_ms = self._clock.wall_ms
        self._set_aside.has_new_files = True
        self._log_files.on_deletion = self._on_deletion

    def _on_deletion(self, deletion: str, copy: str) -> None:
        if copy:
            log.warning("%s. %s", deletion, copy)
            return
        self._routine_deletions += 1
        log.log(logging.INFO if self._routine_deletions <= LOGGED_MAX else logging.DEBUG, "%s", deletion)

    async def run(self, is_short_of_space: Callable[[], bool]) -> None:
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            if self._routine_deletions > LOGGED_MAX:
                log.info("%d more deletions are logged at level DEBUG", self._routine_deletions - LOGGED_MAX)
            self._routine_deletions = 0
            try:
                await self._list_files()
                await self._remove_files(0 if is_short_of_space() else self._set_aside.bytes_max)
            except OSError as error:
                log.warning("old files in %s cannot be removed: %s", self._disk.full_path(DIRECTORY), error)
                self._set_aside.has_new_files = True
                await self._clock.sleep_ms(RETRY_MS)

    async def _list_files(self) -> None:
        if self._set_aside.has_new_files:
            self._set_aside.has_new_files = False
            sizes = await self._disk.start(partial(_sizes, self._disk)).wait()
            self._files = {file: (sizes[file], self._expiry_ms(file)) for file in sorted(sizes)}

    def _expiry_ms(self, file: AsideFile) -> int:
        """The wall clock is read once for each file, so that a later jump of that clock removes nothing."""
        if file in self._files:
            return self._files[file][1]
        return self._clock.now_ms() + self._retention_ms - max(self._clock.wall_ms() - file.wall_ms, 0)

    async def _remove_files(self, bytes_max: int) -> None:
        total, now_ms = sum(size for size, _ in self._files.values()), self._clock.now_ms()
        for file, (size, expiry_ms) in tuple(self._files.items()):
            is_expired = expiry_ms <= now_ms
            if is_expired or total > bytes_max or len(self._files) > FILES_MAX:
                await self._disk.start(partial(unlink_present, self._disk, [file.path])).wait()
                cause = "it is older than blumfeld.deleted.records.ms" if is_expired else "its space is needed"
                log.info("%s is removed, because %s", self._disk.full_path(file.path), cause)
                del self._files[file]
                total -= size


def _sizes(disk: Disk) -> dict[AsideFile, int]:
    sizes = {}
    for file in filter(None, map(parse_name, disk.listdir(DIRECTORY) if disk.is_dir(DIRECTORY) else ())):
        with suppress(FileNotFoundError):
            sizes[file] = disk.file_size(file.path)
    return sizes
