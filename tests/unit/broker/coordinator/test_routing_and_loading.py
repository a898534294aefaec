"""Mapping groups to partitions, and folding a log into the latest value of each key."""

from unittest.mock import Mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.coordinator import loader
from broker.coordinator.loader import CompactedLog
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
        # This name hashes to the minimum int32, which has no absolute value.
        ("polygenelubricants", 0),
        # A surrogate pair counts as two characters.
        ("\N{GRINNING FACE}", 49),
    ],
)
def test_a_group_maps_to_the_same_partition_as_in_kafka(group: str, partition: int) -> None:
    """The expected values come from `Utils.abs(group.hashCode()) % 50`."""
    assert partition_for(group, 50) == partition


def batch(*records: tuple[bytes | None, bytes | None], base_offset: int = 0) -> bytes:
    return bytes(
        build_batch(
            [NewRecord(key, value, 0) for key, value in records],
            base_offset=base_offset,
            compression=CompressionType.ZSTD,
        )
    )


def left(fold: CompactedLog, size: int = 100) -> list[tuple[bytes, bytes]]:
    return [record for records in fold.slices(size) for record in records]


def test_the_latest_value_of_each_key_is_kept_in_log_order() -> None:
    fold = CompactedLog()
    fold.add(batch((b"a", b"1"), (b"b", b"2")) + batch((b"c", b"3"), (b"a", b"4"), base_offset=2))
    fold.add(batch((b"b", None), (b"d", None), base_offset=4))
    assert left(fold) == [(b"c", b"3"), (b"a", b"4")]
    assert fold.record_count == 6


def test_slices_contain_each_record_once() -> None:
    fold = CompactedLog()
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


def test_writes_of_an_aborted_transaction_are_dropped():
    fold = CompactedLog()
    fold.add(batch((b"offset", b"5")))
    fold.add(transactional((b"offset", b"99")) + end(ControlType.ABORT))
    assert left(fold) == [(b"offset", b"5")]
    assert list(fold.open) == []


def test_writes_of_a_transaction_apply_on_commit():
    fold = CompactedLog()
    fold.add(batch((b"offset", b"5"), (b"gone", b"1")))
    fold.add(transactional((b"offset", b"99"), (b"gone", None)))
    assert left(fold) == [(b"offset", b"5"), (b"gone", b"1")]
    fold.add(end(ControlType.COMMIT))
    assert left(fold) == [(b"offset", b"99")]


def test_a_marker_without_pending_writes_is_not_decoded(monkeypatch):
    """Compaction keeps such markers for a day, so most of an old log may consist of them."""
    read = Mock(wraps=loader.read_end_txn_marker)
    monkeypatch.setattr(loader, "read_end_txn_marker", read)
    fold, commit = CompactedLog(), end(ControlType.COMMIT)
    fold.add(commit + transactional((b"offset", b"99")) + end(ControlType.ABORT, Producer(8, 0)) + 2 * commit)
    assert (left(fold), read.call_count) == ([(b"offset", b"99")], 1)


def test_writes_of_an_open_transaction_stay_pending():
    fold = CompactedLog()
    fold.add(batch((b"offset", b"5")) + transactional((b"offset", b"98"), (b"offset", b"99")))
    assert left(fold) == [(b"offset", b"5")]
    assert list(fold.open) == [(READERS, b"offset", b"99")]


def test_a_later_epoch_of_the_producer_may_end_its_transaction():
    """This is how a coordinator fences a producer that timed out."""
    fold = CompactedLog()
    fold.add(transactional((b"offset", b"99")) + end(ControlType.ABORT, Producer(7, 1)))
    assert list(fold.open) == []


def test_a_transactional_write_is_ordered_by_its_own_offset():
    """The offset of the marker is irrelevant: a write between the value and its marker is newer."""
    others = Producer(8, 0)
    fold = CompactedLog()
    fold.add(transactional((b"a", b"1"), (b"b", b"1"), (b"c", b"1")) + batch((b"a", b"2"), (b"b", None)))
    fold.add(transactional((b"c", b"2"), producer=others) + end(ControlType.COMMIT, others) + end(ControlType.COMMIT))
    assert left(fold) == [(b"a", b"2"), (b"c", b"2")]
    assert list(fold.open) == []


def test_a_record_without_a_key_is_corrupt() -> None:
    with pytest.raises(KafkaError) as caught:
        CompactedLog().add(batch((None, b"")))
    assert caught.value.code is ErrorCode.CORRUPT_MESSAGE


RECORDS = st.lists(
    st.tuples(st.binary(max_size=200), st.one_of(st.none(), st.binary(max_size=200)), st.integers(0, 2**40)),
    min_size=1,
    max_size=20,
)


@settings(max_examples=50, deadline=None)
@given(RECORDS, st.sampled_from((CompressionType.NONE, CompressionType.LZ4)))
def test_the_fold_decodes_records_like_the_standard_decoder(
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
    fold = CompactedLog()
    fold.add(data)
    assert left(fold) == list(expected.items())


@settings(max_examples=200, deadline=None)
@given(st.binary(max_size=60), st.integers(0, 2**31 - 1))
def test_garbage_after_a_header_is_rejected_or_parsed_in_bounded_time(noise: bytes, record_count: int) -> None:
    header = parse_header(build_batch([NewRecord(b"k", b"v", 0)]))
    data = bytes(assemble(header._replace(record_count=record_count), noise))
    fold = CompactedLog()
    try:
        fold.add(data)
    except KafkaError:
        return
    assert fold.record_count == record_count <= len(noise)
