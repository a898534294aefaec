"""Checks that the store has the objects which a cluster's manifests list, and says whose they are."""

from collections.abc import Iterator

from client.backup.bucket_contents import BucketContents
from client.backup.manifest import BackupError, user_partitions
from client.backup.progress import Progress, work_through
from client.wording import count
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.inventory import incomplete_segments
from cluster.bucket.manifest import RemoteManifest, RemoteSegment
from cluster.ids import TopicIdPartition, TopicPartition


async def find_losses(bucket: Bucket, contents: BucketContents, progress: Progress) -> dict[TopicPartition, str]:
    """Return a sentence for each partition of which uploaded records are missing. Raises StoreError."""
    losses: dict[TopicPartition, str] = {}
    progress.begin("listing the objects", len(contents.manifest.partitions))

    async def check(partition: tuple[TopicIdPartition, TopicPartition]) -> None:
        key, name = partition
        directory = names.partition_directory(f"{contents.manifest.fingerprint}/", key)
        if key in contents.logs:
            loss = await _describe_loss(bucket, contents.logs[key].manifest)
        else:
            has_records = {names.SEGMENTS, names.RESTORED}.intersection(await bucket.children(directory))
            loss = f"has objects in {directory}, but its manifest is lost or was never written" if has_records else ""
        if loss:
            losses[name] = f"{name.topic}/{name.partition} {loss}"
        progress.advance(1, 0)

    await work_through(user_partitions(contents.manifest.metadata), check)
    return dict(sorted(losses.items()))


async def _describe_loss(bucket: Bucket, manifest: RemoteManifest) -> str:
    incomplete = await incomplete_segments(bucket, manifest.segments)
    if not (gaps := list(_gaps(manifest, set(incomplete)))):
        return ""
    text = f"lacks {count(sum(map(len, gaps)), 'offset')} from {gaps[0][0]} to {gaps[-1][-1]}"
    return f"{text}: objects are missing or truncated, first in {incomplete[0].directory}" if incomplete else text


def _gaps(manifest: RemoteManifest, incomplete: set[RemoteSegment]) -> Iterator[range]:
    offset = manifest.start_offset
    for each in manifest.segments:
        if gap := range(offset, each.next_offset if each in incomplete else each.base_offset):
            yield gap
        offset = each.next_offset


async def check_topics_are_known(bucket: Bucket, contents: BucketContents) -> None:
    """What a topic needs is unknown until the saved metadata has it. Raises BackupError and StoreError."""
    directory = f"{contents.manifest.fingerprint}/{names.TOPICS}"
    known = set(map(names.topic_directory, contents.manifest.metadata.topics))
    if unknown := [name for name in await bucket.children(directory) if name.endswith("/") and name not in known]:
        raise BackupError(
            f"the saved metadata has no tiered topic for {directory}{unknown[0]}, which is new or is being deleted -> "
            "try again in a minute, while the cluster runs"
        )


def segments_by_owner(contents: BucketContents) -> dict[str, list[RemoteSegment]]:
    """Return the needed segments by the cluster that has uploaded them."""
    owners: dict[str, list[RemoteSegment]] = {}
    for _, (_, manifest) in sorted(contents.logs.items()):
        for segment in manifest.segments:
            owners.setdefault(segment.directory.partition("/")[0], []).append(segment)
    return owners
