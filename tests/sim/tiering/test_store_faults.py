"""A store that is swapped, emptied, damaged or slow. See "The object store" in docs/guarantees.md."""

import asyncio
import copy

import pytest

from cli.cluster.other_history import give_up_history
from cli.topic.unclean import format_outlook, read_outlooks
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from cluster.bucket import names
from cluster.bucket.documents import frame, unframe
from cluster.ids import TopicPartition
from cluster.seams import StoreError
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, simulated, values
from tests.sim.tiering.tiered_steps import REFUSAL, garbage, limit_disks, lose, lost_cluster, restart_all, restore


async def fill(lab, **configs):
    await lab.create(**configs)
    await lab.write(range(30))
    await lab.evicted()
    await asyncio.sleep(2)


@pytest.mark.parametrize("other", ["empty", "with another mark", "empty, after release 0.6.0"])
def test_a_swapped_store_gets_nothing(other, monkeypatch):
    async def story(lab):
        with monkeypatch.context() as patch:
            if "0.6.0" in other:
                marked = names.new_manifest
                patch.setattr(names, "new_manifest", lambda *parts: marked(*parts).rpartition("_")[0])
            await fill(lab)
        if "0.6.0" in other:
            lose(lab, names.MARKS)
        before = {names.cluster_directory(lab.image) + names.MARKS + "1" * 12: b""} if "mark" in other else {}
        right, lab.store.objects = lab.store.objects, dict(before)
        limit_disks(lab, 5000)
        new = TopicPartition("new", 0)
        await lab.create("new", replicas=1)
        await lab.write(range(20), new)
        await lab.write(range(30, 50))
        await asyncio.sleep(3)
        assert REFUSAL in (await lab.log_dir()).store_problem
        await restart_all(lab)
        assert REFUSAL in (await lab.log_dir()).store_problem
        assert (lab.store.objects, lab.replica().log.log_start_offset) == (before, 30)
        lab.store.objects = right
        await lab.evicted()
        await lab.evicted(new)
        assert (await lab.read(), await lab.read(new)) == (values(range(50)), values(range(20)))

    TieredCluster().run(story)


@simulated()
async def test_a_swap_at_any_write_of_an_upload_loses_nothing(lab):
    await fill(lab)
    right, put = lab.store.objects, lab.store.put
    for step in range(6):
        swap_at = lab.store.calls["put"] + step

        def swapping_put(name, content, swap_at=swap_at):
            if lab.store.calls["put"] == swap_at:
                lab.store.objects = {}
            return put(name, content)

        lab.store.put = swapping_put
        await lab.write(range(30 + 10 * step, 40 + 10 * step))
        await asyncio.sleep(4)
        assert lab.store.objects is not right
        lab.store.objects = right
        await lab.evicted()
    await lab.fail_over()
    assert await lab.read() == values(range(90))


@pytest.mark.parametrize("has_new_leader", [False, True])
def test_an_emptied_store_is_filled_again_once_accepted(has_new_leader):
    async def story(lab):
        await lab.create(remote_storage_enable=False, cleanup_policy="compact", min_cleanable_dirty_ratio=0)
        # Compaction leaves gaps at the ends of segments.
        await lab.write([*range(1, 7), *range(0, 280, 7)], batch=1)
        await asyncio.sleep(5)
        await lab.alter(cleanup_policy="delete", remote_storage_enable=True, local_retention_ms=-1)
        await lab.write(range(30))
        before = await lab.read()
        await asyncio.sleep(3)
        lab.store.objects.clear()
        if has_new_leader:
            await lab.fail_over()
        await asyncio.sleep(17)
        assert not lab.store.objects
        lab.store.objects[(await lab.log_dir()).store_problem.split()[-1]] = b""
        await asyncio.sleep(12)
        assert lab.objects(names.METADATA)
        assert {bool(lab.objects(each.directory)) for each in lab.segments()} == {True}
        await lab.alter(local_retention_ms=1)
        await lab.evicted()
        assert (await lab.read(), await lab.problems()) == (before, "")

    TieredCluster({"log.cleaner.backoff.ms": "200"}).run(story)


@simulated(blumfeld_remote_scan_interval_ms=3000)
async def test_the_scan_names_a_lost_object(lab):
    await fill(lab)
    segment, intact = lab.segments()[1], dict(lab.store.objects)
    part = segment.directory + "0.log"
    for harm in (
        lambda: lose(lab, part),
        lambda: lose(lab, segment.directory + names.INDEX),
        lambda: lab.store.objects.update({part: intact[part][:-1]}),
    ):
        harm()
        await asyncio.sleep(4)
        assert f"offsets {segment.base_offset} to {segment.next_offset - 1} have missing" in await lab.problems()
        lab.store.objects |= intact
        await asyncio.sleep(4)
        assert not await lab.problems()


@pytest.mark.parametrize("history", ["plain", "compacted", "restored"])
def test_a_lost_manifest_is_rebuilt(history):
    async def story(lab):
        if history == "restored":
            await restore(lab, topic_configs={"remote.log.copy.disable": "false"})
        elif history == "compacted":
            await lab.create(remote_storage_enable=False, cleanup_policy="compact", min_cleanable_dirty_ratio=0)
        else:
            await fill(lab)
            await lab.delete_before(3)
        await lab.write(range(30, 70))
        await asyncio.sleep(5)
        before = await lab.read()
        await lab.alter(cleanup_policy="delete", remote_storage_enable=True, local_retention_ms=1)
        await lab.evicted()
        await restart_all(lab, lambda: lose(lab, names.MANIFESTS))
        await lab.write(range(70, 80))
        await lab.evicted()
        assert (await lab.read(), await lab.problems()) == (before + values(range(70, 80)), "")

    objects = lost_cluster() if history == "restored" else None
    TieredCluster({"log.cleaner.backoff.ms": "200"}, seed=3, objects=objects).run(story)


def test_a_leader_writes_its_lost_manifests_again_when_a_reader_misses_them():
    async def story(lab):
        await restore(lab)
        await asyncio.sleep(3)
        lost = lose(lab, names.cluster_directory(lab.image) + names.TOPICS)
        assert await lab.read() == values(range(3, 30))
        await lab.until(lambda: lost.keys() <= lab.store.objects.keys(), 1)

    TieredCluster(seed=3, objects=lost_cluster()).run(story)


@pytest.mark.parametrize("harm", ["lost", "disputed"])
def test_a_rebuild_neither_skips_nor_guesses_a_segment(harm):
    async def story(lab):
        await fill(lab)
        segment, other = lab.segments()[1], TopicPartition("other", 0)
        await lab.create("other")
        await lab.write(range(130, 160), other)
        await lab.evicted(other)
        source = lab.segments(other)[1].directory
        lab.kill(lab.state().leader)
        lose(lab, names.MANIFESTS)
        if harm == "lost":
            lose(lab, segment.directory)
        for name in lab.objects(source) if harm == "disputed" else ():
            rival, content = name.replace(source, segment.directory[:-1] + "0/"), lab.store.objects[name]
            lab.store.objects[rival] = frame(rival, unframe(name, content)) if name.endswith("index") else content
        before = lab.objects(names.SEGMENTS)
        await asyncio.sleep(5)
        assert f"give up the records below offset {segment.next_offset} " in await lab.problems()
        assert lab.objects(names.SEGMENTS) == before
        await lab.delete_before(segment.next_offset)
        assert await lab.read() == values(range(segment.next_offset, 30))

    TieredCluster().run(story)


def test_all_nodes_go_back_to_snapshots():
    snapshots = {}

    async def until_the_loss(lab):
        def take_snapshots():
            for node, machine in lab.world.machines.items():
                for role, medium in machine.media.items():
                    medium.lose_power()
                    snapshots[node, role] = copy.deepcopy(medium.root)

        await fill(lab)
        await restart_all(lab, take_snapshots)
        await lab.write(range(1000, 1020))
        await lab.evicted()
        await lab.until(lambda: not garbage(lab))

    async def afterwards(lab):
        await asyncio.sleep(10)
        await lab.admin.cluster.refresh(lab.admin.cluster.deadline())
        await lab.write(range(30, 50))
        await asyncio.sleep(5)
        assert await lab.read() == values(range(50))
        assert "went back to disk snapshots" in (await lab.log_dir()).export_problem
        await give_up_history(lab.admin)
        await asyncio.sleep(5)
        assert (await lab.problems(), garbage(lab)) == ("", [])
        assert lab.objects(names.COMMITTED_SUFFIX)
        await lab.fail_over()
        assert await lab.read() == values(range(50))

    old = TieredCluster()
    old.run(until_the_loss)
    new = TieredCluster(seed=3, objects=old.store.objects)
    for (node, role), root in snapshots.items():
        new.world.machines[node].media[role].root = root
    new.run(afterwards)


@simulated()
async def test_keys_that_may_not_delete_still_upload_after_a_restart(lab):
    async def refuse(_):
        raise StoreError("no right to delete")

    lab.store.delete = refuse
    await lab.until(lambda: len(lab.objects(names.BROKERS)) == 3)
    await restart_all(lab)
    await fill(lab)


@simulated()
async def test_uploads_finish_on_a_link_that_is_too_slow_for_several_parts_at_once(lab):
    put, sending = lab.store.put, set()

    async def slow_put(name, content):
        sending.add(name)
        try:
            for _ in range(0, len(content), 20):
                await asyncio.sleep(0.02 * len(sending))
        finally:
            sending.remove(name)
        await put(name, content)

    lab.store.put = lambda name, content: (slow_put if name.endswith(".log") else put)(name, content)
    await fill(lab, segment_bytes=1 << 20)
    assert await lab.read() == values(range(30))


@simulated(remote_log_manager_copy_max_bytes_per_second=200)
async def test_uploads_keep_to_their_rate_until_it_is_raised(lab):
    await lab.create()
    await lab.write(range(100))
    await asyncio.sleep(10)
    assert 1500 < sum(len(lab.store.objects[name]) for name in lab.objects(".log")) < 3000
    change = ConfigChange("remote.log.manager.copy.max.bytes.per.second", "1000000")
    await lab.admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [change])
    await lab.until(lambda: lab.state().remote.end_offset == 100, 5)


@simulated()
async def test_the_outlook_of_an_unclean_election_does_not_count_uploaded_records_as_lost(lab):
    await fill(lab, replicas=2, min_insync_replicas=1)
    leader, follower = lab.state().replicas
    lab.kill(follower)
    await lab.write(range(30, 40))
    await lab.evicted()
    lab.kill(leader)
    lab.start(follower)
    await asyncio.sleep(5)
    (outlook,) = await read_outlooks(lab.admin, {T0: (await lab.admin.list_topics())[0].partitions[0]})
    assert "all from offset 40 on" in format_outlook(outlook)


def test_switching_a_restored_topic_off_leaves_no_object_of_its_own():
    async def story(lab):
        await restore(lab)
        await lab.alter(remote_storage_enable=False, remote_log_delete_on_disable=True)
        await lab.until(lambda: not lab.objects(names.cluster_directory(lab.image) + names.TOPICS))

    TieredCluster(seed=3, objects=lost_cluster()).run(story)
