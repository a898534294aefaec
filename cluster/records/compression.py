"""Compress and decompress record batches with gzip, snappy, lz4 or zstd. Decompressed sizes are bounded.

This module implements the xerial framing for snappy and the LZ4 frame format. Source: KIP-110 (zstd); the framing of
snappy-java; the LZ4 frame format 1.6.
"""

import zlib
from enum import IntEnum
from typing import Final, Literal

import cramjam

from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Buffer


class CompressionType(IntEnum):
    """The codec in bits 0 to 2 of a batch's attributes."""

    NONE = 0
    GZIP = 1
    SNAPPY = 2
    LZ4 = 3
    ZSTD = 4

    @property
    def config_name(self) -> str:
        """The codec's name in the topic config `compression.type`."""
        return "uncompressed" if self is CompressionType.NONE else self.name.lower()


_GZIP_WINDOW: Final = 31  # zlib's wbits for the largest window with a gzip header and trailer
_GZIP_MAGIC: Final = b"\x1f\x8b"
_XERIAL_HEADER: Final = b"\x82SNAPPY\x00" + (1).to_bytes(4, "big") + (1).to_bytes(4, "big")
_XERIAL_MAGIC: Final = _XERIAL_HEADER[:8]
_XERIAL_BLOCK_SIZE: Final = 32 * 1024
#: Magic, version 1 with independent blocks and no checksums, blocks of at most 64 KiB, and the header's check byte.
_LZ4_FRAME_HEADER: Final = bytes.fromhex("04224d18604082")
_LZ4_MAGIC: Final = _LZ4_FRAME_HEADER[:4]
_LZ4_BLOCK_SIZE: Final = 64 * 1024
#: The maximum compression ratio of an LZ4 block.
_LZ4_RATIO_MAX: Final = 255
_LZ4_STORED: Final = 0x80000000
_LZ4_DEFAULT_LEVEL: Final = 9
# The flags of a frame.
_LZ4_VERSION_MASK: Final = 0xC0
_LZ4_VERSION_1: Final = 0x40
_LZ4_INDEPENDENT: Final = 0x20
_LZ4_BLOCK_CHECKSUMS: Final = 0x10
_LZ4_CONTENT_SIZE: Final = 0x08
_LZ4_CONTENT_CHECKSUM: Final = 0x04
_LZ4_UNPORTABLE: Final = 0x03  # the dictionary flag and the reserved bit
_ZSTD_BLOCK_SIZE: Final = 128 * 1024
_ZSTD_REPEATED_BYTE: Final = 1
_ZSTD_COMPRESSED: Final = 2
#: A size estimated from the block count is used only within this range, because blocks may not be full.
_GUESS_MIN: Final = 128 * 1024
_GUESS_MAX: Final = 2 * 2**20
_CAPACITY_MIN: Final = 16 * 1024
# cramjam's error text for an output buffer that is too small. Any other error means invalid input.
_OUTPUT_FULL: Final = "whole buffer"


def compress(compression: CompressionType, data: Buffer, level: int | None = None) -> bytes:
    """Compress `data` with the framing that Kafka clients expect for this codec.

    `level` is the compression level, or None for the codec's default. Snappy ignores it.
    """
    match compression:
        case CompressionType.NONE:
            return bytes(data)
        case CompressionType.GZIP:
            compressor = zlib.compressobj(zlib.Z_DEFAULT_COMPRESSION if level is None else level, wbits=_GZIP_WINDOW)
            return compressor.compress(data) + compressor.flush()
        case CompressionType.SNAPPY:
            return _compress_xerial(data)
        case CompressionType.LZ4:
            return _compress_lz4(data, level)
        case CompressionType.ZSTD:
            return bytes(cramjam.zstd.compress(data, level))


def decompress(compression: CompressionType, data: Buffer, size_bytes_max: int) -> Buffer:
    """Decompress `data` to at most `size_bytes_max` bytes. Uncompressed data is returned unchanged.

    Raises KafkaError: CORRUPT_MESSAGE if `data` is invalid, and RECORD_LIST_TOO_LARGE if the result exceeds the limit.
    Never allocates more than about twice `size_bytes_max`.
    """
    match compression:
        case CompressionType.NONE:
            return data
        case CompressionType.GZIP:
            return _decompress_gzip(data, size_bytes_max)
        case CompressionType.SNAPPY:
            return _decompress_snappy(data, size_bytes_max)
        case CompressionType.LZ4:
            return _decompress_growing(compression, data, size_bytes_max)
        case CompressionType.ZSTD:
            return _decompress_growing(compression, data, size_bytes_max, _guess_zstd_size(data))


def decompress_portable(compression: CompressionType, data: Buffer, size_bytes_max: int) -> Buffer:
    """Like `decompress`, but accept only data that clients in every language can read.

    Java's LZ4 reader supports only independent blocks, and stops after the first frame.
    """
    if compression is CompressionType.LZ4:
        size, guess = _independent_lz4_frame(data)
        return _decompress_growing(compression, memoryview(data)[:size], size_bytes_max, guess)
    return decompress(compression, data, size_bytes_max)


def _corrupt(compression: CompressionType, reason: object) -> KafkaError:
    return KafkaError(ErrorCode.CORRUPT_MESSAGE, f"{compression.name.lower()} payload does not decompress: {reason}")


def _too_large(compression: CompressionType, size_bytes_max: int) -> KafkaError:
    return KafkaError(
        ErrorCode.RECORD_LIST_TOO_LARGE,
        f"{compression.name.lower()} payload decompresses to more than {size_bytes_max} bytes",
    )


def _decompress_gzip(data: Buffer, size_bytes_max: int) -> bytes:
    """Decompress and concatenate all members of a gzip stream."""
    out: list[bytes] = []
    remaining = size_bytes_max
    rest: Buffer = data
    while True:
        member = zlib.decompressobj(wbits=_GZIP_WINDOW)
        try:
            # Request one extra byte to detect a payload that exceeds the limit.
            piece = member.decompress(rest, remaining + 1)
        except zlib.error as error:
            raise _corrupt(CompressionType.GZIP, error) from error
        if len(piece) > remaining:
            raise _too_large(CompressionType.GZIP, size_bytes_max)
        if not member.eof:
            raise _corrupt(CompressionType.GZIP, "it ends too early")
        out.append(piece)
        remaining -= len(piece)
        rest = member.unused_data
        # Ignore trailing bytes that are not another member, as other readers do.
        if rest[:2] != _GZIP_MAGIC:
            return out[0] if len(out) == 1 else b"".join(out)


def _compress_xerial(data: Buffer) -> bytes:
    out = [_XERIAL_HEADER]
    with memoryview(data) as view:
        for start in range(0, len(view), _XERIAL_BLOCK_SIZE):
            block = bytes(cramjam.snappy.compress_raw(view[start : start + _XERIAL_BLOCK_SIZE]))
            out.append(len(block).to_bytes(4, "big"))
            out.append(block)
    return b"".join(out)


def _decompress_snappy(data: Buffer, size_bytes_max: int) -> bytearray:
    """Decompress xerial-framed blocks, or a single raw block as some clients send it."""
    if data[:8] != _XERIAL_MAGIC:
        return _snappy_block(data, 0, size_bytes_max)
    out = bytearray()
    with memoryview(data) as view:
        position = len(_XERIAL_HEADER)
        if len(view) < position:
            raise _corrupt(CompressionType.SNAPPY, "it ends inside the stream header")
        while position < len(view):
            length = int.from_bytes(view[position : position + 4], "big")
            position += 4
            if not 0 < length <= len(view) - position:
                raise _corrupt(CompressionType.SNAPPY, f"block of {length} bytes, {len(view) - position} are left")
            out += _snappy_block(view[position : position + length], len(out), size_bytes_max)
            position += length
    return out


def _snappy_block(block: Buffer, size_before: int, size_bytes_max: int) -> bytearray:
    """Decompress one block. `size_before` is the decompressed size of the preceding blocks."""
    try:
        length = cramjam.snappy.decompress_raw_len(block)
        if size_before + length > size_bytes_max:
            raise _too_large(CompressionType.SNAPPY, size_bytes_max)
        content = bytearray(length)
        if length and cramjam.snappy.decompress_raw_into(block, content) != length:
            raise _corrupt(CompressionType.SNAPPY, "a block is shorter than its declared size")
    except cramjam.DecompressionError as error:
        raise _corrupt(CompressionType.SNAPPY, error) from error
    return content


def _compress_lz4(data: Buffer, level: int | None) -> bytes:
    # Build the frame here, because Java's reader rejects linked blocks, which are the library's default. As in Kafka,
    # the default level selects the fast compressor and any other level the high-compression one.
    mode: Literal["high_compression"] | None = None if level in (None, _LZ4_DEFAULT_LEVEL) else "high_compression"
    out = [_LZ4_FRAME_HEADER]
    with memoryview(data) as view:
        for start in range(0, len(view), _LZ4_BLOCK_SIZE):
            plain = view[start : start + _LZ4_BLOCK_SIZE]
            block = bytes(cramjam.lz4.compress_block(plain, store_size=False, mode=mode, compression=level))
            if len(block) < len(plain):
                out.append(len(block).to_bytes(4, "little"))
                out.append(block)
            else:
                out.append((len(plain) | _LZ4_STORED).to_bytes(4, "little"))
                out.append(bytes(plain))
    out.append(bytes(4))
    return b"".join(out)


def _independent_lz4_frame(data: Buffer) -> tuple[int, int]:
    """Return the size of the first LZ4 frame in `data`, and its estimated decompressed size.

    Raises KafkaError if `data` does not start with a frame, or the frame has linked blocks.
    """
    if len(data) < len(_LZ4_FRAME_HEADER) or bytes(data[:4]) != _LZ4_MAGIC:
        raise _corrupt(CompressionType.LZ4, "it does not start with a frame")
    flags = data[4]
    if flags & _LZ4_VERSION_MASK != _LZ4_VERSION_1 or flags & _LZ4_UNPORTABLE:
        raise _corrupt(CompressionType.LZ4, f"unsupported frame flags {flags:#04x}")
    if not flags & _LZ4_INDEPENDENT:
        raise _corrupt(CompressionType.LZ4, "its blocks are linked, which Java's clients cannot read")
    position = len(_LZ4_FRAME_HEADER) + (8 if flags & _LZ4_CONTENT_SIZE else 0)
    block_checksum_size = 4 if flags & _LZ4_BLOCK_CHECKSUMS else 0
    guess = 0
    while position + 4 <= len(data):
        length = int.from_bytes(data[position : position + 4], "little") & ~_LZ4_STORED
        position += 4
        if length == 0:
            return position + (4 if flags & _LZ4_CONTENT_CHECKSUM else 0), guess
        guess += min(_LZ4_BLOCK_SIZE, _LZ4_RATIO_MAX * length)
        position += length + block_checksum_size
    raise _corrupt(CompressionType.LZ4, "it ends too early")


def _guess_zstd_size(data: Buffer) -> int:
    """Return a zstd frame's declared size, or an estimate from its blocks, or 0 if it has too many blocks.

    Source: RFC 8878.
    """
    flags = data[4] if len(data) > 4 else 0
    has_window = not flags & 0x20
    dictionary_id_size = (0, 1, 2, 4)[flags & 0x03]
    content_size_size = (0 if has_window else 1, 2, 4, 8)[flags >> 6]
    position = 5 + has_window + dictionary_id_size + content_size_size
    if content_size_size >= 4:
        return int.from_bytes(data[position - content_size_size : position], "little")
    guess = 0
    for _ in range(_GUESS_MAX // _ZSTD_BLOCK_SIZE):
        header = int.from_bytes(data[position : position + 3], "little")
        is_last, kind, size = header & 1, header >> 1 & 3, header >> 3
        guess += _ZSTD_BLOCK_SIZE if kind == _ZSTD_COMPRESSED else size
        if is_last:
            return guess
        position += 3 + (1 if kind == _ZSTD_REPEATED_BYTE else size)
    return 0


def _decompress_growing(compression: CompressionType, data: Buffer, size_bytes_max: int, guess: int = 0) -> bytearray:
    """Decompress LZ4 or zstd, whose size may be unknown, growing the buffer from `guess` up to the limit."""
    codec = cramjam.lz4 if compression is CompressionType.LZ4 else cramjam.zstd
    if not _GUESS_MIN < guess <= _GUESS_MAX or guess < len(data):
        guess = max(4 * len(data), _CAPACITY_MIN)
    capacity = min(size_bytes_max, guess)
    while True:
        out = bytearray(capacity)
        try:
            length = codec.decompress_into(data, out)
        except cramjam.DecompressionError as error:
            if _OUTPUT_FULL not in str(error):
                raise _corrupt(compression, error) from error
            if capacity >= size_bytes_max:
                raise _too_large(compression, size_bytes_max) from error
            capacity = min(size_bytes_max, 4 * capacity)
        else:
            del out[length:]
            return out
