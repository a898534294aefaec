"""Tests that the fast scan of produced batches, in both C and Python, agrees with fully decoding the records."""

from collections.abc import Callable

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.record import NewRecord, build_batch, iterate_shapes
from cluster.records.survey import HAS_C_WALK, RecordsSummary, survey_records, walk_in_python
from cluster.records.varint import decode_varint, encode_varint
from cluster.seams import Buffer

if HAS_C_WALK:
    from cluster.records._survey import walk as walk_in_c

optional_bytes = st.none() | st.binary(max_size=3) | st.sampled_from([b"x" * 63, b"x" * 64, b"x" * 9_000])
shapes = st.builds(
    NewRecord,
    key=optional_bytes,
    value=optional_bytes,
    timestamp=st.sampled_from([0, 1, 40, 63, 64, 100, 8_191, 8_192, 1 << 40]),
    headers=st.sampled_from([(), (), (("k", None),), (("k", b"v"), ("", b""))]),
)
#: Runs of records with the same shape, long enough to cross the offsets at which a varint delta grows by a byte.
runs = st.lists(st.tuples(shapes, st.integers(1, 150), st.integers(-2, 3)), min_size=1, max_size=4)


def payload_of(runs: list[tuple[NewRecord, int, int]]) -> tuple[bytes, int]:
    records = [
        record._replace(timestamp=record.timestamp + number * step)
        for record, count, step in runs
        for number in range(count)
    ]
    return bytes(build_batch(records)[batch.HEADER_SIZE :]), len(records)


def look_at_each(payload: bytes, record_count: int) -> RecordsSummary:
    """Compute the expected summary by decoding every record."""
    found = list(iterate_shapes(payload, record_count))
    if [shape.offset_delta for shape in found] != list(range(record_count)) or not found or has_long_number(payload):
        raise KafkaError(ErrorCode.INVALID_RECORD)
    deltas = [shape.timestamp_delta for shape in found]
    return RecordsSummary(min(deltas), max(deltas), all(shape.has_key for shape in found))


def has_long_number(payload: bytes) -> bool:
    """Return whether well-formed records have more than 32 bits in a field that Kafka reads as an int."""
    position, is_long = 0, False

    def number(*, skips=False):
        nonlocal position, is_long
        value, end = decode_varint(payload, position)
        is_long |= end - position > 5 or not -(2**31) <= value < 2**31
        position = end + max(value, 0) * skips
        return value

    while position < len(payload):
        number()
        _, position = decode_varint(payload, position + 1)
        number(), number(skips=True), number(skips=True)
        for _ in range(2 * number()):
            number(skips=True)
    return is_long


def outcome_of(
    look: Callable[[Buffer, int], RecordsSummary], payload: Buffer, record_count: int
) -> RecordsSummary | ErrorCode:
    try:
        return look(payload, record_count)
    except KafkaError as error:
        return error.code


def check(payload: bytes, record_count: int) -> RecordsSummary | ErrorCode:
    expected = outcome_of(look_at_each, payload, record_count)
    for buffer in (payload, memoryview(bytearray(payload))):
        assert outcome_of(walk_in_python, buffer, record_count) == expected
        assert outcome_of(survey_records, buffer, record_count) == expected
        if HAS_C_WALK:
            assert walk_in_c(buffer, record_count) == (None if expected is ErrorCode.INVALID_RECORD else expected)
    return expected


@given(runs=runs)
@example(runs=[(NewRecord(None, b"x" * 100, 5), 150, 1)] * 3)
@example(runs=[(NewRecord(None, b"x", 0), 16_500, 0), (NewRecord(None, b"x", 0), 2, 1)])
@example(runs=[(NewRecord(b"k", b"x", 0), 9_000, 1)])
def test_the_scan_matches_decoding_for_valid_records(runs: list[tuple[NewRecord, int, int]]) -> None:
    payload, record_count = payload_of(runs)
    assert isinstance(check(payload, record_count), RecordsSummary)


@given(runs=runs, at=st.integers(0), byte=st.integers(0, 255), more=st.sampled_from([-1, 0, 0, 0, 1]))
def test_the_scan_matches_decoding_after_a_changed_byte_or_count(
    runs: list[tuple[NewRecord, int, int]], at: int, byte: int, more: int
) -> None:
    payload, record_count = payload_of(runs)
    changed = bytearray(payload)
    changed[at % len(changed)] = byte
    check(bytes(changed), record_count + more)


@given(payload=st.binary(max_size=60), record_count=st.integers(-1, 9))
def test_the_scan_matches_decoding_for_random_bytes(payload: bytes, record_count: int) -> None:
    check(payload, record_count)


@pytest.mark.long
def test_the_scan_matches_decoding_for_every_byte_value_and_truncation() -> None:
    payload, record_count = payload_of([(NewRecord(b"k", b"vv", 7, (("h", b"1"), ("", None))), 3, 70)])
    for at in range(len(payload)):
        assert check(payload[:at], record_count) is ErrorCode.INVALID_RECORD
        for byte in range(256):
            check(payload[:at] + bytes((byte,)) + payload[at + 1 :], record_count)


#: Edge-case varints: at the 32-bit and 64-bit limits, with redundant bytes, over 64 bits, and unterminated.
ODD_NUMBERS = [
    *(encode_varint(sign * (1 << bits) + step) for bits in (31, 32, 62) for sign in (1, -1) for step in (-1, 0)),
    *map(encode_varint, (-2, -1, 0, 1, 2, (1 << 63) - 1, -1 << 63)),
    *(first + b"\x80" * more + b"\0" for first in (b"\x80", b"\x81", b"\x82") for more in (0, 1, 8, 9)),
    b"\x80" * 9 + b"\x02",
    b"\xff" * 11,
]


@pytest.mark.parametrize("number", ODD_NUMBERS, ids=bytes.hex)
def test_the_scan_matches_decoding_for_edge_case_varints_in_each_field(number: bytes) -> None:
    # Attributes, timestamp delta, offset delta, key, value and one header.
    fields = [b"\0", b"\0", b"\0", b"\2", b"k", b"\2", b"v", b"\2", b"\2", b"h", b"\1"]
    assert check(encode_varint(len(fields)) + b"".join(fields), 1) == (0, 0, True)
    check(number + b"".join(fields), 1)
    for at in range(len(fields)):
        for replaced in (1, 2):
            record = b"".join((*fields[:at], number, *fields[at + replaced :]))
            check(encode_varint(len(record)) + record, 1)


@pytest.mark.parametrize("size", [5, 6])
@pytest.mark.parametrize("field", range(8))
def test_only_the_timestamp_delta_may_have_more_than_five_bytes(field: int, size: int) -> None:
    def number(place, value):
        short = encode_varint(value)
        return bytes([short[0] | 0x80]) + b"\x80" * (size - 2) + b"\0" if place == field else short

    # Timestamp delta, offset delta, key length, value length, header count, header key length, header value length.
    record = b"\0" + b"".join(number(*each) for each in enumerate((0, 0, -1, 0, 1, 0, -1)))
    is_valid = size == 5 or field == 0
    assert check(number(7, len(record)) + record, 1) == ((0, 0, False) if is_valid else ErrorCode.INVALID_RECORD)
