"""Producer state in Kafka's .snapshot file format. Source: Kafka's ProducerSnapshot, version 1.

Differs from Kafka: for the most recent producers, every batch that may be retried is stored, each in its own entry.
Kafka stores only the last batch, so after a restart it rejects the retry of an earlier one that is in the log, and
librdkafka then fails or resends it as new. Kafka reads such a file by using each producer's last entry.
"""

from struct import Struct
from typing import Final

from crc32c import crc32c

from broker.log.producers.state import NO_TXN, WINDOW, ProducerBatch, ProducerEntry, ProducerStates
from cluster.records.batch import NO_SEQUENCE

_PREFIX: Final = Struct(">hI")  # version, checksum of the rest
_COUNT: Final = Struct(">i")
#: id, epoch, last sequence, last offset, offset delta, timestamp, coordinator epoch, first offset of open transaction
_ENTRY: Final = Struct(">qhiqiqiq")
_VERSION: Final = 1
_NO_OFFSET: Final = -1
#: Larger than the snapshot of the maximum number of producers.
SNAPSHOT_SIZE_MAX: Final = 16 * 1024 * 1024
#: The number of recent producers for which more than the last batch is stored. Older ones have no requests in flight.
WINDOWS_MAX: Final = 1000


def render_snapshot(states: ProducerStates) -> bytes:
    """Return the contents of the snapshot file."""
    rows = []
    idle = len(states.entries) - WINDOWS_MAX
    for index, (producer_id, entry) in enumerate(states.entries.items()):
        state = (entry.coordinator_epoch, entry.txn_first_offset)
        if index >= idle:
            for each in entry.batches[:-1]:
                batch = (each.last_sequence, each.last_offset, each.offset_delta, each.timestamp)
                rows.append(_ENTRY.pack(producer_id, entry.epoch, *batch, *state))
        sequence, offset, delta = entry.batches[-1][:3] if entry.batches else (NO_SEQUENCE, _NO_OFFSET, 0)
        rows.append(_ENTRY.pack(producer_id, entry.epoch, sequence, offset, delta, entry.last_timestamp, *state))
    body = _COUNT.pack(len(rows)) + b"".join(rows)
    return _PREFIX.pack(_VERSION, crc32c(body)) + body


def parse_snapshot(content: bytes) -> ProducerStates:
    """The inverse of `render_snapshot`, for the fields that the format has. Raises ValueError."""
    fixed = _PREFIX.size + _COUNT.size
    if len(content) < fixed:
        raise ValueError(f"the producer snapshot is truncated to {len(content)} bytes")
    version, checksum = _PREFIX.unpack_from(content)
    if version != _VERSION:
        raise ValueError(f"unknown producer snapshot version {version}")
    if crc32c(memoryview(content)[_PREFIX.size :]) != checksum:
        raise ValueError("the checksum of the producer snapshot does not match")
    (count,) = _COUNT.unpack_from(content, _PREFIX.size)
    if len(content) != fixed + count * _ENTRY.size:
        raise ValueError(f"{count} entries do not match a size of {len(content)} bytes")
    entries: dict[int, ProducerEntry] = {}
    for fields in _ENTRY.iter_unpack(content[fixed:]):
        producer_id, epoch, sequence, offset, delta, timestamp, coordinator_epoch, txn_first_offset = fields
        previous = entries.get(producer_id)
        batches = previous.batches if previous is not None and previous.epoch == epoch else []
        if offset >= 0:
            batches.append(ProducerBatch(sequence, offset, delta, timestamp))
        entries[producer_id] = ProducerEntry(
            epoch, batches[-WINDOW:], coordinator_epoch, timestamp, max(txn_first_offset, NO_TXN)
        )
    return ProducerStates(entries.items())
