"""A restore from a damaged store, or one that is cut short, is right or says what it lacks."""

import asyncio
from functools import cache

import pytest

from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.ids import TopicPartition
from tests.sim.test_restore_points import COMPACTED, COPYING, lost_after, next_point
from tests.sim.test_tiered_changes import restore
from tests.sim.tiered_cluster import T0, TieredCluster, values
from tests.sim.tiering import newest_point
from tools.backup.bucket_contents import RestoreMode, find_cluster, read_contents
from tools.backup.bucket_restore import BucketRestore
from tools.backup.manifest import BackupError
from tools.backup.progress import Progress
from tools.backup.restore import RestoreOptions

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
