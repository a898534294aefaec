"""Restores a new simulated cluster from what a store has held at some moment, and judges the job in it."""

from cluster.bucket.bucket import Bucket
from tests.sim.simulator.loop import Violation
from tests.sim.tiering import stored_job
from tests.sim.tiering.tiered_cluster import TieredCluster
from tools.backup.bucket_check import find_losses
from tools.backup.bucket_contents import RestoreMode, find_cluster, read_contents
from tools.backup.bucket_restore import BucketRestore
from tools.backup.manifest import only_topics
from tools.backup.restore import RestoreOptions
from tools.copying.progress import Progress


async def _latest_saved_offset(bucket, cluster, default):
    """While the store fails, the offsets that are saved between the points can be older than the newest point."""
    contents = await read_contents(bucket, cluster, Progress(), RestoreMode.LATEST_OFFSETS)
    group = contents.manifest.groups.get(stored_job.GROUP)
    return default if group is None else group.offsets[stored_job.INPUT].offset


def restore_job(objects, *, is_consistent, may_lack_objects=False):
    """Return the offset of the restored job, or None if the store lacks objects of it. Raises Violation."""
    position = None

    async def story(lab):
        nonlocal position
        bucket = Bucket(lab.store, "s3://simulated", 1000)
        mode = RestoreMode.CONSISTENT if is_consistent else RestoreMode.ALL_RECORDS
        cluster = await find_cluster(bucket, None)
        contents = await read_contents(bucket, cluster, Progress(), mode)
        losses = await find_losses(bucket, contents, Progress())
        losses = [text for key, text in losses.items() if key.topic in stored_job.CONFIGS]
        if losses and not may_lack_objects:
            raise Violation(f"R4: a restore finds that {losses[0]}")
        if not losses:
            only_job = contents._replace(manifest=only_topics(contents.manifest, stored_job.CONFIGS))
            work = BucketRestore(lab.admin, bucket, only_job, RestoreOptions(), Progress())
            await work.prepare()
            await work.write()
            position = await stored_job.check_restored(lab, is_consistent=is_consistent)
            offset = contents.point.groups[stored_job.GROUP].offsets[0].offset
            if not is_consistent:
                offset = min(offset, await _latest_saved_offset(bucket, cluster, offset))
            if position != offset:
                raise Violation(f"R4: the job was at offset {offset}, and is restored at {position}")

    # No scenario has this seed, so the new cluster gets a directory of its own.
    TieredCluster(seed=2**40, objects=dict(objects)).run(story)
    return position
