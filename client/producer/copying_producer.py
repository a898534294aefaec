"""A producer for copies of records that a topic has accepted before, such as dead letters and their replay.

max.message.bytes limits a batch after compression, and a consumer gets records decompressed. So the copy of a record
may fit only if it is compressed again.
"""

from collections.abc import Mapping
from functools import partial
from typing import Final

from client.config import Setting
from client.network.client import Cluster
from client.producer.producer import Producer
from cluster.records.batch import HEADER_SIZE
from cluster.records.compression import CompressionType, compress
from cluster.records.record import RecordFields

#: Smaller records are not worth the CPU time, because topics hardly ever have a lower limit.
_LARGE_BYTES: Final = 16 * 1024
#: The default of max.message.bytes.
_LIMIT_BYTES: Final = 1_048_588


def _compression_of(
    limits_bytes: Mapping[str, int], topic: str, record: RecordFields, size_bytes: int
) -> CompressionType | None:
    """Only zstd finds repetitions that are more than 32 KiB apart. But a client without zstd, such as kafkajs, stops at
    such a batch. So use gzip, which every client reads, unless the record then does not fit.
    """
    if size_bytes <= _LARGE_BYTES:
        return None
    key, value, _, headers = record
    data = b"".join(part or b"" for part in (key, value, *(header[1] for header in headers)))
    gzip_bytes, other_bytes = len(compress(CompressionType.GZIP, data)), HEADER_SIZE + size_bytes - len(data)
    fits = min(gzip_bytes, len(data)) + other_bytes <= (limits_bytes.get(topic) or _LIMIT_BYTES)
    if not fits and len(compress(CompressionType.ZSTD, data)) < 0.9 * gzip_bytes:
        return CompressionType.ZSTD
    return CompressionType.GZIP if gzip_bytes < len(data) else None


class CopyingProducer(Producer[bytes, bytes]):
    """Compresses each batch that begins with a large record. `limits_bytes` has the known max.message.bytes."""

    def __init__(
        self, config: Mapping[str, Setting], limits_bytes: Mapping[str, int], *, cluster: Cluster | None = None
    ) -> None:
        self._choose_compression = partial(_compression_of, limits_bytes)
        super().__init__(config, cluster=cluster)
