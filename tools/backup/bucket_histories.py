"""Notices that two histories have used a cluster's directory, as after a return to snapshots of the disks."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Final

from cluster.bucket import names, tree
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import RemoteManifest, RemoteSegment
from cluster.bucket.pages import Pages
from cluster.seams import ObjectMissing

#: The most earlier manifests of a partition that are read.
_COMPARED_MAX: Final = 8


async def describe_conflict(bucket: Bucket, cluster: str) -> list[str]:
    """Return a sentence if a broker has found another history, which nobody has given up. Raises StoreError."""
    listed = names.steps_among(await bucket.children(cluster + names.HISTORY))
    if names.conflict_name(names.highest_number(listed)) not in listed:
        return []
    text = (
        f"{cluster[:-1]} has two histories, because it went back to disk snapshots or a copy of its disks used the "
        "store. If the cluster to keep still runs, use `blumfeld cluster give-up-history` there. --allow-missing takes "
        "each part from the history that is ahead: then check the topics, configs, ACLs and schemas"
    )
    return [text]


async def other_history(bucket: Bucket, directory: str, committed: Sequence[str], newest: RemoteManifest) -> str:
    """Return one of the sorted names that shows a second history, or "". The last is `newest`. Raises StoreError.

    Both histories count their commits from the same number. So a number is used twice, unless the history that is
    ahead has deleted its earlier manifests: then the other history has the first names.
    """
    steps = [(name, _sequence(later) - _sequence(name)) for name, later in pairwise(committed)]
    if twice := [name for name, step in steps if not step]:
        return twice[-1]
    before_gaps = [name for name, step in steps if step > 1]
    for name in list(dict.fromkeys([*before_gaps, *committed[:-1]]))[:_COMPARED_MAX]:
        # A living cluster deletes its earlier manifests.
        with suppress(ObjectMissing, ObjectCorrupt):
            earlier = await bucket.read_manifest(directory + name.removesuffix(names.COMMITTED_SUFFIX))
            if not await _continues(bucket, newest, earlier, _sequence(name)):
                return name
    return ""


async def _continues(bucket: Bucket, newest: RemoteManifest, earlier: RemoteManifest, sequence: int) -> bool:
    """Return whether `newest` has the last segment of the commit `sequence`, or a later upload of the same batches."""
    if earlier.start_offset > newest.start_offset:
        return False
    if not earlier.entries or earlier.end_offset <= newest.start_offset:
        return True

    def last_common(load: tree.Load) -> list[RemoteSegment | None]:
        return [next(tree.segments_from(it.entries, earlier.end_offset - 1, load), None) for it in (earlier, newest)]

    old, new = await Pages(bucket).resolve(last_common)
    if old is None or new is None:
        return False
    is_later = _sequence(new.directory.rpartition(names.SEGMENTS)[2]) > sequence
    is_alike = old.base_offset != new.base_offset or (old.size, old.max_timestamp) == (new.size, new.max_timestamp)
    if old.directory == new.directory or (is_later and old.next_offset == new.next_offset and is_alike):
        return True
    # A rebuilt manifest lists segments that are yet to be uploaded, and may divide the offsets differently.
    return not (await bucket.children(old.directory) and await bucket.children(new.directory))


def _sequence(name: str) -> int:
    return names.number_of(name) or 0
