"""The cost of a tiered partition does not follow its age. In the simulation, a page has two entries."""

import asyncio

import pytest

from broker.tiering import collector
from client.producer.producer import Producer
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, simulated, values
from tests.sim.tiering.tiered_steps import garbage, lose
from tools.backup import bucket_check
from tools.backup.bucket_contents import find_cluster, read_contents
from tools.copying.progress import Progress


async def fill(lab, end=100):
    await lab.create()
    await lab.write(range(end))
    await lab.evicted()
    await asyncio.sleep(2)


def test_a_commit_an_election_and_an_expiry_list_no_segments(monkeypatch):
    monkeypatch.setattr(collector, "SWEEP_MS", 10**12)

    async def story(lab):
        await fill(lab, 300)
        segments, walk, listed = lab.segments(), lab.store.walk, []
        lab.store.walk = lambda directory: listed.append(directory) or walk(directory)
        gets = lab.store.calls["get"]
        await lab.fail_over()
        await lab.write(range(300, 302))
        await lab.evicted()
        assert lab.store.calls["get"] - gets < 30 < len(segments)
        await lab.delete_before(segments[20].base_offset + 1)
        await lab.until(lambda: not any(lab.objects(each.directory) for each in segments[:20]))
        assert not [each for each in listed if names.TOPICS in each]
        assert lab.state().remote.uploaded.size_bytes == sum(each.size for each in lab.segments())
        assert await lab.read() == values(range(segments[20].base_offset + 1, 302))

    TieredCluster().run(story)


def test_a_manifest_without_pages_gets_them(monkeypatch):
    """Release 0.6.0 wrote no pages."""

    async def story(lab):
        with monkeypatch.context() as patch:
            patch.setattr("cluster.bucket.tree.PAGE_ENTRIES", 1000)
            await fill(lab)
            assert not lab.objects(names.PAGES)
            assert all(lab.store.objects[name].startswith(b"blumfeld 1 ") for name in lab.objects(names.MANIFESTS))
        await lab.until(lambda: lab.objects(names.PAGES) and not garbage(lab))
        assert all(lab.store.objects[name].startswith(b"blumfeld 2 ") for name in lab.objects(names.MANIFESTS))
        assert await lab.read() == values(range(100))

    TieredCluster().run(story)


@pytest.mark.parametrize("copies", [1, 2])
def test_lost_pages_are_written_again(copies):
    async def story(lab):
        await fill(lab)
        segments, lost = lab.objects(names.SEGMENTS), lab.objects(names.PAGES)[:: 3 - copies]
        for name in lost:
            del lab.store.objects[name]
        assert await lab.read() == values(range(100))
        await asyncio.sleep(12)
        assert (lab.objects(names.SEGMENTS), garbage(lab), await lab.problems()) == (segments, [], "")

    TieredCluster({"blumfeld.remote.scan.interval.ms": "3000"} if copies == 1 else {}).run(story)


def test_a_quick_check_finds_a_loss_at_either_end_and_a_thorough_one_anywhere(monkeypatch):
    monkeypatch.setattr(bucket_check, "LISTED_SEGMENTS_MAX", 5)

    async def story(lab):
        await fill(lab)
        bucket = Bucket(lab.store, "s3://simulated", 1000)
        contents = await read_contents(bucket, await find_cluster(bucket, None), Progress())
        for at in (0, 7, -1):
            lost = lose(lab, lab.segments()[at].directory)
            assert T0 in await bucket_check.find_losses(bucket, contents, Progress())
            assert bool(await bucket_check.find_losses(bucket, contents, Progress(), is_thorough=False)) == (at != 7)
            lab.store.objects |= lost

    TieredCluster().run(story)


@pytest.mark.parametrize("retention_ms", [-1, 86_400_000])
def test_old_timestamps_cause_no_uploads(retention_ms):
    async def story(lab):
        await lab.create(segment_bytes=1 << 20, local_retention_ms=86_400_000, retention_ms=retention_ms)
        producer, old_ms = lab.client(Producer), lab.clock.wall_ms() - 2 * 86_400_000
        starts = set()
        for number in range(30):
            await lab.write([number], producer=producer, timestamp=lambda _: old_ms)
            await asyncio.sleep(0.2)
            starts.add(lab.replica().tiers.start_offset)
        assert (lab.objects(), len(starts) <= 2) == ([], True)

    TieredCluster({"log.retention.check.interval.ms": "300000"}).run(story)


@simulated()
async def test_a_slow_deletion_of_a_topic_holds_up_nothing(lab):
    await fill(lab)
    old, delete = set(lab.objects()), lab.store.delete

    async def slow_delete(objects):
        await asyncio.sleep(0 if old.isdisjoint(objects) else 0.9)
        await delete(objects)

    lab.store.delete = slow_delete
    await lab.admin.delete_topics(["t"])
    await asyncio.sleep(1)
    await fill(lab, 10)
    bucket = Bucket(lab.store, "s3://simulated", 1000)
    contents = await read_contents(bucket, await find_cluster(bucket, None), Progress())
    assert [each.end_offset for each in contents.manifest.partitions.values()] == [10]
    assert not old.isdisjoint(lab.objects())
    await lab.until(lambda: old.isdisjoint(lab.objects()))
