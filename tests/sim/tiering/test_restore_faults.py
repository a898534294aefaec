"""A restore from a damaged store, or one that is cut short, is right or says what it lacks."""

import asyncio
from functools import cache

import pytest

from client import ConfigResource, NewTopic, ResourceType
from client.offsets import EARLIEST, OffsetAndMetadata
from client.producer.producer import Producer
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteManifest
from cluster.ids import TopicPartition
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, values
from tests.sim.tiering.tiered_steps import COMPACTED, COPYING, lost_after, next_point, restore
from tests.sim.tiering.tiering import newest_point
from tests.sim.tools.backups import restore_folder
from tests.unit.broker.unprotected import UNFLUSHED
from tools.backup.backup import back_up
from tools.backup.bucket_contents import RestoreMode, find_cluster, read_contents
from tools.backup.bucket_restore import BucketRestore
from tools.backup.folder import Folder
from tools.backup.restore import RestoreOptions
from tools.copying.errors import BackupError
from tools.copying.progress import Progress

TIERED = TopicPartition("tiered", 0)


@cache
def lost_application():
    """The point has an open transaction, and lies in a page of a log whose start is in a page too."""
    moment = {}

    async def story(lab):
        await lab.create(**COMPACTED)
        await lab.create("_schemas", **COMPACTED)
        await lab.create("tiered")
        producer = lab.client(Producer, transactional_id="a")
        await lab.write(range(7))
        await lab.write([0], TopicPartition("_schemas", 0))
        await lab.write(range(40), TIERED)
        await lab.delete_before(1, TIERED)
        await lab.admin.alter_group_offsets("billing", {TIERED: OffsetAndMetadata(5)})
        await producer.begin()
        await lab.write([40], TIERED, producer=producer)
        await asyncio.sleep(3)
        await lab.write(range(41, 70), TIERED)
        await producer.commit()
        await lab.until(lambda: any(each.end_offset == 41 for each in newest_point(lab.store.objects).logs.values()))
        moment.update(lab.store.objects)

    lost_after(story)
    return moment


async def prepared(lab, mode=RestoreMode.ALL_RECORDS, cluster=None, **options):
    bucket = Bucket(lab.store, "s3://simulated", 1000)
    contents = await read_contents(bucket, await find_cluster(bucket, cluster), Progress(), mode)
    work = BucketRestore(lab.admin, bucket, contents, RestoreOptions(**options), Progress())
    await work.prepare()
    return work


@pytest.mark.parametrize(
    ("kind", "is_missing", "mode"),
    [
        *(
            (kind, is_missing, mode)
            for kind in (names.COPIES, names.MANIFESTS, names.PAGES)
            for is_missing, mode in ((True, RestoreMode.CONSISTENT), (False, RestoreMode.ALL_RECORDS))
        ),
        *((names.SEGMENTS, is_missing, RestoreMode.CONSISTENT) for is_missing in (True, False)),
        *((names.POINTS, is_missing, RestoreMode.ALL_RECORDS) for is_missing in (True, False)),
        *((names.SCHEMAS, is_missing, RestoreMode.ALL_RECORDS) for is_missing in (True, False)),
        (names.GROUPS, False, RestoreMode.ALL_RECORDS),
    ],
)
def test_damaged_objects_stop_a_restore_unless_it_may_bring_the_rest(kind, is_missing, mode):
    async def story(lab):
        for name in lab.objects(kind):
            content = lab.store.objects.pop(name)
            if not is_missing:
                lab.store.objects[name] = bytes(len(content))
        with pytest.raises(BackupError, match="--allow-missing"):
            await restore(lab, mode)
        await restore(lab, mode, allows_missing=True)
        if kind != names.POINTS:
            assert await lab.read() == ([] if kind == names.COPIES else values(range(7)))
        if kind not in (names.MANIFESTS, names.PAGES, names.SEGMENTS):
            assert (await lab.read(TIERED))[:39] == values(range(1, 40))

    TieredCluster(seed=3, objects=dict(lost_application())).run(story)


def test_an_unfinished_restore_does_not_pass_for_a_whole_cluster(monkeypatch):
    monkeypatch.setattr("broker.tiering.points.taker.FAILING_MS", 500)

    async def story(lab):
        work, may_go_on = await prepared(lab), asyncio.Event()
        old, new = work.manifest.fingerprint, names.cluster_directory(lab.image)
        work._check_logs = may_go_on.wait
        writing = asyncio.create_task(work.write())
        await asyncio.sleep(5)
        assert not lab.objects(new + names.POINTS)
        await lab.make_leader(1)
        assert "has not finished" in (await lab.log_dir()).export_problem
        for adds_topics in (False, True):
            with pytest.raises(BackupError, match="discard this cluster"):
                await prepared(lab, cluster=old, adds_topics=adds_topics)
        contents = await read_contents(Bucket(lab.store, "s3://simulated", 1000), new, Progress())
        assert "had not finished" in contents.damage[0]
        may_go_on.set()
        await writing
        await lab.until(lambda: lab.objects(new + names.COPIES))

    TieredCluster(COPYING, seed=3, objects=dict(lost_application())).run(story)


@pytest.mark.parametrize("properties", [{}, COPYING])
def test_a_restore_names_the_topics_that_are_no_longer_copied(properties):
    async def story(lab):
        assert any("keeps no snapshots of t " in each for each in (await prepared(lab)).notes) == (not properties)

    TieredCluster(properties, seed=3, objects=dict(lost_application())).run(story)


WEEK = {"log.retention.hours": "168"}


@pytest.mark.parametrize(
    ("former", "present", "key", "value"),
    [
        (UNFLUSHED, {}, "flush.messages", "1"),
        ({}, WEEK, "retention.ms", "-1"),
        (WEEK, {}, "retention.ms", "604800000"),
    ],
)
def test_a_restored_topic_keeps_its_inherited_retention_and_never_gets_weaker_flushing(former, present, key, value):
    async def original(lab):
        await lab.admin.create_topic(NewTopic(name=T0.topic, partitions=1, configs={"remote.storage.enable": "true"}))
        await lab.write(range(7))
        await next_point(lab)

    async def story(lab):
        await restore(lab)
        topic = ConfigResource(ResourceType.TOPIC, T0.topic)
        (entry,) = (await lab.admin.describe_configs([topic], names=(key,)))[topic]
        assert entry.value == value

    TieredCluster(present, seed=3, objects=dict(lost_after(original, COPYING | former))).run(story)


def test_clusters_with_only_copies_can_be_told_apart():
    async def original(lab):
        await lab.create(**COMPACTED)
        await lab.write(range(7))
        await next_point(lab)

    async def rehearsal(lab):
        await restore(lab)
        await asyncio.sleep(3)
        assert lab.image.topic_config(T0.topic)["min.compaction.lag.ms"] == "5000"
        with pytest.raises(BackupError, match="has 2 clusters") as raised:
            await restore(lab)
        for line in str(raised.value).splitlines()[1:]:
            assert "snapshots of" in line
            assert ("began as a restore" in line) == (names.cluster_directory(lab.image)[:-1] in line)

    objects = lost_after(original, COPYING | {"log.cleaner.min.compaction.lag.ms": "5000"})
    TieredCluster(COPYING, seed=3, objects=objects).run(rehearsal)


@pytest.mark.parametrize("later_commits", [1, 6])
def test_a_restore_refuses_two_histories_until_one_is_chosen(later_commits):
    def history(numbers, *, fails_over):
        """Both runs have the same seed, and so the same cluster until they differ."""

        async def story(lab):
            await lab.create()
            await lab.write(range(4))
            await lab.evicted()
            if fails_over:
                await lab.fail_over()
            for number in numbers:
                await lab.write([number])
                await lab.evicted()
            await asyncio.sleep(3)

        return lost_after(story, {})

    wanted, other = history([4], fails_over=True), history(range(50, 50 + later_commits), fails_over=False)

    async def choose(lab):
        with pytest.raises(BackupError, match="t/0 has two histories"):
            await restore(lab)
        for name in set(lab.objects(names.COMMITTED_SUFFIX)) - wanted.keys():
            del lab.store.objects[name]
        await restore(lab)
        assert await lab.read() == values(range(5))

    TieredCluster(seed=3, objects=other | wanted).run(choose)


@pytest.fixture
def _no_threads(monkeypatch):
    async def at_once(function, *arguments):
        return function(*arguments)

    monkeypatch.setattr(asyncio, "to_thread", at_once)


@pytest.mark.usefixtures("_no_threads")
def test_a_backup_keeps_the_outcomes_of_transactions_whose_markers_its_cluster_lacks(tmp_path, monkeypatch):
    async def original(lab):
        await lab.create()
        committed, aborted, unended = producers = [lab.client(Producer, transactional_id=name) for name in "abc"]
        for number, producer in enumerate(producers):
            await producer.begin()
            await lab.write([number], producer=producer)
        await committed.commit()
        await aborted.abort()
        await lab.until(lambda: lab.state().remote.end_offset == 2)
        await asyncio.sleep(1)
        objects.update(lab.store.objects)
        await unended.abort()

    async def restored(lab):
        await restore(lab)
        await (unended := lab.client(Producer, transactional_id="c")).begin()
        await lab.write([3], producer=unended)
        assert await lab.read(isolation_level="read_committed") == values([0])
        for _ in range(2):
            await back_up(lab.admin, Folder(tmp_path / "saved"), Progress())

    async def restored_again(lab):
        await restore_folder(lab, tmp_path / "saved")
        assert await lab.read(isolation_level="read_committed") == values([0])

    objects = {}
    # A manifest that was rebuilt names no transactions.
    monkeypatch.setattr(RemoteManifest, "unmarked", ())
    lost_after(original, {})
    TieredCluster(seed=3, objects=objects).run(restored)
    TieredCluster(seed=4).run(restored_again)


@pytest.mark.usefixtures("_no_threads")
def test_an_empty_partition_keeps_its_start_offset_if_its_leader_is_killed_right_after_the_restore(tmp_path):
    async def original(lab):
        await lab.create(remote_storage_enable="false")
        await lab.write(range(5))
        await lab.delete_before(5)
        await back_up(lab.admin, Folder(tmp_path / "saved"), Progress())

    async def restored(lab):
        await restore_folder(lab, tmp_path / "saved")
        lab.kill(leader := lab.state().leader)
        await lab.until(lambda: lab.state().leader not in (leader, -1))
        assert (await lab.admin.offsets_at([T0], EARLIEST))[T0].offset == 5

    lost_after(original, {})
    TieredCluster(seed=3).run(restored)
