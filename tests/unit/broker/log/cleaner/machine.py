"""A compacted log on a disk that can lose power."""

from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from tests.sim.simulator.disk import Medium, SimDisk
from tests.sim.simulator.loop import Process, ProcessExit
from tests.unit.broker.log.cleaner.compacted import config
from tests.unit.broker.log.logs import CLUSTER, DIRECTORY_ID, PARTITION, load_all
from tests.unit.broker.unprotected import open_log_dir


class Machine:
    """A log directory on a simulated disk that can lose unsynced writes."""

    def __init__(self, seed: int) -> None:
        self.medium = Medium(seed)
        self.disk, self.directory = self._begin()

    def _begin(self) -> tuple[SimDisk, LogDir]:
        process = Process("broker-1", "machine-1")
        disk = SimDisk(self.medium, process)

        def crash() -> None:
            process.alive = False
            raise ProcessExit

        process.crash = crash
        return disk, open_log_dir(disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)

    def restart(self, *, power_loss: bool, changes: int | None = None) -> PartitionLog:
        """Restart and load the log. Raises ProcessExit if startup makes more than `changes` disk changes."""
        assert self.disk.process is not None
        self.disk.process.alive = False
        if power_loss:
            self.medium.lose_power()
        self.disk, self.directory = self._begin()
        self.disk.countdown = changes
        load_all(self.directory, config())
        log = self.directory.logs[PARTITION]
        log.on_high_watermark(log.log_end_offset)
        return log
