"""When, and in which order, a backlog is written to the device."""

import asyncio
from unittest.mock import Mock

import pytest

from broker.log.config import LogConfig
from broker.maintenance.write_behind import INTERVAL_MS, STEADY_BYTES, STEADY_MS, WriteBehind
from broker.quotas.backpressure import Backpressure
from broker.replication.flusher import WRITE_BACK_BYTES, Flusher
from cluster.ids import TopicPartition
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium, SimDisk
from tests.sim.simulator.loop import Process
from tests.unit.broker.log.logs import CLUSTER, DIRECTORY_ID, TOPIC_ID, plain
from tests.unit.broker.maintenance.rig import stamped
from tests.unit.broker.unprotected import open_log_dir

MIB = 2**20


def new_logs(count):
    logs = open_log_dir(
        SimDisk(Medium(1), Process("broker", "machine")), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID
    )
    return logs, [logs.create_partition(TopicPartition("t", index), TOPIC_ID, LogConfig()) for index in range(count)]


def append(log, mib):
    for _ in range(mib):
        log.append_as_follower(stamped(plain(bytes(MIB)), log.log_end_offset, 0))


def start(logs, due_above_bytes, backpressure=None):
    writer = WriteBehind(
        logs=logs,
        flusher=Flusher(logs.disk),
        backpressure=backpressure or Backpressure(memory_bytes=24 * 4 * due_above_bytes),
        clock=LoopClock(),
        on_storage_error=pytest.fail,
    )
    return asyncio.gather(writer.run(), writer.measure())


async def write_behind(logs, due_above_bytes):
    tasks = start(logs, due_above_bytes)
    await asyncio.sleep(30)
    tasks.cancel()


@pytest.mark.long
@pytest.mark.parametrize(("pause_s", "is_written"), [(0.5, True), (1.5, False)], ids=["steady", "bursts"])
def test_only_a_steady_load_is_written_far_below_the_limit(pause_s, is_written):
    async def scene():
        logs, (log,) = new_logs(1)
        tasks = start(logs, 4 * STEADY_BYTES)
        append(log, STEADY_BYTES // MIB)
        for _ in range(STEADY_MS // 500 + 2):
            append(log, 1)
            await asyncio.sleep(pause_s)
        tasks.cancel()
        assert (log.unsynced.unwritten_bytes <= STEADY_BYTES) == is_written

    run(scene)


def test_an_idle_broker_does_not_measure_and_the_next_append_is_reported_within_an_interval():
    async def scene():
        logs, (log,) = new_logs(1)
        backpressure = Backpressure(memory_bytes=24 * 4 * MIB)
        backpressure.on_backlog = Mock(wraps=backpressure.on_backlog)
        tasks = start(logs, MIB, backpressure)
        for _ in range(2):
            await asyncio.sleep(60)
            assert backpressure.ms_per_byte == 0
            assert backpressure.backlog_bytes == log.unsynced.unwritten_bytes
            backpressure.on_backlog.reset_mock()
            await asyncio.sleep(60)
            backpressure.on_backlog.assert_not_called()
            append(log, 5)
            await asyncio.sleep(1.01 * INTERVAL_MS / 1000)
            assert backpressure.ms_per_byte > 0
        tasks.cancel()

    run(scene)


def test_sealed_segments_are_written_before_a_larger_active_one():
    async def scene():
        logs, (rolled, busy) = new_logs(2)
        append(rolled, 3)
        rolled.roll()
        append(busy, 5)
        await write_behind(logs, 6 * MIB)
        assert (rolled.unsynced.unwritten_bytes, busy.unsynced.unwritten_bytes) == (0, busy.size_bytes)

    run(scene)


def test_the_end_of_a_busy_segment_is_written_after_the_backlog_of_other_logs():
    async def scene():
        logs, (busy, quiet) = new_logs(2)
        append(busy, 10)
        append(quiet, 2)
        await write_behind(logs, 3 * MIB)
        assert busy.unsynced.unwritten_bytes == busy.size_bytes - WRITE_BACK_BYTES
        assert quiet.unsynced.unwritten_bytes == 0

    run(scene)


def test_a_backlog_of_small_logs_is_written():
    async def scene():
        logs, small = new_logs(5)
        for log in small:
            append(log, 1)
        await write_behind(logs, 2 * MIB)
        assert sum(log.unsynced.unwritten_bytes > 0 for log in small) == 1

    run(scene)
