"""A producer for copies of records that a topic has accepted before, such as dead letters and their replay.

max.message.bytes limits a batch after compression, and a consumer gets records decompressed. So the copy of a record
may fit only if it is compressed again.
"""

from typing import Final

from client.producer.producer import Producer
from cluster.records.compression import CompressionType, compress
from cluster.records.record import RecordFields

#: Smaller records are not worth the CPU time, because topics hardly ever have a lower limit.
_LARGE_BYTES: Final = 16 * 1024


def _choose_compression(record: RecordFields, size_bytes: int) -> CompressionType | None:
    """Prefer gzip, which every client reads. Only zstd finds repetitions that are more than 32 KiB apart."""
    if size_bytes <= _LARGE_BYTES:
        return None
    key, value, _, headers = record
    data = b"".join(part or b"" for part in (key, value, *(header[1] for header in headers)))
    gzip_bytes, zstd_bytes = (len(compress(each, data)) for each in (CompressionType.GZIP, CompressionType.ZSTD))
    if zstd_bytes < 0.9 * gzip_bytes and gzip_bytes > _LARGE_BYTES:
        return CompressionType.ZSTD
    return CompressionType.GZIP if gzip_bytes < len(data) else None


class CopyingProducer(Producer[bytes, bytes]):
    """Compresses each batch that begins with a large record."""

    _choose_compression = staticmethod(_choose_compression)
