"""Properties of the decisions to evict and to delete."""

from itertools import accumulate, pairwise

from hypothesis import given
from hypothesis import strategies as st

from broker.log.config import LogConfig
from broker.log.deletion.objects import Unlisted
from broker.log.retention import SegmentInfo
from broker.tiering import policy
from cluster.bucket import names
from cluster.bucket.manifest import RemoteManifest, RemoteSegment

#: The bounds of consecutive segments.
bounds = st.lists(st.integers(1, 9), min_size=1, max_size=8).map(lambda sizes: list(pairwise([0, *accumulate(sizes)])))
limits = st.integers(-1, 100)


def uploaded(first, end, uploaded_ms=0):
    return RemoteSegment(first, end, end - first, 1, 0, uploaded_ms, f"{first}/")


@given(bounds, bounds, st.integers(-1, 10**6), limits, limits)
def test_only_uploaded_segments_are_evicted_and_no_timestamp_keeps_one(local, remote, timestamp, limit_ms, limit_bytes):
    infos = [SegmentInfo(first, end, end - first, timestamp) for first, end in local]
    config = LogConfig(local_retention_ms=limit_ms, local_retention_bytes=limit_bytes)
    segments = [uploaded(*each) for each in remote]
    last_uploaded = max((end for _, end in local if end <= remote[-1][1]), default=0)
    assert policy.eviction_end(infos, segments, config, 50) <= last_uploaded
    assert limit_ms < 0 or policy.eviction_end(infos, segments, config, 1000) == last_uploaded


@given(bounds, st.data())
def test_the_holes_are_the_offsets_in_neither_tier(remote, data):
    kept = [each for each in remote if each == remote[-1] or data.draw(st.booleans())]
    start_offset = data.draw(st.integers(0, remote[-1][1] - 1))
    local_start_offset = data.draw(st.integers(remote[-1][1], 80))
    manifest = RemoteManifest(entries=tuple(uploaded(*each) for each in kept))
    found = [offset for hole in policy.holes(manifest, start_offset, local_start_offset) for offset in hole]
    present = {offset for each in kept for offset in range(*each)}
    assert found == [offset for offset in range(start_offset, local_start_offset) if offset not in present]


def test_garbage_is_neither_referenced_nor_of_a_later_commit_nor_foreign():
    old, kept, lost_race, later = (
        names.new_stem(sequence, bytes([number]) * 16) for number, sequence in enumerate((3, 4, 4, 5))
    )
    listed = [old, kept, lost_race, later, "notes.txt"]
    assert list(filter(Unlisted("d/", 4, {f"d/{kept}"}).allows, listed)) == [old, lost_race]
