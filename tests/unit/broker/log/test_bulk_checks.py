"""Verifying batches in bulk finds what checking them one by one finds, whatever is damaged."""

from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log.config import LogConfig
from broker.log.storage import scan, steps
from broker.log.storage.damage import check_batches, check_bytes
from broker.log.storage.scan import LogCorrupt, scan_batches
from broker.log.storage.steps import Batch, read_batches
from cluster.records import batch
from tests.unit.broker.log.logs import Broker, plain

#: The number of records, and the offsets and epochs that are skipped before them.
BATCHES = st.lists(
    st.tuples(st.integers(1, 3), st.sampled_from([0] * 15 + [2]), st.sampled_from([0] * 5 + [1])),
    min_size=1,
    max_size=12,
)
#: A batch, a byte of its header or its first record, and a bit.
FLIPS = st.lists(st.tuples(st.integers(0, 11), st.integers(0, batch.HEADER_SIZE + 4), st.integers(0, 7)), max_size=2)


def write(log, batches):
    """Return the positions of the batches."""
    positions, epoch = [], 0
    for count, gap, elections in batches:
        data, epoch = plain(*[b"v"] * count), epoch + elections
        batch.stamp(data, log.log_end_offset + gap, epoch)
        positions.append(log.segments.active.size)
        log.append_as_follower(data)
    return positions


def until_damage(items):
    found = []
    try:
        for item in items:
            found.append((item.header, bytes(item.data), item.position) if isinstance(item, Batch) else item)  # noqa: PERF401
    except LogCorrupt as error:
        found.append(str(error))
    return found


def findings(log, chunk_size):
    segment = log.segments.active
    file, size = segment.file, segment.size
    scans = [
        scan_batches(
            file, 0, size, expected_offset=0, gap_index=gaps, verify=True, leader_epoch_min=epoch, chunk_size=chunk_size
        )
        for gaps in (segment.gap_index, None)
        for epoch in (0, None)
    ]
    with patch.object(steps, "CHUNK_BYTES", chunk_size):
        walks = [until_damage(each) for each in (*scans, read_batches(segment, log.epochs))]
    return walks, check_batches(segment, log.epochs, 0, 0), check_bytes(segment, log.epochs, file.pread(size, 0), 0, 0)


@given(BATCHES, FLIPS, st.sampled_from([70, 200, 333, 4096]))
def test_checks_in_bulk_agree_with_checks_of_single_batches(batches, flips, chunk_size):
    with TemporaryDirectory() as root:
        broker = Broker(Path(root), LogConfig())
        positions, file = write(broker.log, batches), broker.log.segments.active.file
        for number, at, bit in flips:
            position = positions[number % len(positions)] + at
            file.pwrite((bytes([file.pread(1, position)[0] ^ 1 << bit]),), position)
        in_bulk = findings(broker.log, chunk_size)
        with patch.object(scan, "skip_adjacent", lambda _, position, offset, *limits: (position, offset)):
            assert in_bulk == findings(broker.log, chunk_size)
        broker.kill()


def test_a_batch_that_keeps_the_epoch_of_its_predecessor_after_an_election_is_corrupt(tmp_path):
    log = Broker(tmp_path, LogConfig()).log
    positions, segment = write(log, [(1, 0, 0)] * 3 + [(1, 0, 1)]), log.segments.active
    segment.file.pwrite((bytes(4),), positions[3] + 12)
    assert check_bytes(segment, log.epochs, segment.file.pread(segment.size, 0), 0, 0).offset == 3
    with pytest.raises(LogCorrupt, match="expected offset 3"):
        list(read_batches(segment, log.epochs))


@pytest.mark.parametrize("offset", [-5, 2**63 - 1])
def test_a_scan_may_begin_at_a_batch_with_any_base_offset(tmp_path, offset):
    """The search for intact batches among the remains of a log expects whatever offset it finds."""
    file, data = Broker(tmp_path).log.segments.active.keep_open(), plain(b"v")
    batch.stamp(data, offset, 0)
    file.pwrite((data,), 0)
    assert len(list(scan_batches(file, 0, len(data), expected_offset=offset, gap_index=None, verify=True))) == 1
