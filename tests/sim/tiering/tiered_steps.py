"""Steps that tests take with a cluster that has an object store."""

import asyncio

from client.admin.admin import NewTopic
from client.offsets import OffsetAndMetadata
from cluster.bucket.bucket import Bucket
from cluster.ids import TopicPartition
from tests.sim.tiering.tiered_cluster import T0, TieredCluster
from tests.sim.tiering.tiering import needed_by, newest_point
from tools.backup.bucket_contents import RestoreMode, find_cluster, read_contents
from tools.backup.bucket_restore import BucketRestore
from tools.backup.restore import RestoreOptions
from tools.copying.progress import Progress

COPYING = {
    "blumfeld.remote.copied.topics": "t,job-*",
    "blumfeld.remote.upload.max.lag.ms": "1000",
    "log.segment.delete.delay.ms": "0",
    "log.cleaner.backoff.ms": "200",
}
COMPACTED = {"remote_storage_enable": False, "cleanup_policy": "compact", "min_cleanable_dirty_ratio": 0}
REFUSAL = "not the store that has the cluster's records"


def garbage(lab):
    needed = (lab.state().remote.uploaded.manifest, *needed_by(lab.store.objects, lab.state().remote))
    return [name for name in lab.objects() if not name.startswith(needed)]


def limit_disks(lab, free_bytes):
    for machine in lab.world.machines.values():
        machine.running["broker"].disk.free_bytes = lambda: free_bytes
        machine.running["broker"].disk.size_bytes = lambda: 2**30


async def restore(lab, mode=RestoreMode.ALL_RECORDS, **options):
    bucket = Bucket(lab.store, "s3://simulated", 1000)
    contents = await read_contents(bucket, await find_cluster(bucket, None), Progress(), mode)
    work = BucketRestore(lab.admin, bucket, contents, RestoreOptions(**options), Progress())
    await work.prepare()
    await work.write()
    return contents


def lost_cluster():
    """Return the objects of a cluster whose last ten records were not uploaded."""

    async def story(lab):
        await lab.create(partitions=2, max_message_bytes=4321, retention_ms=10**9)
        await lab.admin.create_topic(NewTopic(name="inherits", partitions=1, configs={"remote.storage.enable": "true"}))
        await lab.create("plain", remote_storage_enable=False)
        await lab.create("_schemas", remote_storage_enable=False, cleanup_policy="compact")
        await lab.write(range(3), TopicPartition("_schemas", 0))
        await lab.write(range(20))
        await lab.fail_over()
        await lab.write(range(20, 30))
        await lab.delete_before(3)
        await lab.evicted()
        await lab.alter(remote_log_copy_disable=True, local_retention_ms=-2)
        await lab.write(range(30, 40))
        await lab.admin.alter_group_offsets("behind", {T0: OffsetAndMetadata(12, "note")})
        await lab.admin.alter_group_offsets("ahead", {T0: OffsetAndMetadata(38)})
        await asyncio.sleep(3)

    old = TieredCluster({"blumfeld.remote.upload.max.lag.ms": "1000", "log.retention.ms": "-1"})
    old.run(story)
    return old.store.objects


def lose(lab, part):
    return {name: lab.store.objects.pop(name) for name in lab.objects(part)}


async def restart_all(lab, meanwhile=lambda: None):
    machines = lab.world.machines.values()
    for role in ("broker", "controller"):
        for machine in machines:
            machine.held_down.add(role)
            await lab.world.stop_role(machine, role)
    meanwhile()
    for machine in machines:
        machine.held_down.clear()
        for role in ("controller", "broker"):
            lab.world.start_role(machine, role)
    await asyncio.sleep(10)


def lost_after(story, properties=COPYING):
    old = TieredCluster(properties)
    old.run(story)
    return old.store.objects


async def next_point(lab):
    now_ms = lab.clock.wall_ms()
    await lab.until(lambda: newest_point(lab.store.objects).taken_ms > now_ms)
