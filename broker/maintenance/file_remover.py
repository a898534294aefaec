"""Unlinks the files of removed segments and the directories of deleted partitions, one at a time, beside the loop.

The catalog no longer lists them. What cannot be removed is tried again later, and harms no log meanwhile.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from broker.log import names
from broker.log.log_dir import LogDir
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock
from cluster.storage import free_files

log = logging.getLogger(__name__)

INTERVAL_MS: Final = 1000
RETRY_MS: Final = 60_000


class FileRemover:
    """`is_short_of_space` says whether to remove everything at once, without the configured delays."""

    def __init__(
        self,
        *,
        logs: LogDir,
        clock: Clock,
        properties: BrokerProperties,
        is_short_of_space: Callable[[], bool],
    ) -> None:
        self._logs = logs
        self._disk = logs.disk
        self._clock = clock
        self._properties = properties
        self._is_short_of_space = is_short_of_space
        #: When each path is due.
        self._files: dict[str, int] = {}
        self._directories: dict[str, int] = {}
        #: The paths whose failure has been logged.
        self._failed: set[str] = set()

    async def run(self) -> None:
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            await self._remove_due()

    async def _remove_due(self) -> None:
        logs, now_ms, at_once = self._logs, self._clock.now_ms(), self._is_short_of_space()
        for each in logs.logs.values():
            for path in each.listing.take_removed_files():
                self._files[path] = now_ms + each.config.file_delete_delay_ms
        first_due_ms = now_ms + self._properties.integer("log.segment.delete.delay.ms")
        self._directories = {name: self._directories.get(name, first_due_ms) for name in logs.deleted_directories()}
        while logs.files.left_behind:
            log.error("%s: remove it by hand", logs.files.left_behind.pop().strerror)
        for due, remove in ((self._files, self._remove_file), (self._directories, self._remove_directory)):
            for path in [path for path, due_ms in due.items() if at_once or due_ms <= now_ms]:
                try:
                    await remove(path, at_once)
                except OSError as error:
                    # NFS and FUSE keep an open file under a hidden name, so its directory is not empty yet.
                    due[path] = now_ms + RETRY_MS
                    if path not in self._failed:
                        self._failed.add(path)
                        log.warning("%s cannot be removed yet: %s", self._disk.full_path(path), error.strerror)
                else:
                    del due[path]
                    self._failed.discard(path)

    async def _remove_file(self, path: str, at_once: bool) -> None:
        disk = self._disk
        with suppress(FileNotFoundError):
            if at_once and path.endswith(names.LOG_SUFFIX + names.DELETED_SUFFIX):
                await disk.start(partial(free_files, disk, path.rpartition("/")[0], [path])).wait()
            await disk.start(partial(disk.unlink, path)).wait()

    async def _remove_directory(self, directory: str, at_once: bool) -> None:
        disk = self._disk
        with suppress(FileNotFoundError):
            paths = [f"{directory}/{name}" for name in await disk.start(partial(disk.listdir, directory)).wait()]
            # Otherwise a power loss could bring the directory back under its old name, with a part of its files.
            await disk.start(partial(free_files, disk, names.ROOT, paths if at_once else [])).wait()
            for path in paths:
                await self._remove_file(path, False)
            await disk.start(partial(disk.rmdir, directory)).wait()
        self._logs.on_directory_removed(directory)
