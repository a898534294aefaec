"""A replica manager and its streams."""

from pathlib import Path

from broker.log.log_dir import LogDir
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.flusher import Flusher
from broker.replication.leader_session import SessionLimits
from broker.replication.leader_streams import LeaderStreams
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from broker.replication.storage_health import StorageHealth
from broker.replication.topic_configs import TopicConfigs
from cluster.config.properties import BrokerProperties
from cluster.host.disk import HostDisk
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.records import PartitionRecord, TopicRecord
from tests.fakes.clocks import LoopClock
from tests.sim.simulator.net import SimNet
from tests.unit.broker import unprotected
from tests.unit.broker.unprotected import open_log_dir
from tests.unit.controller.fakes import Spawner

PARTITION = TopicPartition("t", 0)
OLD, NEW = Uuid(b"o" * 16), Uuid(b"n" * 16)


def manager(directory: Path, disk: HostDisk | None = None) -> tuple[ReplicaManager, LogDir, list[str]]:
    """Return broker 1's replica manager, its log directory, and the list that collects fatal errors."""
    disk, clock = disk or HostDisk(str(directory)), LoopClock()
    group_commit = unprotected.group_commit(Flusher(disk), lambda error: None)
    logs = open_log_dir(disk, cluster_id="c", node_id=1, new_directory_id=Uuid(b"d" * 16))
    ends: list[str] = []
    replicas = unprotected.replica_manager(
        metadata=AppliedMetadata(1),
        logs=logs,
        configs=TopicConfigs(BrokerProperties.of(unprotected.UNFLUSHED), 1),
        clock=clock,
        followers=unprotected.follower_streams(
            net=None,
            clock=clock,
            spawner=Spawner(),
            group_commit=group_commit,
            broker_id=1,
            broker_epoch=lambda: 101,
            endpoint_of=lambda broker_id: None,
            on_storage_error=lambda error: None,
        ),
        group_commit=group_commit,
        storage=StorageHealth(clock, fail_stop=ends.append, exit_disk_full=lambda reason: None),
    )
    return replicas, logs, ends


def created(topic_id: Uuid, leader_epoch: int) -> tuple[TopicRecord, PartitionRecord]:
    partition = PartitionRecord(
        topic_id=topic_id, partition=0, replicas=(1,), isr=(1,), leader=1, leader_epoch=leader_epoch
    )
    return TopicRecord(topic_id=topic_id, name="t"), partition


def leader_streams(net: SimNet, spawner: Spawner, partition: Partition, **options) -> LeaderStreams:
    return LeaderStreams(
        net=net,
        clock=LoopClock(),
        spawner=spawner,
        find=lambda key: partition,
        limits=SessionLimits(frame_bytes=1 << 20, in_flight_bytes=1 << 20),
        on_storage_error=lambda error: None,
        throttles=lambda *replica: (),
        **options,
    )
