"""Unlinks the files of removed segments and the directories of deleted partitions, one at a time, beside the loop.

Until the manifest and the recovery points no longer name them, their new names are what tells the next start that they
were not lost. So these are written first.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from broker.log import names
from broker.log.log_dir import LogDir
from broker.maintenance.checkpointer import Checkpointer
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock, Disk
from cluster.storage import free_files

INTERVAL_MS: Final = 1000


class FileRemover:
    """`is_short_of_space` says whether to remove everything at once, without the configured delays."""

    def __init__(
        self,
        *,
        logs: LogDir,
        checkpointer: Checkpointer,
        clock: Clock,
        properties: BrokerProperties,
        is_short_of_space: Callable[[], bool],
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._logs = logs
        self._disk = logs.disk
        self._checkpointer = checkpointer
        self._clock = clock
        self._properties = properties
        self._is_short_of_space = is_short_of_space
        self._on_storage_error = on_storage_error
        #: When each path is due.
        self._files: dict[str, int] = {}
        self._directories: dict[str, int] = {}

    async def run(self) -> None:
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            try:
                await self._remove_due()
            except OSError as error:
                self._on_storage_error(error)

    async def _remove_due(self) -> None:
        logs, now_ms, at_once = self._logs, self._clock.now_ms(), self._is_short_of_space()
        for log in logs.logs.values():
            for path in log.take_removed_files():
                self._files[path] = now_ms + log.config.file_delete_delay_ms
        first_due_ms = now_ms + self._properties.integer("log.segment.delete.delay.ms")
        self._directories = {name: self._directories.get(name, first_due_ms) for name in logs.deleted_directories()}
        files = [path for path, due_ms in self._files.items() if at_once or due_ms <= now_ms]
        directories = [name for name, due_ms in self._directories.items() if at_once or due_ms <= now_ms]
        if not (files or directories):
            return
        logs.on_removal_begun(directories)
        # This job does nothing, but follows the renames that gave these paths their names.
        await self._disk.start_in_order(lambda: None).wait()
        if at_once:
            # Writing the manifest may need the space.
            await self._free(files, directories)
        if directories:
            await self._checkpointer.write(logs.recovery_points)
        await self._checkpointer.write_manifest()
        for path in files:
            await self._disk.start(partial(_unlink, self._disk, path)).wait()
            del self._files[path]
        for directory in directories:
            await self._remove_directory(directory)

    async def _free(self, files: list[str], directories: list[str]) -> None:
        for path in files:
            if path.endswith(names.LOG_SUFFIX + names.DELETED_SUFFIX):
                with suppress(FileNotFoundError):
                    await self._disk.start(partial(free_files, self._disk, path.rpartition("/")[0], [path])).wait()
        for directory in directories:
            paths = await self._paths_in(directory)
            with suppress(FileNotFoundError):
                await self._disk.start(partial(free_files, self._disk, names.ROOT, paths)).wait()

    async def _paths_in(self, directory: str) -> list[str]:
        try:
            return [
                f"{directory}/{name}" for name in await self._disk.start(partial(self._disk.listdir, directory)).wait()
            ]
        except FileNotFoundError:
            return []

    async def _remove_directory(self, directory: str) -> None:
        for path in await self._paths_in(directory):
            await self._disk.start(partial(_unlink, self._disk, path)).wait()
        with suppress(FileNotFoundError):
            await self._disk.start(partial(self._disk.rmdir, directory)).wait()
        del self._directories[directory]
        self._logs.on_directory_removed(directory)


def _unlink(disk: Disk, path: str) -> None:
    with suppress(FileNotFoundError):
        disk.unlink(path)
