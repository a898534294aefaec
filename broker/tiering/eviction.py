"""Removes uploaded records from the local disk, after reading their objects and comparing them with their checksums."""

from itertools import islice
from typing import Final, NamedTuple

from broker.log.deletion.reasons import Evicted
from broker.replication.partition import Partition
from broker.tiering.marks import StoreMarks
from broker.tiering.upload import Uploader
from cluster.bucket import tree
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteManifest, RemoteSegment
from cluster.bucket.pages import Pages

#: One call ends once it has verified this much, so that other partitions get their turn.
BYTES_MAX: Final = 256 * 2**20
SEGMENTS_MAX: Final = 32


class Eviction(NamedTuple):
    #: The segment at which the eviction has stopped, because one of its objects is missing or corrupt.
    corrupt: RemoteSegment | None
    has_more: bool


async def committed_manifest(partition: Partition, bucket: Bucket) -> RemoteManifest | None:
    """Read the manifest from the store. Return None if there is none, or if it was replaced during the read."""
    remote = partition.tiers.remote
    if remote is None or remote.is_empty:
        return None
    manifest = await bucket.read_manifest(remote.uploaded.manifest)
    return manifest if partition.tiers.remote == remote else None


async def evict(
    partition: Partition, manifest: RemoteManifest, end_offset: int, uploader: Uploader, marks: StoreMarks
) -> Eviction:
    """Evict offsets below `end_offset`. `manifest` is the committed one. Raises StoreError and OSError."""
    log = partition.log
    generation, end_offset = log.generation, min(end_offset, manifest.end_offset, log.high_watermark)
    leaving = await _first_segments(uploader.bucket, manifest, range(log.log_start_offset, end_offset))
    verified: list[RemoteSegment] = []
    corrupt = None
    for segment in leaving[:SEGMENTS_MAX]:
        if not await uploader.is_intact(segment):
            corrupt = segment
            break
        verified.append(segment)
        if sum(each.size for each in verified) >= BYTES_MAX:
            break
    has_more = corrupt is None and len(verified) < len(leaving)
    if leaving:
        await marks.check()
    # Readers need the manifest too, and tiering may have ended meanwhile.
    remote = partition.tiers.remote
    latest = await committed_manifest(partition, uploader.bucket) if verified else None
    leaving = await _first_segments(uploader.bucket, latest, range(log.log_start_offset, end_offset)) if latest else []
    is_unchanged = partition.tiers.remote == remote and log.generation == generation
    if leaving and is_unchanged and leaving[0] in verified:
        end_offset = min(end_offset, leaving[-1].next_offset)
        end_offset = next((each.base_offset for each in leaving if each not in verified), end_offset)
        partition.raise_log_start(end_offset, Evicted(leaving, verified))
        log.delete_all_below_start()
    return Eviction(corrupt, has_more)


async def _first_segments(bucket: Bucket, manifest: RemoteManifest, offsets: range) -> list[RemoteSegment]:
    """Return one more segment than a call evicts. Their pages are read anew, because readers will need those too."""

    def search(load: tree.Load) -> list[RemoteSegment]:
        found = tree.expand(manifest.entries, offsets.start, load, lambda page: page.base_offset < offsets.stop)
        first = islice(found, SEGMENTS_MAX + 1)
        return [each for each in first if isinstance(each, RemoteSegment) and each.base_offset < offsets.stop]

    return await Pages(bucket).resolve(search) if offsets else []
