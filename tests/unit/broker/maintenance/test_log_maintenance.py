"""The background tasks that maintain a log directory."""

import asyncio
import errno
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import pytest

from broker.agreement.witnesses import Witnesses
from broker.log.config import LogConfig
from broker.log.log_dir import open_log_dir
from broker.log.reserve import DiskReserve
from broker.maintenance import log_maintenance
from broker.maintenance.log_maintenance import LogMaintenance
from broker.maintenance.rolling import LOADING_BYTES_MIN
from broker.quotas.backpressure import Backpressure
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.flusher import Flusher
from broker.replication.group_commit import GroupCommit
from broker.replication.storage_health import StorageHealth
from broker.replication.topic_configs import TopicConfigs
from cluster.config.properties import BrokerProperties
from cluster.host.disk import HostDisk, HostFile
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import PartitionRecord, RemoveTopicRecord, TopicRecord
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Buffer
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker import unprotected
from tests.unit.broker.log.cleaner.compacted import final_state, keyed
from tests.unit.broker.log.logs import NOW
from tests.unit.broker.peer_state.rig import peer_table
from tests.unit.controller.fakes import Spawner

SETTINGS = {"log.cleanup.policy": "compact", "log.segment.bytes": "600", "log.cleaner.backoff.ms": "100"}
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
        self.replicas = unprotected.replica_manager(
            metadata=AppliedMetadata(1),
            logs=self.logs,
            configs=(configs := TopicConfigs(properties, 1)),
            clock=clock,
            followers=unprotected.follower_streams(
                net=None,
                clock=clock,
                spawner=Spawner(),
                flusher=flusher,
                broker_id=1,
                broker_epoch=lambda: 101,
                endpoint_of=lambda broker_id: None,
                on_storage_error=self.errors.append,
            ),
            group_commit=GroupCommit(flusher, clock, self.errors.append),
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


def test_a_dirty_log_is_compacted_and_the_progress_is_checkpointed(tmp_path: Path) -> None:
    async def scene() -> None:
        house = House(tmp_path)
        task = asyncio.ensure_future(house.keeper.compactor.run())
        await asyncio.sleep(1)
        house.fill()
        before, state = house.partition.log.size_bytes, house.state
        await asyncio.sleep(1)
        log = house.partition.log
        assert log.size_bytes < before / 2
        assert house.state == state
        assert house.logs.catalog.get("t-0").clean_end_offset == log.clean_end_offset > 0
        assert log.listing.take_removed_files()
        task.cancel()
        assert (house.errors, house.ends) == ([], [])

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("topic", [*sorted(INTERNAL_TOPICS), "_schemas", "t"])
def test_only_logs_that_are_loaded_whole_are_compacted_before_a_segment_is_full(tmp_path, topic):
    async def scene():
        house = House(tmp_path, BrokerProperties.of(SETTINGS | {"log.segment.bytes": str(2**30)}), topic)
        task, sizes = asyncio.ensure_future(house.keeper.compactor.run()), []
        for number in range(50):
            house.partition.leading().append(keyed((b"key", b"%d" % number * 50_000)), 1, NOW)
            await asyncio.sleep(1)
            sizes.append(house.partition.log.size_bytes)
        task.cancel()
        assert (max(sizes) < 1.2 * LOADING_BYTES_MIN) == (topic != "t")
        assert max(sizes) > 0.8 * LOADING_BYTES_MIN
        assert (house.state, house.errors) == ({b"key": b"49" * 50_000}, [])

    run(scene)


def test_a_full_disk_rolls_no_log_for_its_loading(tmp_path):
    async def scene():
        house = House(tmp_path, BrokerProperties.of(SETTINGS | {"log.segment.bytes": str(2**30)}), min(INTERNAL_TOPICS))
        for _ in range(3):
            house.partition.leading().append(keyed((b"key", bytes(LOADING_BYTES_MIN // 2))), 1, NOW)
        house.replicas.on_storage_error(OSError(errno.ENOSPC, "full"))
        task = asyncio.ensure_future(house.keeper.compactor.run())
        await asyncio.sleep(1)
        assert len(house.partition.log.segments) == 1
        house.replicas.resume_appending()
        await asyncio.sleep(1)
        assert house.partition.log.size_bytes < LOADING_BYTES_MIN
        task.cancel()

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(("map_bytes", "together"), [(2**20, 3), (20_000, 1)])
def test_passes_wait_for_the_disk_together_if_their_keys_fit_the_map(tmp_path, map_bytes, together):
    async def scene():
        house = House(tmp_path, BrokerProperties.of(SETTINGS | {"log.cleaner.dedupe.buffer.size": str(map_bytes)}))
        more = [
            PartitionRecord(topic_id=TOPIC_ID, partition=number, replicas=(1,), isr=(1,), leader=1, leader_epoch=0)
            for number in range(1, 5)
        ]
        house.replicas.on_image(house.replicas.image.apply(more, 2, 1))
        logs = []
        for partition in house.replicas.partitions():
            house.partition = partition
            house.fill()
            logs.append(partition.log)
        await Flusher(house.disk).flush(house.replicas.partitions())
        state, house.disk.sync_s = house.state, 10
        task = asyncio.ensure_future(house.keeper.compactor.run())
        await asyncio.sleep(5)
        assert len({path.parent for path in tmp_path.glob("*/*.cleaned")}) == together
        house.disk.sync_s = 0
        await asyncio.sleep(10)
        assert [(each.clean_end_offset > 0, final_state(each)) for each in logs] == [(True, state)] * 5
        task.cancel()

    run(scene)


def test_compaction_on_a_full_disk_waits_for_space_and_leaves_nothing_behind(tmp_path: Path) -> None:
    """No acknowledged data is affected, so the broker need not give up its leaderships."""

    async def scene() -> None:
        house = House(tmp_path)
        house.fill()
        house.disk.full = True
        before, state = house.partition.log.size_bytes, house.state
        task = asyncio.ensure_future(house.keeper.compactor.run())
        await asyncio.sleep(1)
        waiting = house.partition.log.size_bytes
        assert waiting == before
        assert house.state == state
        assert not [name for name in house.disk.listdir("t-0") if name.endswith(".cleaned")]
        assert (house.errors, house.ends) == ([], [])
        house.disk.full = False
        await asyncio.sleep(1)
        assert house.partition.log.size_bytes < waiting
        assert house.state == state
        task.cancel()

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("after_ms", range(9, 49, 2))
def test_a_topic_that_is_deleted_while_it_is_compacted_is_no_failure(tmp_path: Path, after_ms: int) -> None:
    async def scene() -> None:
        house = House(tmp_path)
        house.fill()
        # Syncs take time here, so that the deletion comes before, during or after each of them.
        house.disk.sync_s = 0.003
        task = asyncio.ensure_future(house.keeper.compactor.run())
        await asyncio.sleep(after_ms / 1000)
        house.replicas.on_image(house.replicas.image.apply((RemoveTopicRecord(topic_id=TOPIC_ID),), 2, 1))
        await asyncio.sleep(1)
        assert not task.done()
        assert (house.errors, house.ends, house.logs.logs) == ([], [], {})
        task.cancel()

    run(scene)


def test_a_failed_assertion_in_a_compaction_ends_its_task(tmp_path):
    async def scene():
        house = House(tmp_path)
        house.fill()
        house.partition.log.recovery_point = 1000
        with pytest.raises(AssertionError):
            await asyncio.wait_for(house.keeper.compactor.run(), 5)

    run(scene)


def test_compaction_can_be_switched_off(tmp_path: Path) -> None:
    async def scene() -> None:
        house = House(tmp_path, BrokerProperties.of({"log.cleaner.enable": "false"}))
        await house.keeper.compactor.run()

    run(scene)


def test_all_logs_are_flushed_before_shutdown(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_maintenance, "SHUTDOWN_SYNC_BATCH", 7)

    async def scene() -> None:
        house = House(tmp_path)
        logs = [house.logs.create_partition(TopicPartition("u", n), TOPIC_ID, LogConfig()) for n in range(20)]
        for log in logs:
            log.append_as_leader(keyed((b"k", b"v")), 0, NOW)
        await house.keeper.flush_for_shutdown()
        assert [log.recovery_point for log in logs] == [log.log_end_offset for log in logs] != [0] * 20
        assert all(log.has_no_open_file for log in logs)
        assert sorted(house.disk.synced_folders[-23:]) == [""] * 3 + sorted(log.directory for log in logs)
        house.disk.synced_folders.clear()
        house.logs.close(None)
        assert not {log.directory for log in logs}.intersection(house.disk.synced_folders)

    run(scene)


def test_a_new_log_start_offset_is_on_disk_within_seconds(tmp_path: Path) -> None:
    async def scene() -> None:
        house = House(tmp_path)
        task = asyncio.ensure_future(house.keeper.record_segments())
        house.fill()
        house.partition.log.increment_log_start_offset(20)
        await asyncio.sleep(2)
        assert house.logs.catalog.stored.logs["t-0"].start_offset == 20
        task.cancel()

    run(scene)


def test_completed_segments_are_below_the_recovery_point_within_seconds(tmp_path: Path) -> None:
    async def scene() -> None:
        house = House(tmp_path)
        task = asyncio.ensure_future(house.keeper.checkpoint())
        house.fill()
        await asyncio.sleep(6)
        log = house.partition.log
        assert house.logs.catalog.stored.logs["t-0"].recovery_point >= log.segments.active.base_offset > 0
        task.cancel()

    run(scene)


def test_an_unexpected_error_in_compaction_stops_only_that_compaction(tmp_path, monkeypatch, caplog):
    async def scene():
        house = House(tmp_path)
        house.fill()
        state = house.state
        monkeypatch.setattr("broker.log.cleaner.rewrite.Rewriter.rewrite", lambda *_, **__: 1 / 0)
        task = asyncio.ensure_future(house.keeper.compactor.run())
        await asyncio.sleep(5)
        assert (task.done(), house.state, house.ends, caplog.text.count("t-0: compaction failed")) == (
            False,
            state,
            [],
            1,
        )
        task.cancel()

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("failing", [["rename"], ["rmdir"], ["rename", "rmdir"]], ids="+".join)
def test_a_directory_that_cannot_be_renamed_or_removed_does_not_end_the_broker(tmp_path, caplog, failing):
    def refuse(call, path, *more):
        if path.startswith("t-0") and "/" not in path:
            raise OSError(errno.EXDEV, "refused")
        call(path, *more)

    async def scene():
        house = House(tmp_path)
        house.fill()
        for name in failing:
            setattr(house.disk, name, partial(refuse, getattr(house.disk, name)))
        tasks = [asyncio.ensure_future(task) for _, task in house.keeper.tasks()]
        house.replicas.on_image(house.replicas.image.apply((RemoveTopicRecord(topic_id=TOPIC_ID),), 2, 1))
        await asyncio.sleep(70)
        assert (house.ends, house.errors, list(tmp_path.glob("t-0*/*"))) == ([], [], [])
        assert caplog.text.count("refused") == len(list(tmp_path.glob("t-0*"))) == ("rmdir" in failing)
        for task in tasks:
            assert task.cancel() or task.exception() is None

    run(scene)
