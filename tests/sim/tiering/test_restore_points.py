"""Copies of topics that are not tiered, and what a restore brings of a whole application."""

import asyncio
import random

import pytest

from broker.replication.partition import Partition
from broker.tiering.points.member import PointMember
from broker.tiering.service import Tiering
from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.ids import TopicPartition
from cluster.records.batch import iterate_batches, parse_header
from cluster.records.record import ControlType, read_end_txn_marker
from tests.sim.simulator.store import StoreWeather
from tests.sim.tiering.restores import restore_job
from tests.sim.tiering.stored_job import run_job
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, value, values
from tests.sim.tiering.tiered_steps import (
    COMPACTED,
    COPYING,
    REFUSAL,
    lose,
    lost_after,
    next_point,
    restart_all,
    restore,
)
from tests.sim.tiering.tiering import newest_point
from tools.backup.bucket_check import find_losses
from tools.backup.bucket_contents import RestoreMode, find_cluster, read_contents
from tools.backup.bucket_report import group_lines
from tools.copying.errors import BackupError
from tools.copying.log_survey import LogSurvey
from tools.copying.progress import Progress


def restored(objects, check, mode=RestoreMode.ALL_RECORDS):
    async def story(lab):
        await restore(lab, mode)
        await check(lab)

    TieredCluster(seed=3, objects=dict(objects)).run(story)


def copied_bytes(lab):
    return sum(piece.size for each in newest_point(lab.store.objects).logs.values() for piece in each.pieces)


def test_an_exactly_once_job_is_restored_from_any_moment():
    moments = []

    async def story(lab):
        job = asyncio.create_task(run_job(lab.client, random.Random(1), pause_s=0.2))
        # The job commits, deletes and compacts while a point is uploaded.
        lab.store.weather = StoreWeather(delay_s=(0.003, 0.015))
        await asyncio.sleep(3)
        for _ in range(3):
            await next_point(lab)
            await asyncio.sleep(0.9)
            moments.append(dict(lab.store.objects))
        assert not job.done()

    lost_after(story)
    positions = [restore_job(each, is_consistent=number != 1) for number, each in enumerate(moments)]
    assert 0 < positions[0] < positions[-1]


def test_no_commit_comes_between_offsets_and_ends(monkeypatch):
    take_cut = PointMember._take_cut

    async def late_cut(*arguments):
        await asyncio.sleep(0.8)
        await take_cut(*arguments)

    async def story(lab):
        job = asyncio.create_task(run_job(lab.client, random.Random(1), pause_s=0.2))
        await lab.until(lambda: newest_point(lab.store.objects).groups)
        assert not job.done()

    monkeypatch.setattr(PointMember, "_take_cut", late_cut)
    assert restore_job(lost_after(story), is_consistent=True)


def test_a_transaction_that_commits_after_the_point_is_aborted_in_all_its_topics():
    tiered, moments = TopicPartition("tiered", 0), []

    async def story(lab):
        await lab.create(**COMPACTED)
        await lab.create("tiered")
        producer = lab.client(Producer, transactional_id="a")
        await producer.begin()
        for key in (T0, tiered):
            await lab.write(range(7), key)
            await lab.write(range(7, 9), key, producer=producer)
            await lab.write([13], key)
        await asyncio.sleep(3)
        await producer.commit()
        await lab.until(lambda: newest_point(lab.store.objects).logs)
        moments.append(dict(lab.store.objects))

    async def check(lab):
        for key in (T0, tiered):
            await lab.write([20], key)
            assert await lab.read(key, isolation_level="read_committed") == values([*range(7), 13, 20])

    lost_after(story)
    restored(moments[0], check, RestoreMode.CONSISTENT)


@pytest.mark.parametrize("has_point", [False, True])
def test_a_group_does_not_stand_beyond_input_whose_output_is_lost(has_point, monkeypatch):
    monkeypatch.setattr("broker.tiering.state_export.PERIOD_MS", 500)
    monkeypatch.setattr("broker.tiering.points.taker.FIRST_MS", 2000 if has_point else 60_000)
    bills = TopicPartition("bills", 0)

    async def story(lab):
        await lab.create()
        await lab.create("bills", segment_bytes=1 << 20, local_retention_ms=-1)
        for end in (10, 20):
            for key in (T0, bills):
                await lab.write(range(end - 10, end), key)
            await lab.admin.alter_group_offsets("billing", {T0: OffsetAndMetadata(end)})
            await asyncio.sleep(5)

    def has(offset):
        async def check(lab):
            assert (await lab.read(), await lab.read(bills)) == (values(range(20)), values(range(10 * has_point)))
            assert (await lab.admin.list_group_offsets("billing"))[T0].offset == offset

        return check

    objects = lost_after(story, {})
    restored(objects, has(10 * has_point))
    if has_point:
        restored(objects, has(20), RestoreMode.LATEST_OFFSETS)
    else:
        with pytest.raises(BackupError, match="has no restore point"):
            restored(objects, None, RestoreMode.CONSISTENT)


def test_a_group_that_is_restored_before_its_point_is_named(monkeypatch):
    monkeypatch.setattr("broker.tiering.points.taker.FIRST_MS", 5000)

    async def story(lab):
        await lab.create(**COMPACTED)
        await lab.write(range(7))
        await lab.admin.alter_group_offsets("billing", {T0: OffsetAndMetadata(5)})
        await next_point(lab)
        await lab.admin.alter_group_offsets("billing", {T0: OffsetAndMetadata(2)})
        await asyncio.sleep(1)
        bucket = Bucket(lab.store, "s3://simulated", 1000)
        for mode in RestoreMode:
            contents = await read_contents(bucket, await find_cluster(bucket, None), Progress(), mode)
            is_named = any("stand before" in each for each in group_lines(contents, contents.manifest, 0))
            found = contents.manifest.groups["billing"].offsets[T0].offset, is_named
            assert found == ((5, False) if mode is RestoreMode.CONSISTENT else (2, True))

    monkeypatch.setattr("broker.tiering.state_export.PERIOD_MS", 500)
    lost_after(story, COPYING | {"blumfeld.remote.upload.max.lag.ms": "3600000"})


def test_a_point_has_the_records_of_a_topic_whose_tiering_has_not_begun(monkeypatch):
    async def story(lab):
        await lab.create()
        await lab.write(range(4))
        await next_point(lab)

    async def check(lab):
        assert await lab.read() == values(range(4))

    with monkeypatch.context() as patch:
        patch.setattr(Tiering, "_begin", lambda *_: asyncio.sleep(0))
        objects = lost_after(story, {"blumfeld.remote.upload.max.lag.ms": "1000"})
    restored(objects, check)


def test_a_point_has_no_record_above_the_high_watermark():
    async def story(lab):
        await lab.create(remote_storage_enable=False)
        await lab.write(range(4))
        await next_point(lab)
        leader = lab.state().leader
        partition = lab.world.machines[leader].running["broker"].server._replicas.partition("t", 0)
        with pytest.MonkeyPatch.context() as patch:
            # The restore point sees a high watermark that stands still, as if the followers were slow.
            patch.setattr(
                Partition, "high_watermark", property(lambda each: 4 if each is partition else each.log.high_watermark)
            )
            await lab.write(range(4, 6))
            await asyncio.sleep(5)
            assert {log.end_offset for log in newest_point(lab.store.objects).logs.values()} == {4}
        await lab.until(lambda: {log.end_offset for log in newest_point(lab.store.objects).logs.values()} == {6})

    lost_after(story)


def test_a_copy_follows_the_changes_and_shrinks_with_its_log():
    async def story(lab):
        await lab.create(**COMPACTED | {"min_cleanable_dirty_ratio": 1})
        await lab.write(range(70))
        await next_point(lab)
        before, size = set(lab.objects(names.COPIES)), copied_bytes(lab)
        await lab.fail_over()
        await lab.write([70])
        await next_point(lab)
        assert 0 < sum(len(lab.store.objects[name]) for name in set(lab.objects(names.COPIES)) - before) < size / 10
        await lab.alter(min_cleanable_dirty_ratio=0)
        await lab.until(lambda: before.isdisjoint(lab.objects(names.COPIES)))
        assert copied_bytes(lab) < size / 3
        await lab.admin.delete_topics(["t"])
        await lab.until(lambda: not lab.objects(names.COPIES))
        assert len(lab.objects(names.POINTS)) <= 3

    lost_after(story)


def test_a_key_stays_deleted_although_its_tombstone_was_never_copied():
    async def story(lab):
        await lab.create(**COMPACTED, delete_retention_ms=0)
        producer = lab.client(Producer)
        await (await producer.send("t", b"deleted", key=b"k"))
        await next_point(lab)
        lab.store.weather = StoreWeather(fails=1.0)
        await (await producer.send("t", None, key=b"k"))
        while not lab.replica().log.purge.offset:
            await lab.write(range(10))
            await asyncio.sleep(0.5)
        lab.store.weather = StoreWeather()
        await next_point(lab)

    async def check(lab):
        assert set(values(range(3, 10))) <= set(await lab.read()) <= set(values(range(10)))
        assert lab.replica().log.config.compacted

    restored(lost_after(story), check)


def test_compaction_waits_for_a_slow_copy():
    moments = []

    async def story(lab):
        await lab.create(**COMPACTED)
        await lab.write(range(7), batch=1)
        await lab.until(lambda: lab.objects(names.COPIES))
        await lab.write(range(7, 40))
        await lab.until(lambda: newest_point(lab.store.objects).logs)
        moments.append(dict(lab.store.objects))

    async def check(lab):
        assert await lab.read() == values(range(7))

    lost_after(story, COPYING | {"remote.log.manager.copy.max.bytes.per.second": "100"})
    restored(moments[0], check)


def test_a_lost_piece_is_named_and_copied_again():
    async def story(lab):
        async def losses():
            bucket = Bucket(lab.store, "s3://simulated", 1000)
            contents = await read_contents(bucket, await find_cluster(bucket, None), Progress())
            return await find_losses(bucket, contents, Progress())

        await lab.create(**COMPACTED)
        await lab.write(range(7))
        await next_point(lab)
        lab.store.objects[lab.objects(names.COPIES)[0]] = b""
        assert "lacks its whole snapshot" in (await losses())[T0]
        await next_point(lab)
        assert not await losses()

    lost_after(story)


def test_a_late_point_is_reported_with_its_cause(monkeypatch):
    monkeypatch.setattr("broker.tiering.points.taker.FAILING_MS", 2000)

    async def story(lab):
        await lab.create(**COMPACTED, partitions=3, replicas=1)
        led = {lab.state(key).leader: key for key in (TopicPartition("t", number) for number in range(3))}
        await next_point(lab)
        lab.kill(3)
        await asyncio.sleep(5)
        assert f"t/{led[3].partition} has no leader" in (await lab.log_dir(led[1])).export_problem
        lab.start(3)
        await next_point(lab)
        await asyncio.sleep(0.2)
        assert not (await lab.log_dir(led[1])).export_problem

    lost_after(story)


def test_a_cluster_with_only_copies_refuses_another_store_until_it_is_accepted():
    async def story(lab):
        await lab.create(**COMPACTED)
        await lab.write(range(7))
        await next_point(lab)
        await restart_all(lab, lab.store.objects.clear)
        problem = (await lab.log_dir()).store_problem
        assert REFUSAL in problem
        assert not lab.store.objects
        lab.store.objects[problem.split()[-1]] = b""
        await next_point(lab)

    async def check(lab):
        assert await lab.read() == values(range(7))

    restored(lost_after(story), check)


def test_a_partition_without_a_copy_does_not_wait_for_the_regular_point(monkeypatch):
    monkeypatch.setattr("broker.tiering.points.taker.FIRST_MS", 500)

    async def story(lab):
        def copies():
            return sum(each.is_copy for each in newest_point(lab.store.objects).logs.values())

        await lab.create()
        await lab.create("job-a", **COMPACTED)
        await lab.until(lambda: copies() == 1)
        await lab.alter(remote_storage_enable=False, remote_log_delete_on_disable=True)
        await lab.until(lambda: copies() == 2)
        await lab.admin.create_partitions("t", 2)
        await lab.until(lambda: copies() == 3)

    lost_after(story, COPYING | {"blumfeld.remote.upload.max.lag.ms": "3600000"})


def test_new_points_are_not_deleted_after_the_loss_of_the_old_ones():
    async def story(lab):
        await lab.create(**COMPACTED)
        for _ in range(12):
            await next_point(lab)
        lose(lab, names.POINTS)
        await next_point(lab)
        for _ in range(80):
            await asyncio.sleep(0.05)
            assert lab.objects(names.POINTS)

    lost_after(story, COPYING | {"log.segment.delete.delay.ms": "4000"})


@pytest.mark.parametrize("is_committed", [True, False])
def test_a_transaction_whose_marker_was_not_uploaded_keeps_its_outcome_in_a_copy(is_committed):
    """A backup or a mirror of the restored cluster has only the batches, and takes one without a marker for open."""

    async def story(lab):
        await lab.create(local_retention_ms=-1)
        ended, later = (lab.client(Producer, transactional_id=name) for name in "ab")
        await later.begin()
        await lab.write([0], producer=later)
        await later.commit()
        await ended.begin()
        await lab.write([1], producer=ended)
        await lab.write(range(2, 12))
        # This one stops the first uploads. Both markers stay in the active segment.
        await later.begin()
        await lab.write([12], producer=later)
        await lab.write(range(13, 23))
        await (ended.commit() if is_committed else ended.abort())
        await lab.until(lambda: lab.state().remote.end_offset > 3)
        # The next leader knows the transaction only from the manifest.
        await lab.fail_over()
        await later.abort()
        await lab.until(lambda: lab.state().remote.end_offset > 14)

    async def check(lab):
        async def copy():
            batches, survey = [], LogSurvey()
            while data := bytes((await lab.fetch({0: survey.end_offset}))[0].records or b""):
                for at, header in iterate_batches(data):
                    survey.add(header)
                    batches.append(data[at : at + header.size])
            return batches, survey

        await lab.write([30])
        read = await lab.read(isolation_level="read_committed")
        assert (value(1) in read, value(12) in read, read[-1]) == (is_committed, False, value(30))
        batches, survey = await copy()
        assert not survey.open_transactions
        markers = [
            read_end_txn_marker(each, parse_header(each), 0) for each in batches if parse_header(each).is_control
        ]
        assert [each.control_type is ControlType.COMMIT for each in markers] == [True, is_committed, False]

    restored(lost_after(story, {}), check)
