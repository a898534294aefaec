"""Brings the progress of the logs into the catalog, and exports Kafka's checkpoints from it."""

from functools import partial

from broker.log import names
from broker.log.catalog.edits import NOTHING
from broker.log.catalog.exports import exported_files
from broker.log.checkpoints import render_meta_properties
from broker.log.log_dir import LogDir
from broker.maintenance.pacing import Pacer
from cluster.seams import Clock


class CatalogWriter:
    """Methods raise OSError."""

    def __init__(self, logs: LogDir, clock: Clock) -> None:
        self._logs = logs
        self._clock = clock
        self._exported = NOTHING

    async def record(self, *, with_high_watermarks: bool) -> None:
        """Return once the catalog has the newest segment and the recovery point of every log."""
        logs, pacer = self._logs.logs.values(), Pacer(self._clock)
        for log in [each for each in logs if not each.is_recorded(with_high_watermark=with_high_watermarks)]:
            if not log.closed:
                log.record()
                await pacer.step()
        if self._logs.catalog.has_changes:
            await self._logs.catalog.commit().wait()

    async def export(self, *, even_if_unchanged: bool) -> None:
        """Write the checkpoints that differ from the catalog. Only one task may call this."""
        disk, contents = self._logs.disk, self._logs.catalog.stored
        if even_if_unchanged or contents is not self._exported:
            for name, content in (await disk.start(partial(exported_files, contents)).wait()).items():
                await self._logs.start_export(name, content).wait()
            self._exported = contents
        if even_if_unchanged:
            await self._logs.start_export(names.META_PROPERTIES, render_meta_properties(self._logs.meta)).wait()
