"""Retention and the deletion of a topic set segments aside, for a day of running time and within their space."""

import asyncio
import shutil
from dataclasses import replace

import pytest

from broker.log.deletion import delete, reasons, surplus
from broker.log.deletion.deleted_segments import DeletedSegment, list_segments, parse_name
from broker.log.deletion.erasures import PARTITIONS_MAX, Erasures, parse_erasures, render_erasures
from broker.log.deletion.notes import NOTES_FILE, read_notes
from broker.log.deletion.surplus import FILES_MAX, KEPT_MS, DiskUsage
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.storage import DELETED_SEGMENTS
from node.salvage.deleted_log import deleted_logs
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.deletions import VALUES, delete_topic, keep, recovered
from tests.unit.broker.log.logs import NOW, SMALL, Broker, apply_retention, plain

ROOMY = DiskUsage(10**12, 10**12, 10**6, 10**6)


def written(root, committed=30):
    broker = Broker(root, replace(SMALL, retention_ms=1000))
    for value in VALUES:
        broker.log.append_as_leader(plain(value), 3, NOW)
    broker.log.on_high_watermark(committed)
    return broker


def expire(broker):
    apply_retention(broker.log, NOW + 2000, broker.log.high_watermark)
    broker.directory.files.settle_all()


def erase(broker, offset):
    delete.for_good(broker.log, offset)
    delete.before(broker.log, offset, reasons.Requested())


def on_disk(root):
    content = b"".join(each.read_bytes() for each in (root / DELETED_SEGMENTS).glob("*"))
    return [value for value in VALUES if value in content]


@pytest.mark.long
@pytest.mark.parametrize("mistake", [expire, delete_topic])
@pytest.mark.parametrize("erased", [0, 1, 7, 13, 29, 30])
@pytest.mark.parametrize("is_erased_first", [False, True])
def test_all_but_the_erased_records_are_kept(tmp_path, mistake, erased, is_erased_first):
    async def scene():
        broker = written(tmp_path)
        log, task = broker.log, asyncio.ensure_future(keep(broker).run())
        if is_erased_first:
            erase(broker, erased)
        mistake(broker)
        await asyncio.sleep(2)
        delete.for_good(log, erased)
        await asyncio.sleep(2)
        task.cancel()

    run(scene)
    assert recovered(tmp_path)[0] == on_disk(tmp_path) == VALUES[erased:]


def test_records_that_were_deleted_before_a_restart_stay_deleted_without_their_erasure(tmp_path):
    async def scene():
        broker = written(tmp_path)
        erase(broker, 13)
        broker.stop()
        broker.start()
        keep(broker)
        delete_topic(broker)

    run(scene)
    assert recovered(tmp_path)[0] == VALUES[13:]


def test_only_the_committed_records_of_a_deleted_topic_are_recovered(tmp_path):
    async def scene():
        broker = written(tmp_path, committed=11)
        keep(broker)
        delete_topic(broker)

    run(scene)
    (log,) = deleted_logs([tmp_path])
    list(log.plan())
    assert (recovered(tmp_path)[0], log.uncommitted) == (VALUES[:11], range(11, 30))
    assert {each.name.partition_count for each in log.segments} == {5}


@pytest.mark.parametrize("mistake", [expire, delete_topic])
def test_a_segment_that_cannot_be_set_aside_is_deleted(tmp_path, mistake):
    async def scene():
        broker = written(tmp_path)
        (tmp_path / DELETED_SEGMENTS).write_text("no directory")
        keep(broker)
        mistake(broker)
        assert not any(each.stat().st_size for each in broker.files(".log"))

    run(scene)


def test_the_day_is_running_time_across_restarts_and_wrong_clocks(tmp_path, monkeypatch):
    monkeypatch.setattr(surplus, "KEPT_MS", 600_000)

    async def scene():
        broker = written(tmp_path)
        keep(broker)
        expire(broker)
        for years, is_kept in ((1, True), (-2, True), (30, True), (0, False)):
            broker.kill()
            await asyncio.sleep(600)
            broker.start()
            clock = LoopClock()
            clock.wall_ms = lambda years=years: NOW + years * 365 * 86_400_000
            task = asyncio.ensure_future(keep(broker, clock).run())
            await asyncio.sleep(190)
            task.cancel()
            assert on_disk(tmp_path) == (VALUES if is_kept else [])

    run(scene, limit_s=4000)


@pytest.mark.parametrize("change", ["turned off", "few bytes", "few inodes", "removed by hand"])
def test_a_running_broker_lets_go_of_its_segments(tmp_path, change):
    async def scene():
        broker, limit = written(tmp_path), [2**30]
        task = asyncio.ensure_future(keep(broker, bytes_max=lambda: limit[0]).run())
        expire(broker)
        await asyncio.sleep(3)
        disk, segments = broker.directory.disk, broker.directory.files.deleted_segments
        assert segments.size_bytes == sum(list_segments(disk).values()) > 0
        match change:
            case "turned off":
                limit[0] = 0
            case "few bytes":
                disk.free_bytes = lambda: 6 * 2**30
            case "few inodes":
                disk.inodes = lambda: (100, 1000)
            case _:
                shutil.rmtree(tmp_path / DELETED_SEGMENTS)
        await asyncio.sleep(62 if change == "removed by hand" else 2)
        assert (on_disk(tmp_path), segments.size_bytes, task.done()) == ([], 0, False)
        task.cancel()

    run(scene)


def segment(topic, running_ms, name="t"):
    offsets = (running_ms, running_ms, running_ms + 1, running_ms + 1)
    return DeletedSegment(TopicPartition(name, 0), Uuid(topic.to_bytes(16)), "retention", running_ms, 1, 0, *offsets)


QUIET, BUSY = [segment(1, 0), segment(1, 1)], [segment(2, 10 + number) for number in range(6)]


@pytest.mark.parametrize(
    ("running_ms", "bytes_max", "usage", "removed"),
    [
        (KEPT_MS - 1, 800, ROOMY, []),
        (KEPT_MS - 1, None, ROOMY, []),
        (KEPT_MS, 800, ROOMY, QUIET[:1]),
        (KEPT_MS + 1, 500, ROOMY, QUIET + BUSY[:1]),
        (20, 799, ROOMY, BUSY[:1]),
        (20, 400, ROOMY, BUSY[:4]),
        (20, 200, ROOMY, QUIET[:1] + BUSY[:5]),
        (20, 0, ROOMY, QUIET + BUSY),
        (20, 800, DiskUsage(1500, 10_000, 0, 0), []),
        (20, 800, DiskUsage(1350, 10_000, 0, 0), BUSY[:2]),
        (20, 800, ROOMY._replace(free_inodes=247, inodes=1000), QUIET + BUSY[:1]),
    ],
)
def test_a_busy_topic_gives_way_first_and_no_more_goes_than_must(running_ms, bytes_max, usage, removed):
    assert set(surplus.surplus(dict.fromkeys(BUSY + QUIET, 100), running_ms, bytes_max, usage)) == set(removed)


def test_thousands_of_deleted_topics_leave_a_bounded_number_of_files():
    sizes = {segment(number, number): 1 for number in range(FILES_MAX + 3)}
    assert list(surplus.surplus(sizes, 0, 2**30, ROOMY)) == list(sizes)[:3]


def test_the_small_files_of_later_checks_do_not_displace_the_first_ones():
    sizes = {segment(1, 0): 1, segment(2, 1): 9999} | {segment(2, 2 + number): 70 for number in range(FILES_MAX)}
    assert list(surplus.surplus(sizes, 0, 2**30, ROOMY)) == list(sizes)[2:4]


@pytest.mark.parametrize("bytes_max", [0, 1])
def test_a_note_waits_for_a_full_disk_follows_a_torn_line_and_lasts_for_a_day(tmp_path, bytes_max):
    async def scene():
        broker, room = written(tmp_path), [0]
        files = broker.directory.files
        (tmp_path / DELETED_SEGMENTS).mkdir()
        (tmp_path / NOTES_FILE).write_text("f" * 32 + " 0 12")
        task = asyncio.ensure_future(
            keep(broker, bytes_max=lambda: room[0] and bytes_max, is_disk_full=lambda: not room[0]).run()
        )
        delete_topic(broker)
        for room[0], passed_ms, ends in ((0, 0, []), (1, 0, [30]), (1, KEPT_MS // 2, [30]), (1, KEPT_MS // 2, [])):
            files.deleted_segments.running_ms += passed_ms
            await asyncio.sleep(3)
            assert [each.high_watermark for each in read_notes(files.disk)] == ends
        task.cancel()

    run(scene)


@pytest.mark.parametrize("topic", ["t", "a-1.b-2", "x" * 249])
def test_a_name_fits_the_file_system_and_tells_all_about_its_segment(topic):
    name = (original := segment(7, 2**62, topic)).path.partition("/")[2]
    parsed = parse_name(name)
    assert len(name) <= 255
    assert parsed[1:] == original[1:]
    assert parsed.path == original.path
    assert topic.startswith(parsed.partition.topic)


@pytest.mark.long
def test_erasures_only_rise_are_bounded_and_survive_a_damaged_line():
    erasures, keys = Erasures(), [TopicIdPartition(Uuid(bytes(16)), number) for number in range(PARTITIONS_MAX + 1)]
    for key in keys[:-1]:
        erasures.add(key, 5)
    sequence = erasures.sequence
    for key, offset in ((keys[0], 9), (keys[2], 4), (keys[-1], 1)):
        erasures.add(key, offset)
    assert erasures.after(sequence) == [(keys[0], 9), (keys[-1], 1)]
    assert [erasures.offset_of(key) for key in keys[:3]] == [9, 0, 5]
    assert parse_erasures(b"junk\n" + render_erasures(erasures.after(0))) == erasures.after(0)
