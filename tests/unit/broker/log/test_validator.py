"""Batch validation: the leader rejects batches that some client could not read, and corrects inaccurate headers."""

import gzip
from collections.abc import Callable
from dataclasses import replace

import cramjam
import pytest

from broker.log.append.validator import AppendOrigin, RecordsRejected, check_batches
from broker.log.config import CleanupPolicy, LogConfig
from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import TimestampType, checksum_matches, parse_header
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType, NewRecord, assemble, build_batch, decode_records
from tests.unit.broker.log.logs import NOW, idempotent, marker, plain
from tests.without_wheels import import_or_skip

DEFAULT = LogConfig()
COMPACTED = LogConfig(cleanup_policy=frozenset({CleanupPolicy.COMPACT}))
APPEND_TIME = LogConfig(message_timestamp_type=TimestampType.LOG_APPEND_TIME)


def lz4_frame(data, **options):
    return import_or_skip("lz4.frame").compress(data, **options)


def with_header(data: bytearray, **fields: int) -> bytearray:
    """Return the same records with changed header fields and a valid checksum."""
    return assemble(parse_header(data)._replace(**fields), data[batch.HEADER_SIZE :])


def with_payload(codec: int, record_count: int, payload: bytes) -> bytearray:
    """Return a batch with a matching header around `payload`, which must already be compressed with `codec`."""
    fields = {"attributes": codec, "record_count": record_count, "last_offset_delta": record_count - 1}
    return assemble(parse_header(ONE)._replace(**fields), payload)


def damaged() -> bytearray:
    data = plain(b"x")
    data[-1] ^= 1
    return data


def old_format() -> bytearray:
    data = plain(b"x")
    data[16] = 1
    return data


def overlong() -> bytearray:
    data = plain(b"x")
    data[8:12] = (len(data)).to_bytes(4, "big")
    return data


ONE = plain(b"a")
#: The first and the second record of a batch: the value "hi", and neither key nor headers.
RECORD = b"\x10\0\0\0\x01\x04hi\0"
SECOND = b"\x10\0\0\2\x01\x04hi\0"
REFUSED: dict[str, tuple[Callable[[], bytearray], ErrorCode]] = {
    "nothing": (bytearray, ErrorCode.INVALID_RECORD),
    "two batches": (lambda: ONE + ONE, ErrorCode.INVALID_RECORD),
    "bytes behind the batch": (lambda: ONE + b"x", ErrorCode.INVALID_RECORD),
    "an older format": (old_format, ErrorCode.INVALID_RECORD),
    "a format of no time": (lambda: ONE[:16] + b"\3" + ONE[17:], ErrorCode.CORRUPT_MESSAGE),
    "a batch cut off": (lambda: ONE[:-1], ErrorCode.CORRUPT_MESSAGE),
    "a length beyond the end": (overlong, ErrorCode.CORRUPT_MESSAGE),
    "a wrong checksum": (damaged, ErrorCode.CORRUPT_MESSAGE),
    "too many bytes": (lambda: plain(b"x" * DEFAULT.max_message_bytes), ErrorCode.MESSAGE_TOO_LARGE),
    "a base offset": (lambda: with_header(ONE, base_offset=1), ErrorCode.INVALID_RECORD),
    "no records": (lambda: with_header(ONE, record_count=0, last_offset_delta=-1), ErrorCode.INVALID_RECORD),
    "counts that differ": (lambda: with_header(ONE, last_offset_delta=1), ErrorCode.INVALID_RECORD),
    "more records than bytes": (
        lambda: with_header(ONE, record_count=2**31 - 1, last_offset_delta=2**31 - 2),
        ErrorCode.INVALID_RECORD,
    ),
    "one record too many": (lambda: with_header(ONE, record_count=2, last_offset_delta=1), ErrorCode.INVALID_RECORD),
    "a record that is not counted": (
        lambda: with_header(plain(b"a", b"b"), record_count=1, last_offset_delta=0),
        ErrorCode.INVALID_RECORD,
    ),
    "more records than compression can hide": (
        lambda: with_header(ONE, attributes=2, record_count=2**31 - 1, last_offset_delta=2**31 - 2),
        ErrorCode.INVALID_RECORD,
    ),
    "a control batch": (lambda: marker(1, ControlType.COMMIT), ErrorCode.INVALID_RECORD),
    "a producer without a sequence": (lambda: idempotent(3, -1, b"x"), ErrorCode.INVALID_RECORD),
    "an unknown codec": (lambda: with_header(ONE, attributes=5), ErrorCode.UNSUPPORTED_COMPRESSION_TYPE),
    "no gzip": (lambda: with_payload(1, 1, b"this is no gzip"), ErrorCode.INVALID_RECORD),
    "no snappy": (lambda: with_payload(2, 1, b"this is no snappy"), ErrorCode.INVALID_RECORD),
    "no lz4": (lambda: with_payload(3, 1, b"this is no lz4"), ErrorCode.INVALID_RECORD),
    "no zstd": (lambda: with_payload(4, 1, b"this is no zstd"), ErrorCode.INVALID_RECORD),
    "lz4 with linked blocks": (
        lambda: with_payload(3, 1, lz4_frame(plain(b"x" * 99_999)[batch.HEADER_SIZE :], block_linked=True)),
        ErrorCode.INVALID_RECORD,
    ),
    "a second lz4 frame, which Java does not see": (
        lambda: with_payload(3, 2, b"".join(lz4_frame(r, block_linked=False) for r in (RECORD, SECOND))),
        ErrorCode.INVALID_RECORD,
    ),
    "offsets that repeat": (lambda: with_payload(0, 3, RECORD * 3), ErrorCode.INVALID_RECORD),
    "compressed offsets that repeat": (lambda: with_payload(1, 3, gzip.compress(RECORD * 3)), ErrorCode.INVALID_RECORD),
    "offsets that begin with 1": (lambda: with_payload(0, 1, SECOND), ErrorCode.INVALID_RECORD),
    "a header without a key": (
        lambda: with_payload(0, 1, b"\x16\0\0\0\x01\x04hi\x02\x01\x02v"),
        ErrorCode.INVALID_RECORD,
    ),
    "compressed records that are not counted": (
        lambda: with_payload(1, 1, gzip.compress(RECORD + SECOND)),
        ErrorCode.INVALID_RECORD,
    ),
    "a timestamp beyond 64 bits": (
        lambda: with_header(build_batch([NewRecord(None, b"", 0), NewRecord(None, b"", 9)]), base_timestamp=2**63 - 9),
        ErrorCode.INVALID_TIMESTAMP,
    ),
    "a time too far ahead": (lambda: plain(b"x", timestamp=NOW + 3_600_001), ErrorCode.INVALID_TIMESTAMP),
}


@pytest.mark.parametrize("case", REFUSED)
def test_an_invalid_batch_is_rejected(case: str) -> None:
    make, code = REFUSED[case]
    with pytest.raises(KafkaError) as caught:
        check_batches(make(), DEFAULT, NOW, AppendOrigin.CLIENT)
    assert caught.value.code is code


def test_a_good_batch_passes_untouched() -> None:
    for data in (
        plain(b"x"),
        plain(b"x", timestamp=NOW + 3_600_000),
        plain(b"x", timestamp=-1),
        idempotent(3, 0, b"x"),
    ):
        before = bytes(data)
        checked = check_batches(data, DEFAULT, NOW, AppendOrigin.CLIENT)
        assert checked.buffer is data
        assert bytes(data) == before
        assert checked.log_append_time == -1


def test_a_batch_of_exactly_max_message_bytes_is_accepted() -> None:
    data = plain(b"x" * 1_000)
    check_batches(data, replace(DEFAULT, max_message_bytes=len(data)), NOW, AppendOrigin.CLIENT)
    with pytest.raises(KafkaError):
        check_batches(data, replace(DEFAULT, max_message_bytes=len(data) - 1), NOW, AppendOrigin.CLIENT)


def test_encodings_that_the_java_client_reads_are_accepted() -> None:
    both = RECORD + SECOND
    for codec, payload in (
        (0, both),
        (1, gzip.compress(RECORD) + gzip.compress(SECOND)),
        (1, gzip.compress(both) + b"what is behind the last member is ignored"),
        (2, cramjam.snappy.compress_raw(both)),
        (3, lz4_frame(both, block_linked=False, store_size=False)),
        (3, lz4_frame(both, block_linked=False, content_checksum=True, block_checksum=True)),
        (3, lz4_frame(both, block_linked=False) + b"so is what is behind the frame"),
        (4, bytes(cramjam.zstd.compress(RECORD)) + bytes(cramjam.zstd.compress(SECOND))),
    ):
        data = with_payload(codec, 2, bytes(payload))
        before = bytes(data)
        check_batches(data, DEFAULT, NOW, AppendOrigin.CLIENT)
        assert bytes(data) == before


@pytest.mark.parametrize("codec", list(CompressionType))
def test_records_of_a_compacted_topic_need_keys_and_the_keyless_ones_are_named(codec: CompressionType) -> None:
    """KIP-467."""
    records = [NewRecord(key, b"v", NOW) for key in (b"k", None, b"", None)]
    with pytest.raises(RecordsRejected) as caught:
        check_batches(build_batch(records, compression=codec), COMPACTED, NOW, AppendOrigin.CLIENT)
    assert caught.value.code is ErrorCode.INVALID_RECORD
    assert [error.batch_index for error in caught.value.record_errors] == [1, 3]
    good = build_batch([record for record in records if record.key is not None], compression=codec)
    assert check_batches(good, COMPACTED, NOW, AppendOrigin.CLIENT).buffer is good


def test_timestamps_out_of_range_are_named_one_by_one() -> None:
    config = replace(DEFAULT, message_timestamp_before_max_ms=1_000, message_timestamp_after_max_ms=1_000)
    stamps = [NOW, NOW - 1_000, NOW - 1_001, -1, NOW + 1_000]
    with pytest.raises(RecordsRejected) as caught:
        check_batches(build_batch([NewRecord(None, b"v", t) for t in stamps]), config, NOW, AppendOrigin.CLIENT)
    assert caught.value.code is ErrorCode.INVALID_TIMESTAMP
    assert [error.batch_index for error in caught.value.record_errors] == [2]


@pytest.mark.parametrize("codec", list(CompressionType))
@pytest.mark.parametrize("config", [DEFAULT, COMPACTED])
def test_max_timestamp_is_recomputed_from_the_records(config: LogConfig, codec: CompressionType) -> None:
    records = [NewRecord(b"k", b"v", NOW + delta) for delta in (0, 70, -5)]
    for reported in (-1, NOW, NOW + 99_999_999):
        data = with_header(build_batch(records, compression=codec), max_timestamp=reported)
        checked = check_batches(data, config, NOW, AppendOrigin.CLIENT)
        header = checked.batches[0][1]
        assert header.max_timestamp == NOW + 70
        assert header == parse_header(checked.buffer)
        assert checksum_matches(checked.buffer, header)


def test_a_record_too_far_in_the_future_is_reported_regardless_of_the_header() -> None:
    records = [NewRecord(None, b"v", NOW), NewRecord(None, b"v", NOW + 7_200_000)]
    for reported in (NOW, NOW + 7_200_000):
        with pytest.raises(RecordsRejected) as caught:
            check_batches(with_header(build_batch(records), max_timestamp=reported), DEFAULT, NOW, AppendOrigin.CLIENT)
        assert caught.value.code is ErrorCode.INVALID_TIMESTAMP
        assert [error.batch_index for error in caught.value.record_errors] == [1]


def test_only_the_topic_config_sets_the_timestamp_type() -> None:
    """A batch that claims LogAppendTime is corrected, or rejected if the topic uses LogAppendTime."""
    data = with_header(ONE, attributes=batch.LOG_APPEND_TIME_BIT, max_timestamp=5)
    header = check_batches(bytearray(data), DEFAULT, NOW, AppendOrigin.CLIENT).batches[0][1]
    assert header.timestamp_type is TimestampType.CREATE_TIME
    assert header.max_timestamp == NOW
    with pytest.raises(RecordsRejected) as caught:
        check_batches(bytearray(data), APPEND_TIME, NOW, AppendOrigin.CLIENT)
    assert caught.value.code is ErrorCode.INVALID_TIMESTAMP
    assert [error.batch_index for error in caught.value.record_errors] == [0]


def test_a_producer_cannot_set_the_delete_horizon() -> None:
    """The bit would turn the first timestamp into the time from which compaction drops them (KIP-534)."""
    data = with_header(plain(b"x", key=b"k"), attributes=batch.DELETE_HORIZON_BIT)
    assert not check_batches(data, COMPACTED, NOW, AppendOrigin.CLIENT).batches[0][1].has_delete_horizon


@pytest.mark.parametrize(
    "config", [APPEND_TIME, replace(COMPACTED, message_timestamp_type=TimestampType.LOG_APPEND_TIME)]
)
def test_log_append_time_replaces_any_producer_timestamp(config: LogConfig) -> None:
    for timestamp in (-1, 5, NOW + 99_999_999):
        data = plain(b"x", b"y", key=b"k", timestamp=timestamp)
        checked = check_batches(data, config, NOW, AppendOrigin.CLIENT)
        header = checked.batches[0][1]
        assert checked.log_append_time == header.max_timestamp == NOW
        assert checksum_matches(checked.buffer, header)
        assert [record.timestamp for record in decode_records(checked.buffer, header)] == [NOW, NOW]


@pytest.mark.parametrize("target", list(CompressionType))
@pytest.mark.parametrize("codec", list(CompressionType))
def test_a_batch_is_recompressed_only_if_its_codec_differs(codec: CompressionType, target: CompressionType) -> None:
    data = plain(b"x" * 50, b"y", key=b"k", codec=codec)
    before = bytes(data)
    checked = check_batches(data, replace(DEFAULT, compression_type=target), NOW, AppendOrigin.CLIENT)
    position, header = checked.batches[0]
    assert header.compression == target
    assert checksum_matches(checked.buffer, header, position)
    assert [record.value for record in decode_records(checked.buffer, header)] == [b"x" * 50, b"y"]
    if codec is target:
        assert bytes(checked.buffer) == before


def test_a_batch_is_compressed_at_the_level_of_its_topic() -> None:
    data = plain(*(b"%d" % (number * number % 499) for number in range(2_000)))
    config = replace(DEFAULT, compression_type=CompressionType.GZIP)
    sizes = [
        len(check_batches(bytearray(data), replace(config, compression_level=level), NOW, AppendOrigin.CLIENT).buffer)
        for level in (1, 9)
    ]
    assert sizes[0] > sizes[1]


def test_a_batch_that_is_too_large_after_decompression_is_rejected() -> None:
    config = LogConfig(compression_type=CompressionType.NONE, max_message_bytes=500)
    with pytest.raises(KafkaError) as caught:
        check_batches(plain(b"x" * 2_000, codec=CompressionType.ZSTD), config, NOW, AppendOrigin.CLIENT)
    assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE


def test_a_coordinator_may_write_several_batches_and_control_records() -> None:
    data = plain(b"x", key=b"k") + marker(3, ControlType.ABORT)
    for config in (DEFAULT, COMPACTED, replace(DEFAULT, compression_type=CompressionType.LZ4)):
        checked = check_batches(bytearray(data), config, NOW, AppendOrigin.COORDINATOR)
        assert len(checked.batches) == 2
        for position, header in checked.batches:
            assert checksum_matches(checked.buffer, header, position)
        assert checked.batches[1][1].is_control
        assert checked.batches[1][1].compression == CompressionType.NONE
