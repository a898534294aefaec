"""What a cluster deletes has an intact copy: in the object store, or rescued."""

import asyncio

import pytest

from client.admin.cluster import ElectionType
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, simulated, values
from tests.sim.tiering.tiered_steps import limit_disks
from tests.unit.broker.log.logs import records_of


def rescued(lab, node):
    files = sorted(lab.world.machines[node].media["broker"].files().items())
    content = b"".join(bytes(inode.content) for path, inode in files if path.endswith(".batches"))
    return [record.value for record in records_of(content)]


@pytest.mark.parametrize("knows_high_watermark", [False, True])
def test_the_records_that_an_unclean_election_loses_are_rescued(knows_high_watermark):
    async def story(lab):
        await lab.create(replicas=2, remote_storage_enable=False, min_insync_replicas=1)
        await lab.write(range(10))
        leader, follower = lab.state().replicas
        lab.kill(follower)
        await lab.write(range(10, 30))
        await asyncio.sleep(6 * knows_high_watermark)
        lab.kill(leader)
        lab.start(follower)
        await asyncio.sleep(4)
        await lab.admin.elect_leaders(ElectionType.UNCLEAN, [T0])
        await lab.write(range(30, 34))
        lab.start(leader)
        await lab.until(lambda: len(lab.state().isr) == 2)
        assert await lab.read() == values([*range(10), *range(30, 34)])
        assert rescued(lab, leader) == values(range(10, 30))

    TieredCluster().run(story)


@simulated()
async def test_an_unclean_election_does_not_revive_records_that_a_live_replica_knows_as_deleted(lab):
    await lab.create(remote_storage_enable=False, min_insync_replicas=1)
    await lab.write(range(10))
    leader, outdated, empty = lab.state().replicas
    lab.kill(outdated)
    lab.kill(empty)
    await lab.write(range(10, 20))
    await lab.delete_before(20)
    lab.start(empty)
    await lab.until(lambda: empty in lab.state().isr)
    for node in (empty, leader):
        await asyncio.sleep(4)
        lab.kill(node)
    lab.start(outdated)
    lab.start(empty)
    await asyncio.sleep(4)
    await lab.admin.elect_leaders(ElectionType.UNCLEAN, [T0])
    await lab.write(range(20, 22))
    assert await lab.read() == values(range(20, 22))


@pytest.mark.parametrize("others", ["have the records", "are empty", "have other records"])
def test_a_log_that_has_moved_meanwhile_is_deleted_only_if_the_leader_has_its_records(others):
    async def story(lab):
        await lab.create(
            replicas=2, remote_storage_enable=False, min_insync_replicas=1, unclean_leader_election_enable=True
        )
        await lab.write(range(10))
        await asyncio.sleep(6)
        leader, former = lab.state().replicas
        lab.kill(former)
        await lab.admin.alter_partition_reassignments({T0: [leader]})
        if others != "have the records":
            lab.kill(leader)
            lab.start(leader, wiped=True)
        await lab.write(range(0 if others == "are empty" else 20))
        lab.start(former)
        root = lab.world.machines[former].media["broker"].root
        await lab.until(lambda: "t-0" not in root.entries)
        assert any(name.endswith("-stray") for name in root.entries) == (others != "have the records")

    TieredCluster().run(story)


@simulated()
async def test_the_intact_records_that_are_given_up_are_rescued(lab):
    await lab.create(replicas=1, remote_storage_enable=False)
    await lab.write(range(30))
    lab.replica().give_up(lab.replica().log.epochs.spans(4, 12))
    await lab.until(lambda: not lab.replica().log.to_remove)
    assert await lab.read() == values([*range(4), *range(12, 30)])
    assert rescued(lab, lab.state().leader) == values(range(4, 12))


@pytest.mark.parametrize("is_nearly_full", [False, True])
@pytest.mark.parametrize("harm", ["emptied", "flipped", "index", "manifest"])
def test_a_corrupt_object_is_uploaded_again_before_the_eviction(harm, is_nearly_full):
    async def story(lab):
        await lab.create(local_retention_ms=-1)
        await lab.write(range(30))
        await asyncio.sleep(3)
        *_, part, index = lab.objects(lab.segments()[1].directory)
        for name in {"index": [index], "manifest": lab.objects("/manifests/")}.get(harm, [part]):
            lab.store.objects[name] = b"" if harm == "emptied" else b"\xff" + lab.store.objects[name][1:]
        end_offset = lab.state().remote.end_offset
        if is_nearly_full:
            limit_disks(lab, 2**20)
        else:
            await lab.alter(local_retention_bytes=1)
        await lab.until(lambda: all(lab.replica(node).log.log_start_offset >= end_offset for node in (1, 2, 3)))
        await lab.fail_over()
        assert await lab.read() == values(range(30))

    TieredCluster().run(story)


@simulated()
async def test_a_follower_that_is_short_of_space_evicts_up_to_the_first_corrupt_object(lab):
    await lab.create(local_retention_ms=-1)
    await lab.write(range(30))
    await asyncio.sleep(3)
    corrupt, follower = lab.segments()[1], lab.state().replicas[1]
    lab.store.objects[corrupt.directory + "0.log"] = b""
    lab.world.machines[follower].running["broker"].disk.free_bytes = lambda: 2**20
    await asyncio.sleep(4)
    assert lab.replica(follower).log.log_start_offset == corrupt.base_offset


@pytest.mark.parametrize("absence", ["killed", "paused"])
def test_a_move_after_an_unclean_election_does_not_delete_the_only_copy(absence):
    async def story(lab):
        await lab.create(
            replicas=2, remote_storage_enable=False, min_insync_replicas=1, unclean_leader_election_enable=True
        )
        former, successor = lab.state().replicas
        await lab.write(range(4))
        await asyncio.sleep(6)
        lab.kill(successor)
        await lab.write([77])
        machine = lab.world.machines[former]
        process = machine.running["broker"].process
        lab.kill(former) if absence == "killed" else lab.world.loop.pause(process)
        lab.start(successor)
        await lab.until(lambda: lab.state().leader == successor)
        await lab.admin.alter_partition_reassignments({T0: [successor]})
        lab.start(former) if absence == "killed" else lab.world.loop.resume(process)
        await lab.until(lambda: "t-0" not in machine.media["broker"].root.entries)
        paths = [path for path, file in machine.media["broker"].files().items() if values([77])[0] in file.content]
        assert any("-stray/" in path or path.startswith("deleted-records/") for path in paths)

    TieredCluster().run(story)
