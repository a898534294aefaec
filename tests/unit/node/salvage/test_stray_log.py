"""What `salvage records` reads from a log that was set aside, with its entry and without, as 0.5 left it."""

from pathlib import Path

import pytest

from broker.log import names
from cluster.records.batch import NO_PRODUCER_ID, iterate_batches, parse_header
from cluster.records.record import decode_records
from node.salvage.committed import CommittedBatches
from node.salvage.stray_log import open_stray
from tests.unit.node.salvage.strays import PARTITION, write_stray

with_and_without_entry = pytest.mark.parametrize("has_entry", [True, False])
dense_and_compacted = pytest.mark.parametrize("gap", [0, 2])


def stray(root, has_entry, **options):
    directory, expected = write_stray(root, **options)
    for file in () if has_entry else (directory / names.STRAY_ENTRY, *directory.glob("*.gapindex")):
        file.unlink()
    return directory, expected


def read(directory):
    """Return the values by offset and the survey, and check that no file has changed."""
    before, values = {file: file.read_bytes() for file in directory.iterdir()}, {}
    with open_stray(directory, PARTITION) as log:
        committed = CommittedBatches(log)
        list(committed.survey())
        for batch in committed.read():
            header = parse_header(batch)
            assert (header.producer_id, header.is_transactional) == (NO_PRODUCER_ID, False)
            values |= {record.offset: record.value for record in decode_records(batch, header)}
    assert {file: file.read_bytes() for file in directory.iterdir()} == before
    return values, committed


def flip(file, position):
    data = bytearray(file.read_bytes())
    if data:
        data[position] ^= 16
        file.write_bytes(data)


@with_and_without_entry
@dense_and_compacted
def test_aborted_deleted_and_undecided_records_stay_out(tmp_path, has_entry, gap):
    directory, expected = stray(tmp_path, has_entry, gap=gap, leaves_open=True)
    values, committed = read(directory)
    assert (values, committed.unavailable, committed.undecided) == (expected, [], 2)


def test_a_reset_leaves_nothing_that_describes_the_logs(tmp_path):
    directory, _ = write_stray(tmp_path)
    assert {file.name for file in tmp_path.iterdir()} == {directory.name, names.LOCK}


@pytest.mark.long
@with_and_without_entry
@dense_and_compacted
@pytest.mark.parametrize("byte", [11, 16, 65], ids=["length", "magic", "record"])
def test_a_wrong_bit_in_any_batch_is_named_and_costs_at_most_one_transaction(tmp_path, has_entry, gap, byte):
    directory, expected = stray(tmp_path, has_entry, gap=gap)
    for file in sorted(directory.glob("*.log")):
        for position, header in iterate_batches(file.read_bytes()):
            flip(file, position + byte)
            values, committed = read(directory)
            flip(file, position + byte)
            assert values.items() <= expected.items(), header
            assert committed.unavailable or values == expected, header
            assert len(values) >= len(expected) - (0 if has_entry and header.is_control else 2), header


@pytest.mark.long
@dense_and_compacted
@pytest.mark.parametrize(
    "damage",
    [
        Path.unlink,
        lambda file: file.write_bytes(b""),
        lambda file: file.write_bytes(file.read_bytes()[: file.stat().st_size // 2]),
        lambda file: flip(file, 7),
    ],
    ids=["deleted", "emptied", "cut", "bit"],
)
def test_no_damaged_file_adds_a_record_or_loses_one_silently(tmp_path, gap, damage):
    directory, expected = write_stray(tmp_path, gap=gap)
    for file in sorted(directory.iterdir()):
        content = file.read_bytes()
        damage(file)
        values, committed = read(directory)
        file.write_bytes(content)
        assert values.items() <= expected.items(), file.name
        assert values == expected or (file.suffix == names.LOG_SUFFIX and committed.unavailable), file.name
