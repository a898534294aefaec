"""Tests for parsing, validating and stamping a batch header without decoding the records."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import TimestampType
from cluster.records.record import NewRecord, build_batch


def two_records() -> bytearray:
    return build_batch(
        [NewRecord(b"a", b"1", 1_000), NewRecord(b"b", b"2", 3_000)], producer_id=7, producer_epoch=1, base_sequence=5
    )


def test_the_header_describes_the_batch() -> None:
    header = batch.parse_header(two_records())
    assert (header.base_offset, header.last_offset, header.next_offset) == (0, 1, 2)
    assert (header.base_timestamp, header.max_timestamp, header.record_count) == (1_000, 3_000, 2)
    assert (header.producer_id, header.producer_epoch, header.base_sequence, header.last_sequence) == (7, 1, 5, 6)
    assert header.size == len(two_records())
    assert header.timestamp_type is TimestampType.CREATE_TIME
    assert not header.is_control
    assert not header.is_transactional


def test_a_stamp_changes_offset_and_epoch_and_keeps_the_checksum_valid() -> None:
    data = two_records()
    batch.stamp(data, 1 << 40, 9)
    header = batch.parse_header(data)
    assert (header.base_offset, header.last_offset, header.leader_epoch) == (1 << 40, (1 << 40) + 1, 9)
    assert batch.checksum_matches(data, header)


def test_a_stamp_works_in_the_middle_of_a_larger_buffer() -> None:
    data = bytearray(b"frame") + two_records() + two_records()
    position = 5 + len(two_records())
    batch.stamp(memoryview(data), 42, 3, position)
    header = batch.parse_header(data, position)
    assert (header.base_offset, header.leader_epoch) == (42, 3)
    assert batch.parse_header(data, 5).base_offset == 0


def test_any_flipped_byte_from_the_checksum_onward_is_detected() -> None:
    good = two_records()
    for position in range(batch.CRC_START - 4, len(good)):
        data = bytearray(good)
        data[position] ^= 0x40
        assert not batch.checksum_matches(data, batch.parse_header(data)), position


def test_setting_log_append_time_updates_the_checksum_and_keeps_the_deltas() -> None:
    data = two_records()
    batch.set_timestamp(data, batch.parse_header(data), TimestampType.LOG_APPEND_TIME, 9_999)
    header = batch.parse_header(data)
    assert header.timestamp_type is TimestampType.LOG_APPEND_TIME
    assert (header.base_timestamp, header.max_timestamp) == (1_000, 9_999)
    assert batch.checksum_matches(data, header)


def test_iteration_finds_every_batch_and_copies_nothing() -> None:
    data = two_records() + two_records()
    found = list(batch.iterate_batches(memoryview(data)))
    assert [position for position, _ in found] == [0, len(two_records())]


@pytest.mark.parametrize("cut", [1, 16, 60, 61, 70])
def test_a_truncated_batch_is_corrupt(cut: int) -> None:
    with pytest.raises(KafkaError) as caught:
        batch.parse_header(two_records()[:cut])
    assert caught.value.code is ErrorCode.CORRUPT_MESSAGE


@pytest.mark.parametrize("length", [-1, 0, 48, 1 << 30])
def test_an_impossible_length_is_corrupt(length: int) -> None:
    data = two_records()
    data[8:12] = length.to_bytes(4, "big", signed=True)
    with pytest.raises(KafkaError) as caught:
        batch.parse_header(data)
    assert caught.value.code is ErrorCode.CORRUPT_MESSAGE


@pytest.mark.parametrize("size", [30, 100])
def test_an_older_format_is_an_invalid_record_even_if_short(size: int) -> None:
    data = bytearray(size)
    data[16] = 1
    with pytest.raises(KafkaError) as caught:
        batch.parse_header(data)
    assert caught.value.code is ErrorCode.INVALID_RECORD


def test_sequences_wrap_to_zero() -> None:
    data = build_batch([NewRecord(None, b"x", 1)] * 3, producer_id=1, producer_epoch=0, base_sequence=(1 << 31) - 2)
    assert batch.parse_header(data).last_sequence == 0


@given(st.lists(st.sampled_from([0, 0x40, 0x7F, 0x80, *[0xFF] * 30]), min_size=64, max_size=64), st.integers(0, 3))
def test_c_and_python_unpack_the_same_header(data, position):
    assert batch.unpack_header(bytes(data), position) == batch.unpack_header_in_python(bytes(data), position)


def test_batches_are_intact_up_to_any_cut_or_changed_byte():
    data = bytes(two_records()) * 3
    size = len(data) // 3

    def count_in(buffer, count_max=3):
        batches, end = batch.intact_batches(buffer, count_max)
        assert (batches, end) == batch.intact_batches_in_python(buffer, count_max)
        assert end == len(batches) * size
        return len(batches)

    assert [count_in(data, count_max) for count_max in range(5)] == [0, 1, 2, 3, 3]
    for at in range(len(data)):
        assert count_in(data[:at]) == at // size
        is_offset_or_epoch = at % size in (*range(8), *range(12, 16))
        for bit in range(8):
            changed = data[:at] + bytes([data[at] ^ 1 << bit]) + data[at + 1 :]
            assert count_in(changed) == (3 if is_offset_or_epoch else at // size)


def adjacent(epochs):
    """Batches of two records from offset 10 on."""
    batches = [bytearray(two_records()) for _ in epochs]
    for number, (each, epoch) in enumerate(zip(batches, epochs, strict=True)):
        batch.stamp(each, 10 + 2 * number, epoch, 0)
    return b"".join(batches)


def test_adjacent_batches_are_skipped_up_to_any_cut_or_changed_bit():
    data = adjacent([7] * 3)
    size = len(data) // 3
    for skip in (batch.skip_adjacent, batch.skip_adjacent_in_python):
        assert skip(data, 0, 10, 16, 7) == (3 * size, 16)
        assert skip(data, size, 12, 15, 7) == (2 * size, 14)
        for at in range(len(data)):
            before = (at // size * size, 10 + at // size * 2)
            assert skip(data[:at], 0, 10, 16, 7) == before
            for bit in range(8):
                assert skip(data[:at] + bytes([data[at] ^ 1 << bit]) + data[at + 1 :], 0, 10, 16, 7) == before


def test_c_computes_the_checksum_of_a_batch_of_any_length():
    """Short batches have a routine of their own."""
    for length in range(1100):
        data = build_batch([NewRecord(None, random.Random(length).randbytes(length), 1_000)])
        batch.stamp(data, 0, 7)
        assert batch.skip_adjacent(bytes(data), 0, 0, 1, 7) == (len(data), 1)
        data[-1] ^= 1
        assert batch.skip_adjacent(bytes(data), 0, 0, 1, 7) == (0, 0)


@given(
    st.lists(st.integers(6, 7), max_size=4),
    st.binary(max_size=70),
    st.sampled_from([0, 1, len(two_records()), 2**62]),
    st.sampled_from([0, 10, 12, 2**63 - 1]),
    st.sampled_from([-(2**63), 0, 11, 12, 15, 100, 2**63 - 1]),
)
def test_c_and_python_skip_the_same_batches(epochs, rest, position, offset, end_offset):
    arguments = (adjacent(epochs) + rest, position, offset, end_offset, 7)
    assert batch.skip_adjacent(*arguments) == batch.skip_adjacent_in_python(*arguments)
