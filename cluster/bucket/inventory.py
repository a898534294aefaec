"""Compares the segments of a manifest with a listing of the store. It finds objects that are missing or cut short."""

from collections.abc import Sequence

from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteSegment


async def incomplete_segments(bucket: Bucket, segments: Sequence[RemoteSegment]) -> list[RemoteSegment]:
    """Make one request for each 1,000 objects of the partition, and read none. Raises StoreError."""
    unseen_bytes = {each.directory: each.size for each in segments}
    indexed: set[str] = set()
    parents = {each.rpartition(names.SEGMENTS)[0] + names.SEGMENTS for each in unseen_bytes}
    for parent in sorted(unseen_bytes if len(segments) == 1 else parents):
        async for page in bucket.walk(parent):
            for name, size in page.items():
                directory = name.rpartition("/")[0] + "/"
                if name == directory + names.INDEX and size:
                    indexed.add(directory)
                elif name.endswith(names.PART_SUFFIX) and directory in unseen_bytes:
                    unseen_bytes[directory] -= size
    return [each for each in segments if unseen_bytes[each.directory] or each.directory not in indexed]
