"""A broker with its log maintenance."""

import asyncio
import errno
from collections.abc import Callable, Sequence
from pathlib import Path

from broker.agreement.witnesses import Witnesses
from broker.log.reserve import DiskReserve
from broker.maintenance.log_maintenance import LogMaintenance
from broker.quotas.backpressure import Backpressure
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.flusher import Flusher
from broker.replication.storage_health import StorageHealth
from broker.replication.topic_configs import TopicConfigs
from cluster.config.properties import BrokerProperties
from cluster.host.disk import HostDisk, HostFile
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import PartitionRecord, TopicRecord
from cluster.seams import Buffer
from tests.fakes.clocks import LoopClock
from tests.unit.broker import unprotected
from tests.unit.broker.log.cleaner.compacted import final_state, keyed
from tests.unit.broker.log.logs import NOW
from tests.unit.broker.peer_state.rig import peer_table
from tests.unit.broker.unprotected import open_log_dir
from tests.unit.controller.fakes import Spawner

SETTINGS = unprotected.UNFLUSHED | {
    "log.cleanup.policy": "compact",
    "log.segment.bytes": "600",
    "log.cleaner.backoff.ms": "100",
}
PROPERTIES = BrokerProperties.of(SETTINGS)
TOPIC_ID = Uuid(b"t" * 16)


class SyncingFile(HostFile):
    """A file that syncs without a thread, for the virtual clock. Writes to `.cleaned` files fail on a full disk."""

    disk: "SyncingDisk"

    async def sync_async(self) -> None:
        await asyncio.sleep(self.disk.sync_s)
        self.sync()

    def pwrite(self, buffers: Sequence[Buffer], offset: int) -> int:
        if self.disk.full and self.path.endswith(".cleaned"):
            raise OSError(errno.ENOSPC, "no space left on device")
        return super().pwrite(buffers, offset)


class SyncingDisk(HostDisk):
    full = False
    sync_s = 0.0

    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.synced_folders: list[str] = []

    def fsync_dir(self, path: str) -> None:
        self.synced_folders.append(path)
        super().fsync_dir(path)

    def open(self, path: str, *, create: bool = False) -> HostFile:
        plain = super().open(path, create=create)
        file = SyncingFile(path, plain._descriptor, self)
        file.disk = self
        return file

    async def fsync_dir_async(self, path: str) -> None:
        await asyncio.sleep(self.sync_s)
        self.fsync_dir(path)

    async def run_concurrently(self, work: Sequence[Callable[[], None]]) -> None:
        await asyncio.sleep(self.sync_s)
        for each in work:
            each()

    async def write_back(self) -> None:
        await asyncio.sleep(self.sync_s)


class House:
    """Broker 1 with its log maintenance. It leads the only replica of a compacted partition."""

    def __init__(self, directory: Path, properties: BrokerProperties = PROPERTIES, topic: str = "t") -> None:
        self.disk = SyncingDisk(str(directory))
        clock, flusher = LoopClock(), Flusher(self.disk)
        self.logs = open_log_dir(self.disk, cluster_id="c", node_id=1, new_directory_id=Uuid(b"d" * 16))
        self.errors: list[OSError] = []
        self.ends: list[str] = []
        self.group_commit = unprotected.group_commit(flusher, self.errors.append)
        self.replicas = unprotected.replica_manager(
            metadata=AppliedMetadata(1),
            logs=self.logs,
            configs=(configs := TopicConfigs(properties, 1)),
            clock=clock,
            followers=unprotected.follower_streams(
                net=None,
                clock=clock,
                spawner=Spawner(),
                group_commit=self.group_commit,
                broker_id=1,
                broker_epoch=lambda: 101,
                endpoint_of=lambda broker_id: None,
                on_storage_error=self.errors.append,
            ),
            group_commit=self.group_commit,
            storage=StorageHealth(clock, fail_stop=self.ends.append, exit_disk_full=lambda reason: None),
        )
        self.replicas.storage.on_full.append(self.errors.append)
        self.flusher = flusher
        self.keeper = LogMaintenance(
            logs=self.logs,
            replicas=self.replicas,
            flusher=flusher,
            backpressure=Backpressure(),
            witnesses=Witnesses(
                peers=peer_table(clock, lambda: self.replicas.image),
                own_node=[1],
                settings=configs.agreed,
                is_short_of_space=lambda: False,
            ),
            reserve=DiskReserve(self.disk, 0),
            clock=clock,
            properties=properties,
        )
        partition = PartitionRecord(topic_id=TOPIC_ID, partition=0, replicas=(1,), isr=(1,), leader=1, leader_epoch=0)
        self.replicas.on_image(MetadataImage().apply((TopicRecord(topic_id=TOPIC_ID, name=topic), partition), 1, 1))
        self.partition = self.replicas.partition(topic, 0)

    def fill(self) -> None:
        for number in range(60):
            self.partition.leading().append(keyed((b"%d" % (number % 3), b"%d" % number)), 1, NOW)

    @property
    def state(self) -> dict[bytes, bytes]:
        return final_state(self.partition.log)
