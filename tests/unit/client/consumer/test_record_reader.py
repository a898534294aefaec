"""Tests that the fast record reader agrees with the reference decoder."""

from collections.abc import Callable

from hypothesis import example, given
from hypothesis import strategies as st

from client.consumer.record_reader import ConsumerRecord, read_records
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import BatchHeader, parse_header
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch, decode_records

PARTITION = TopicPartition("orders", 3)

data = st.none() | st.binary(max_size=20) | st.binary(min_size=60, max_size=70) | st.just(bytes(9000))
new_records = st.builds(
    NewRecord,
    key=data,
    value=data,
    timestamp=st.integers(0, 100) | st.integers(0, 2**41),
    headers=st.lists(st.tuples(st.text(max_size=5), data), max_size=3).map(tuple),
)


def slowly(batch: bytes | bytearray, header: BatchHeader) -> list[tuple[object, ...]]:
    return [
        (record.offset, record.timestamp, record.key, record.value, record.headers)
        for record in decode_records(batch, header)
    ]


def quickly(batch: bytes | bytearray, header: BatchHeader) -> list[tuple[object, ...]]:
    found = read_records(PARTITION, batch, header, 0)
    return [(each.offset, each.timestamp, each.key, each.value, each.headers) for each in found]


def outcome(read: Callable[[], object]) -> object:
    """Return the result of `read`, or the error code that it raises."""
    try:
        return read()
    except KafkaError as error:
        return error.code


@given(records=st.lists(new_records, min_size=1, max_size=80), offset=st.integers(0, 2**40))
def test_records_round_trip(records: list[NewRecord], offset: int) -> None:
    batch = build_batch(records, base_offset=offset, leader_epoch=5, compression=CompressionType.LZ4)
    header = parse_header(batch)
    found = read_records(PARTITION, batch, header, 0)
    assert quickly(batch, header) == slowly(batch, header)
    assert all(isinstance(each, ConsumerRecord) for each in found)
    assert {each[:2] for each in found} == {PARTITION}
    assert {each.leader_epoch for each in found} == {5}


@given(
    records=st.lists(new_records, min_size=1, max_size=5),
    at=st.floats(0, 1, exclude_max=True),
    byte=st.integers(0, 255),
    missing=st.integers(0, 3),
)
# Negative lengths with the correct magnitude, encoded in one byte and in two.
@example(records=[NewRecord(None, bytes(20), 0, (("", None),))], at=0.0, byte=57, missing=0)
@example(records=[NewRecord(None, bytes(100), 0)], at=0.0, byte=0xD7, missing=0)
def test_corrupt_records_give_the_same_outcome_as_the_reference_decoder(
    records: list[NewRecord], at: float, byte: int, missing: int
) -> None:
    batch = build_batch(records)
    place = 61 + int(at * (len(batch) - 61))
    batch[place] = byte
    header = parse_header(batch)._replace(record_count=len(records) + missing)
    assert outcome(lambda: slowly(batch, header)) == outcome(lambda: quickly(batch, header))
