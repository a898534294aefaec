"""The background work on a broker's logs and on its disk."""

from broker.assembly.process import BrokerProcess, Tasks
from broker.assembly.replication import ReplicationParts
from broker.maintenance.disk_restarts import DiskRestarts
from broker.maintenance.erasure_exchange import ErasureExchange
from broker.maintenance.full_disk import FullDisk
from broker.maintenance.log_maintenance import LogMaintenance
from broker.maintenance.moved_logs import retire_moved_logs
from broker.maintenance.repair.loop import LogRepair
from broker.maintenance.repair.scrubber import Scrubber
from broker.maintenance.segment_keeper import SegmentKeeper


class MaintenanceParts:
    def __init__(self, process: BrokerProcess, replication: ReplicationParts, restarts: DiskRestarts) -> None:
        config, clock = process.config, process.clock
        logs, replicas, link, flusher = replication.logs, replication.replicas, replication.link, replication.flusher
        self._process = process
        self._replicas = replicas
        self._restarts = restarts
        self._segment_keeper = SegmentKeeper(logs.files, clock)
        self.erasures = ErasureExchange(
            broker_id=config.node_id,
            files=logs.files,
            catalog=logs.catalog,
            net=process.net,
            clock=clock,
            image=lambda: link.image,
        )
        self.repair = LogRepair(
            broker_id=config.node_id, logs=logs, replicas=replicas, net=process.net, flusher=flusher, clock=clock
        )
        self.scrubber = Scrubber(
            logs=logs, clock=clock, properties=process.live, flusher=flusher, on_storage_error=process.storage.on_error
        )
        self._full_disk = FullDisk(
            broker_id=config.node_id,
            reserve=process.reserve,
            replicas=replicas,
            link=link,
            clock=clock,
        )
        process.storage.on_full.append(self._full_disk.on_full)
        self._full_disk.check_space()
        self.logs = LogMaintenance(
            logs=logs,
            replicas=replicas,
            flusher=flusher,
            backpressure=process.backpressure,
            reserve=process.reserve,
            witnesses=replication.witnesses,
            clock=clock,
            properties=process.live,
        )

    def tasks(self) -> Tasks:
        yield from self.repair.tasks()
        yield "deleted-segments", self._segment_keeper.run(lambda: self._process.storage.is_short_of_space)
        yield "save-erasures", self.erasures.save()
        yield "read-erasures", self.erasures.read_others()
        yield "moved-logs", retire_moved_logs(self._replicas, self.repair.copies, self._process.clock)
        yield "scrubber", self.scrubber.run()
        yield "full-disk", self._full_disk.run()
        yield "disk-watchdog", self._restarts.restart_after_hang()
        yield from self.logs.tasks()
