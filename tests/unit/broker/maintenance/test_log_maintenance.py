"""The background tasks that maintain a log directory."""

import asyncio
import errno
from functools import partial
from pathlib import Path

import pytest

from broker.log.config import LogConfig
from broker.maintenance import log_maintenance
from broker.maintenance.rolling import LOADING_BYTES_MIN
from broker.replication.flusher import Flusher
from cluster.config.properties import BrokerProperties
from cluster.ids import TopicPartition
from cluster.metadata.records import PartitionRecord, RemoveTopicRecord
from cluster.metadata.topic_names import INTERNAL_TOPICS
from tests.fakes.virtual_loop import run
from tests.unit.broker import unprotected
from tests.unit.broker.log.cleaner.compacted import final_state, keyed
from tests.unit.broker.log.logs import NOW
from tests.unit.broker.maintenance.maintained_broker import (
    SETTINGS,
    TOPIC_ID,
    House,
)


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
        # `_schemas` is always flushed, so its records are committed only after a sync.
        tasks, sizes = [asyncio.ensure_future(each.run()) for each in (house.keeper.compactor, house.group_commit)], []
        for number in range(50):
            house.replicas.append(house.partition, keyed((b"key", b"%d" % number * 50_000)), 1, NOW)
            await asyncio.sleep(1)
            sizes.append(house.partition.log.size_bytes)
        for task in tasks:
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
        house = House(tmp_path, BrokerProperties.of(unprotected.UNFLUSHED | {"log.cleaner.enable": "false"}))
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
