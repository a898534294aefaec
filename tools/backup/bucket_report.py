"""Says what a restore from the object store has brought. No I/O."""

from collections.abc import Iterator, Mapping

from client.wording import count, some_of
from cluster.bucket.points import Point, key_text
from cluster.ids import TopicPartition
from cluster.metadata.remote_log import COPY_DISABLE, is_set
from cluster.metadata.topic_names import SCHEMAS
from tools.backup.bucket_check import is_sampled
from tools.backup.bucket_contents import BucketContents, RestoreMode
from tools.backup.bucket_groups import behind, within_logs
from tools.backup.manifest import Manifest, utc_text
from tools.copying.contents import user_partitions


def point_text(point: Point, now_ms: int) -> str:
    age_s = max(0, now_ms - point.taken_ms) // 1000
    units = ((86_400, "day"), (3600, "hour"), (60, "minute"))
    unit_s, unit = next((each for each in units if age_s >= 2 * each[0]), (1, "second"))
    return f"the restore point of {utc_text(point.taken_ms)}, which is {count(age_s // unit_s, unit)} old"


def partition_lines(
    contents: BucketContents, restored: Manifest, losses: Mapping[TopicPartition, str], *, is_thorough: bool
) -> Iterator[str]:
    point, sampled = contents.point or Point(), set[str]()
    for key, name in user_partitions(restored.metadata):
        end_offset, log = restored.partitions[key].end_offset, contents.logs.get(key)
        end = f"{name.topic}/{name.partition} ends at offset {end_offset}"
        if name in losses:
            yield f"{end}; incomplete: {losses[name]}"
        elif log is not None and not is_thorough and is_sampled(log.manifest):
            sampled.add(name.topic)
            yield end
        elif key in contents.copies or (contents.mode is RestoreMode.CONSISTENT and name.topic != SCHEMAS):
            yield f"{end}, as at the restore point" if key_text(key) in point.logs else f"{end}: it is not in the point"
        elif log is not None:
            # An open transaction holds back the upload of all later records.
            yield f"{end}; it has all that a read_committed consumer could read at {utc_text(log.manifest.complete_ms)}"
        else:
            yield end if end_offset else f"{end}: nothing of it was uploaded"
    if sampled:
        yield (
            f"only the oldest and the newest objects of the long histories of {some_of(sampled)} were looked for -> "
            "`blumfeld store URL` checks all, and so do the brokers within a day"
        )


def group_lines(contents: BucketContents, restored: Manifest, now_ms: int) -> Iterator[str]:
    point, groups = contents.point, set(restored.groups)
    moved = contents.moved_back & groups
    if point is not None and contents.mode is RestoreMode.CONSISTENT:
        yield f"topics and groups are as at {point_text(point, now_ms)}; transactions that were open then are aborted"
    elif point is not None and point.taken_ms:
        if contents.copies:
            yield f"the copied topics are as at {point_text(point, now_ms)}"
        if moved:
            yield (
                f"groups read again what they have read since {point_text(point, now_ms)}, because later output may "
                f"be lost: {some_of(moved)} -> --latest-offsets leaves them where they were"
            )
        at_point = within_logs(point.groups, dict(user_partitions(restored.metadata)), contents.manifest.partitions)
        if early := behind(restored.groups, at_point):
            yield (
                f"groups stand before the restore point, because their latest saved offsets are lower, and repeat "
                f"output that is restored: {some_of(early)} -> --consistent puts them at the point"
            )
        yield "a transaction after the restore point may be incomplete -> --consistent brings only whole ones"
    elif moved:
        yield (
            f"the store has no restore point, so groups begin at the start, as their output may be lost: "
            f"{some_of(moved)} -> --latest-offsets leaves them where they were"
        )
    if groups and (point is None or contents.mode is RestoreMode.LATEST_OFFSETS):
        yield (
            f"groups have their latest saved offsets, and may stand beyond input whose output is lost: "
            f"{some_of(groups)} -> `blumfeld group seek` moves a group to before the time of its output above"
        )
    metadata = restored.metadata
    if stopped := {name for name in metadata.topic_ids if is_set(metadata.topic_config(name), COPY_DISABLE)}:
        yield f"older than the groups and the other topics, because of {COPY_DISABLE}: {some_of(stopped)}"
