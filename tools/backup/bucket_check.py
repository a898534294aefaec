"""Checks that the store has the objects which a cluster's manifests list, and says whose they are."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from client.wording import count
from cluster.bucket import names, tree
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.inventory import incomplete_segments
from cluster.bucket.manifest import Entry, Page, RemoteManifest, RemoteSegment
from cluster.bucket.pages import all_segments, walk
from cluster.bucket.points import Point, PointLog, key_text, list_copies, missing_pieces
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.seams import ObjectMissing
from tools.backup.bucket_contents import BucketContents, RestoreMode, StoredLog, outer_segments
from tools.copying.contents import user_partitions
from tools.copying.errors import BackupError
from tools.copying.progress import Progress, work_through

#: Unless a check is thorough, it looks only for this many segments at each end of a longer history.
LISTED_SEGMENTS_MAX = 500
_SAMPLES: Final = 2


def is_sampled(manifest: RemoteManifest) -> bool:
    return sum(each.segments for each in manifest.entries) > LISTED_SEGMENTS_MAX


async def find_losses(
    bucket: Bucket, contents: BucketContents, progress: Progress, *, is_thorough: bool = True
) -> dict[TopicPartition, str]:
    """Return a sentence for each partition of which uploaded records are missing. Raises StoreError."""
    sizes = await list_copies(bucket, f"{contents.manifest.fingerprint}/") if contents.copies else {}
    positions: dict[str, list[int]] = {}
    if contents.point:
        for group in contents.point.groups.values():
            for each in group.offsets:
                positions.setdefault(f"{each.topic_id}/{each.partition}", []).append(each.offset)
    losses: dict[TopicPartition, str] = {}
    progress.begin("listing the objects", len(contents.manifest.partitions))

    async def check(partition: tuple[TopicIdPartition, TopicPartition]) -> None:
        key, name = partition
        directory = names.partition_directory(f"{contents.manifest.fingerprint}/", key)
        if key in contents.copies:
            lost = missing_pieces(contents.copies[key], sizes)
            loss = f"lacks its whole snapshot, because {lost[0].name} is missing or truncated" if lost else ""
        elif key in contents.logs:
            loss = await _describe_loss(bucket, contents.logs[key], is_thorough=is_thorough)
        elif contents.mode is RestoreMode.CONSISTENT:
            loss = ""
        else:
            has_records = {names.SEGMENTS, names.RESTORED}.intersection(await bucket.children(directory))
            loss = f"has objects in {directory}, but its manifest is lost or was never written" if has_records else ""
        if loss := loss or _lack_at_point(contents, key, positions.get(key_text(key), [])):
            losses[name] = f"{name.topic}/{name.partition} {loss}"
        progress.advance(1, 0)

    await work_through(user_partitions(contents.manifest.metadata), check)
    return dict(sorted(losses.items()))


def _lack_at_point(contents: BucketContents, key: TopicIdPartition, positions: Sequence[int]) -> str:
    """`positions` are the offsets of the groups at the restore point."""
    cut, restored = (contents.point or Point()).logs.get(key_text(key), PointLog()), contents.manifest.partitions[key]
    if restored.end_offset < cut.end_offset:
        return f"lacks the offsets from {restored.end_offset} to {cut.end_offset - 1}, which the restore point has"
    deleted = range(cut.start_offset, min(restored.start_offset, cut.end_offset))
    if contents.mode is RestoreMode.CONSISTENT and (unread := [each for each in positions if each in deleted]):
        return (
            f"lacks the offsets from {min(unread)} to {deleted[-1]}: a group had not read them at the restore point, "
            "and they were deleted since"
        )
    return ""


async def _describe_loss(bucket: Bucket, log: StoredLog, *, is_thorough: bool) -> str:
    manifest = log.manifest._replace(entries=log.manifest.entries + log.tail)
    if not is_thorough and is_sampled(log.manifest) and await _has_ends(bucket, manifest):
        return ""
    lost: list[Page] = []
    segments = await all_segments(bucket, manifest.entries, manifest.start_offset, lost)
    incomplete = await incomplete_segments(bucket, segments)
    if not (gaps := list(_gaps(manifest, segments, set(incomplete)))):
        return ""
    text = f"lacks {count(sum(map(len, gaps)), 'offset')} from {gaps[0][0]} to {gaps[-1][-1]}"
    places = [*(each.place.name for each in lost), *(each.directory for each in incomplete)]
    return f"{text}: objects are missing or truncated, first in {places[0]}" if places else text


async def _has_ends(bucket: Bucket, manifest: RemoteManifest) -> bool:
    """A rule that expires objects takes the oldest, and an unfinished copy of the store lacks the newest."""
    if tree.holes(manifest.entries) or manifest.entries[0].base_offset > manifest.start_offset:
        return False
    try:
        segments = await outer_segments(bucket, manifest, _SAMPLES)
    except (ObjectMissing, ObjectCorrupt):
        return False
    return not [each for each in segments if await incomplete_segments(bucket, [each])]


def _gaps(
    manifest: RemoteManifest, segments: Sequence[RemoteSegment], incomplete: set[RemoteSegment]
) -> Iterator[range]:
    offset = manifest.start_offset
    for each in segments:
        if gap := range(offset, each.next_offset if each in incomplete else each.base_offset):
            yield gap
        offset = each.next_offset
    if offset < manifest.end_offset:
        yield range(offset, manifest.end_offset)


async def check_topics_are_known(bucket: Bucket, contents: BucketContents) -> None:
    """What a topic needs is unknown until the saved metadata has it. Raises BackupError and StoreError."""
    directory = f"{contents.manifest.fingerprint}/{names.TOPICS}"
    known = set(map(names.topic_directory, contents.manifest.metadata.topics))
    if unknown := [name for name in await bucket.children(directory) if name.endswith("/") and name not in known]:
        raise BackupError(
            f"the saved metadata has no tiered topic for {directory}{unknown[0]}, which is new or is being deleted -> "
            "try again in a minute, while the cluster runs"
        )


@dataclass
class Needed:
    segments: int = 0
    size_bytes: int = 0
    #: An ordered set of the directories of segments and pages. It is filled only for other clusters.
    directories: dict[str, None] = field(default_factory=dict)


async def needed_by_owner(bucket: Bucket, contents: BucketContents) -> dict[str, Needed]:
    """Return what the tiered partitions need, by the cluster that has uploaded it. Raises StoreError."""
    owners: dict[str, Needed] = {}

    async def add(log: StoredLog) -> None:
        async for each in walk(bucket, log.manifest.entries, log.manifest.start_offset):
            needed = owners.setdefault(_owner_of(each), Needed())
            if isinstance(each, RemoteSegment):
                needed.segments += 1
                needed.size_bytes += each.size
            if _owner_of(each) != contents.manifest.fingerprint:
                needed.directories[_directory_of(each)] = None

    await work_through(contents.logs.values(), add)
    return owners


def _directory_of(entry: Entry) -> str:
    return entry.place.name.rpartition("/")[0] + "/" if isinstance(entry, Page) else entry.directory


def _owner_of(entry: Entry) -> str:
    return _directory_of(entry).partition("/")[0]
