"""Where a group lives, and what is left of a log."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.coordinator.loader import LogFold
from broker.coordinator.open_transactions import Producer
from broker.coordinator.routing import partition_for
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import parse_header
from cluster.records.compression import CompressionType
from cluster.records.record import (
    ControlType,
    EndTxnMarker,
    NewRecord,
    assemble,
    build_batch,
    build_end_txn_marker,
    decode_records,
)


@pytest.mark.parametrize(
    ("group", "partition"),
    [
        ("", 0),
        ("a", 47),
        ("console-consumer-1", 24),
        ("grüße", 23),
        # Its hash is the lowest int, which has no absolute value.
        ("polygenelubricants", 0),
        # A pair of surrogates counts as two characters.
        ("\N{GRINNING FACE}", 49),
    ],
)
def test_a_group_lives_where_kafka_puts_it(group: str, partition: int) -> None:
    """The numbers are those of `Utils.abs(group.hashCode()) % 50`."""
    assert partition_for(group, 50) == partition


def batch(*records: tuple[bytes | None, bytes | None], base_offset: int = 0) -> bytes:
    return bytes(
        build_batch(
            [NewRecord(key, value, 0) for key, value in records],
            base_offset=base_offset,
            compression=CompressionType.ZSTD,
        )
    )


def left(fold: LogFold, size: int = 100) -> list[tuple[bytes, bytes]]:
    return [record for records in fold.slices(size) for record in records]


def test_the_latest_value_of_each_key_is_left_where_it_was_written() -> None:
    fold = LogFold()
    fold.add(batch((b"a", b"1"), (b"b", b"2")) + batch((b"c", b"3"), (b"a", b"4"), base_offset=2))
    fold.add(batch((b"b", None), (b"d", None), base_offset=4))
    assert left(fold) == [(b"c", b"3"), (b"a", b"4")]
    assert fold.record_count == 6


def test_slices_hold_everything_once() -> None:
    fold = LogFold()
    fold.add(batch(*((b"%d" % number, b"") for number in range(10))))
    assert [len(list(records)) for records in fold.slices(4)] == [4, 4, 2]
    assert left(fold, 3) == left(fold, 10)


READERS = Producer(7, 0)


def transactional(*records: tuple[bytes, bytes | None], producer: Producer = READERS) -> bytes:
    written = [NewRecord(key, value, 0) for key, value in records]
    return bytes(build_batch(written, producer_id=producer.producer_id, producer_epoch=0, transactional=True))


def end(control_type: ControlType, producer: Producer = READERS) -> bytes:
    marker = EndTxnMarker(control_type, 1)
    return bytes(
        build_end_txn_marker(
            marker, producer_id=producer.producer_id, producer_epoch=producer.producer_epoch, timestamp=0
        )
    )


def test_what_an_aborted_transaction_wrote_never_counts():
    fold = LogFold()
    fold.add(batch((b"offset", b"5")))
    fold.add(transactional((b"offset", b"99")) + end(ControlType.ABORT))
    assert left(fold) == [(b"offset", b"5")]
    assert list(fold.open) == []


def test_what_a_transaction_wrote_counts_when_it_is_committed():
    fold = LogFold()
    fold.add(batch((b"offset", b"5"), (b"gone", b"1")))
    fold.add(transactional((b"offset", b"99"), (b"gone", None)))
    assert left(fold) == [(b"offset", b"5"), (b"gone", b"1")]
    fold.add(end(ControlType.COMMIT))
    assert left(fold) == [(b"offset", b"99")]


def test_what_an_open_transaction_wrote_waits():
    fold = LogFold()
    fold.add(batch((b"offset", b"5")) + transactional((b"offset", b"98"), (b"offset", b"99")))
    assert left(fold) == [(b"offset", b"5")]
    assert list(fold.open) == [(READERS, b"offset", b"99")]


def test_a_later_epoch_of_the_producer_may_end_its_transaction():
    """So a coordinator fences a producer whose time is up."""
    fold = LogFold()
    fold.add(transactional((b"offset", b"99")) + end(ControlType.ABORT, Producer(7, 1)))
    assert list(fold.open) == []


def test_a_value_counts_from_where_it_was_written():
    """Not from where its transaction ended: what came in between is newer."""
    others = Producer(8, 0)
    fold = LogFold()
    fold.add(transactional((b"a", b"1"), (b"b", b"1"), (b"c", b"1")) + batch((b"a", b"2"), (b"b", None)))
    fold.add(transactional((b"c", b"2"), producer=others) + end(ControlType.COMMIT, others) + end(ControlType.COMMIT))
    assert left(fold) == [(b"a", b"2"), (b"c", b"2")]
    assert list(fold.open) == []


def test_a_record_without_a_key_is_no_record_of_a_coordinator() -> None:
    with pytest.raises(KafkaError) as caught:
        LogFold().add(batch((None, b"")))
    assert caught.value.code is ErrorCode.CORRUPT_MESSAGE


RECORDS = st.lists(
    st.tuples(st.binary(max_size=200), st.one_of(st.none(), st.binary(max_size=200)), st.integers(0, 2**40)),
    min_size=1,
    max_size=20,
)


@settings(max_examples=50, deadline=None)
@given(RECORDS, st.sampled_from((CompressionType.NONE, CompressionType.LZ4)))
def test_records_are_read_as_everybody_reads_them(
    written: list[tuple[bytes, bytes | None, int]], compression: CompressionType
) -> None:
    records = [NewRecord(key, value, timestamp, (("name", b"text"),)) for key, value, timestamp in written]
    data = bytes(build_batch(records, compression=compression))
    expected: dict[bytes, bytes] = {}
    for record in decode_records(data, parse_header(data)):
        assert record.key is not None
        expected.pop(record.key, None)
        if record.value is not None:
            expected[record.key] = record.value
    fold = LogFold()
    fold.add(data)
    assert left(fold) == list(expected.items())


@settings(max_examples=200, deadline=None)
@given(st.binary(max_size=60), st.integers(0, 2**31 - 1))
def test_noise_behind_a_header_is_an_error_and_ends(noise: bytes, record_count: int) -> None:
    header = parse_header(build_batch([NewRecord(b"k", b"v", 0)]))
    data = bytes(assemble(header._replace(record_count=record_count), noise))
    fold = LogFold()
    try:
        fold.add(data)
    except KafkaError:
        return
    assert fold.record_count == record_count <= len(noise)
