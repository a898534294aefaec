"""Writes the checkpoints and the manifest of a log directory beside the event loop."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from broker.log.log_dir import LogDir, OffsetCheckpoint, Offsets
from broker.log.state_file import StateFile
from broker.replication.flusher import Flusher
from cluster.seams import wait_ignoring_failure


class Checkpointer:
    """Each method returns once the state at the time of its call, or a later one, is durable. All raise OSError."""

    def __init__(self, logs: LogDir, flusher: Flusher) -> None:
        self._logs = logs
        self._flusher = flusher
        self._offsets_lock = asyncio.Lock()
        self._manifest_lock = asyncio.Lock()

    async def write(self, checkpoint: OffsetCheckpoint) -> None:
        await self._write(checkpoint, lambda: self._logs.current_offsets(checkpoint))

    async def write_high_watermarks(self, high_watermarks: Callable[[], Offsets]) -> None:
        await self._write(self._logs.high_watermarks, lambda: self._logs.with_unserved(high_watermarks()))

    async def _write(self, checkpoint: OffsetCheckpoint, offsets: Callable[[], Offsets]) -> None:
        async with self._offsets_lock:
            await _until_idle(checkpoint)
            job = checkpoint.start_writing(offsets())
            if job is not None:
                await job.wait()

    async def write_manifest(self) -> None:
        logs = self._logs
        async with self._manifest_lock:
            manifest = logs.updated_manifest()
            if manifest is None:
                return
            for directory in logs.unsynced_directories(manifest):
                with suppress(FileNotFoundError):
                    await self._flusher.sync_directory(logs.files, directory)
            await _until_idle(logs.manifest)
            job = logs.manifest.start_writing(manifest)
            if job is not None:
                await job.wait()


async def _until_idle(file: StateFile[Any]) -> None:
    """Wait for the writes that `StateFile.require` has started. Their callers get their errors."""
    while (job := file.running_write) is not None:
        await wait_ignoring_failure(job)
