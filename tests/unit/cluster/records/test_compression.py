"""Tests that every codec round-trips, enforces the size limit and rejects malformed input."""

import gzip
import tracemalloc

import cramjam
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.errors import ErrorCode, KafkaError
from cluster.records.compression import CompressionType, compress, decompress, decompress_portable

CODECS = [codec for codec in CompressionType if codec is not CompressionType.NONE]


@pytest.mark.parametrize("codec", list(CompressionType))
@given(data=st.binary(max_size=2_000), repeat=st.integers(1, 80))
def test_compression_round_trips(codec: CompressionType, data: bytes, repeat: int) -> None:
    plain = data * repeat
    assert bytes(decompress(codec, compress(codec, plain), len(plain))) == plain


@pytest.mark.parametrize(
    ("codec", "fast", "thorough"),
    [(CompressionType.GZIP, 1, 9), (CompressionType.LZ4, 9, 12), (CompressionType.ZSTD, -5, 19)],
)
def test_the_compression_level_affects_only_the_size(codec: CompressionType, fast: int, thorough: int) -> None:
    data = b" ".join(b"%d" % (number * number % 4_999) for number in range(50_000))
    sizes = []
    for level in (fast, thorough):
        packed = compress(codec, data, level)
        assert bytes(decompress(codec, packed, len(data))) == data
        sizes.append(len(packed))
    assert sizes[0] > sizes[1]


@pytest.mark.parametrize("codec", CODECS)
def test_a_payload_one_byte_over_the_limit_is_rejected(codec: CompressionType) -> None:
    packed = compress(codec, bytes(100_000))
    assert len(decompress(codec, packed, 100_000)) == 100_000
    with pytest.raises(KafkaError) as caught:
        decompress(codec, packed, 99_999)
    assert caught.value.code is ErrorCode.RECORD_LIST_TOO_LARGE


@pytest.mark.long
@pytest.mark.parametrize("codec", [CompressionType.GZIP, CompressionType.ZSTD, CompressionType.LZ4])
def test_a_decompression_bomb_is_rejected(codec: CompressionType) -> None:
    packed = compress(codec, bytes(32 << 20))
    with pytest.raises(KafkaError) as caught:
        decompress(codec, packed, 1 << 20)
    assert caught.value.code is ErrorCode.RECORD_LIST_TOO_LARGE


def test_a_snappy_block_claiming_four_gigabytes_is_rejected_before_allocation() -> None:
    with pytest.raises(KafkaError) as caught:
        decompress(CompressionType.SNAPPY, b"\xff\xff\xff\xff\x0fabc", 1 << 20)
    assert caught.value.code is ErrorCode.RECORD_LIST_TOO_LARGE


@pytest.mark.parametrize("codec", CODECS)
@given(noise=st.binary(max_size=200))
def test_random_bytes_are_decompressed_or_rejected(codec: CompressionType, noise: bytes) -> None:
    outcome: int | ErrorCode
    try:
        outcome = len(decompress(codec, noise, 1 << 16))
    except KafkaError as error:
        outcome = error.code
    assert outcome in (ErrorCode.CORRUPT_MESSAGE, ErrorCode.RECORD_LIST_TOO_LARGE) or outcome <= 1 << 16


@pytest.mark.parametrize("codec", CODECS)
def test_a_truncated_payload_is_corrupt(codec: CompressionType) -> None:
    packed = compress(codec, bytes(range(256)) * 400)
    with pytest.raises(KafkaError) as caught:
        decompress(codec, packed[:-3], 1 << 20)
    assert caught.value.code is ErrorCode.CORRUPT_MESSAGE


def test_unframed_snappy_is_accepted() -> None:
    plain = b"abc" * 1_000
    assert bytes(decompress(CompressionType.SNAPPY, bytes(cramjam.snappy.compress_raw(plain)), 3_000)) == plain


def test_several_gzip_members_are_one_payload() -> None:
    packed = gzip.compress(b"one") + gzip.compress(b"two")
    assert decompress(CompressionType.GZIP, packed, 6) == b"onetwo"


def test_lz4_blocks_are_independent() -> None:
    """The Java client rejects frames with linked blocks."""
    packed = compress(CompressionType.LZ4, b"abcdefgh" * 20_000)
    assert packed[4] & 0x20
    assert bytes(cramjam.lz4.decompress(packed)) == b"abcdefgh" * 20_000


def test_codec_names_match_the_topic_config_values() -> None:
    assert [codec.config_name for codec in CompressionType] == ["uncompressed", "gzip", "snappy", "lz4", "zstd"]


@pytest.mark.parametrize("codec", [CompressionType.LZ4, CompressionType.ZSTD])
def test_decompression_allocates_little_more_than_the_uncompressed_size(codec):
    """Underestimating the size would cost a second decompression and a buffer four times as large."""
    data = b"very much alike " * 70_000
    assert peak_memory(codec, compress(codec, data), data) < 1.1 * len(data)


def test_many_short_blocks_do_not_inflate_the_size_estimate():
    piece = bytes(range(256))
    frame = compress(CompressionType.LZ4, piece)
    packed = frame[:7] + frame[7:-4] * 2000 + frame[-4:]
    assert peak_memory(CompressionType.LZ4, packed, piece * 2000) < 6 * len(packed)


def peak_memory(codec, packed, data):
    tracemalloc.start()
    try:
        assert decompress_portable(codec, packed, 2**27) == data
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
