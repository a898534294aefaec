"""Merges a burst of small Produce requests for one partition into one request. No I/O.

A producer that does not batch its records sends many requests that differ only in correlation id and batch. Only the
first request is decoded. The batches are validated one by one, and appended with one write. The single response is then
copied for each request, with the offset of that request's batch. If any batch is rejected, none is appended, and the
requests are served one by one so that each gets its own error. Once appended, the batches share their result: if the
broker loses leadership before the last batch is committed, all the requests fail.

The batches of a burst have the same compression codec and the same producer id, or none. Batches of an idempotent
producer must continue its sequence: a retry, or a producer's first batch, makes the broker serve the requests one by
one. Transactional batches are never merged, because they may have to wait for their coordinator.
"""

from struct import Struct
from typing import Any, Final

from broker.requests.responses import BurstBatches
from cluster.records.batch import COMPRESSION_MASK, HEADER_SIZE, LOG_OVERHEAD
from cluster.wire.codec import encode_message, records_view
from cluster.wire.frames import SIZE_SIZE
from cluster.wire.headers import encode_response
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from cluster.wire.primitives import encode_uvarint
from cluster.wire.schema import Request

#: Merging fewer requests is no faster than serving them one by one.
REQUESTS_MIN: Final = 3
#: Merging larger batches gains nothing. Up to this size, a batch's varint length takes at most two bytes.
BATCH_SIZE_MAX: Final = 8 * 1024

#: The start of a request: its size, the API key and version as one number, and the correlation id.
_HEAD: Final = Struct(">iii")
_HEAD_SIZE: Final = 12
#: Fields of a batch's header: length, attributes, producer id, number of records.
_BATCH: Final = Struct(">8xi9xh20xq6xi")
#: The end of a request in a flexible version: empty tagged fields for the partition, the topic and the request.
_NO_TAGS: Final = b"\0\0\0"
#: The size in bytes of a response's size and correlation id fields, and of an offset.
_RESPONSE_HEAD_SIZE: Final = 8
_OFFSET_SIZE: Final = 8


class Burst:
    """The merged request, and the data needed to respond to each request of a burst. It is a `MergedRequest`."""

    __slots__ = ("_correlation_ids", "_record_counts", "count", "request", "size")

    def __init__(self, request: ProduceRequest, size: int, correlation_ids: list[int], record_counts: list[int]):
        self.request: Request[Any] = request
        self.size = size
        self.count = len(correlation_ids)
        self._correlation_ids = correlation_ids
        self._record_counts = record_counts

    def responses(self, response: ProduceResponse, version: int) -> bytes:
        """Return the encoded responses to all requests, given the `response` to the merged request."""
        result = response.responses[0].partition_responses[0]
        offset: int = result.base_offset
        first = b"".join(encode_response(response, version, 0))
        # Locate the base offset field: encode again with another offset, and find the first byte that differs.
        result.base_offset = ~offset
        other = b"".join(encode_response(response, version, 0))
        result.base_offset = offset
        at = next(at for at in range(len(first)) if first[at] != other[at])
        size, before, after = len(first) - SIZE_SIZE, first[_RESPONSE_HEAD_SIZE:at], first[at + _OFFSET_SIZE :]
        pack = Struct(f">ii{len(before)}sq{len(after)}s").pack
        encoded = []
        for correlation_id, count in zip(self._correlation_ids, self._record_counts, strict=True):
            encoded.append(pack(size, correlation_id, before, offset, after))
            if offset >= 0:
                offset += count
        return b"".join(encoded)


def find_burst(
    received: memoryview, first: ProduceRequest, version: int, body_offset: int, size_max: int, requests_max: int
) -> Burst | None:
    """Return the burst at the start of `received`, or None if there is none.

    `first` is the first request in `received`; its body starts at `body_offset`. `size_max` limits each request's size.
    """
    if len(first.topic_data) != 1 or len(first.topic_data[0].partition_data) != 1:
        return None
    topic = first.topic_data[0]
    records = records_view(topic.partition_data[0].records)
    if records is None or not HEADER_SIZE <= len(records) <= min(BATCH_SIZE_MAX, len(received)):
        return None
    _, attributes, producer_id, _ = _BATCH.unpack_from(records)
    if attributes & ~COMPRESSION_MASK:
        return None
    flexible = version in first.flexible
    tail = _NO_TAGS if flexible else b""
    first_size, first_api, _ = _HEAD.unpack_from(received)
    # The bytes between the correlation id and the batch must be the same: client id, acks, timeout, topic, partition.
    shared_end: int = SIZE_SIZE + first_size - len(tail) - len(records) - len(_length_field(len(records), flexible))
    shared = bytes(received[_HEAD_SIZE:shared_end])
    if not _enough_requests_share(received, shared):
        return None
    if body_offset + len(encode_message(first, version)) != first_size:
        # The request has unknown tagged fields or trailing bytes, so its batch is not at the expected position.
        return None
    data = bytes(received)
    correlation_ids: list[int] = []
    record_counts: list[int] = []
    batches: list[bytes] = []
    position = 0
    while len(batches) < requests_max and data.startswith(shared, position + _HEAD_SIZE):
        size, api, correlation_id = _HEAD.unpack_from(data, position)
        length_at = position + shared_end
        end: int = position + SIZE_SIZE + size
        if api != first_api or size > size_max or not length_at + HEADER_SIZE < end <= len(data):
            break
        batch_at = length_at + (4 if not flexible else 1 if data[length_at] < 0x80 else 2)
        batch_end = end - len(tail)
        batch = data[batch_at:batch_end]
        count = _record_count(batch, attributes, producer_id)
        if not count or data[length_at:batch_at] != _length_field(len(batch), flexible) or data[batch_end:end] != tail:
            break
        batches.append(batch)
        correlation_ids.append(correlation_id)
        record_counts.append(count)
        position = end
    if len(batches) < REQUESTS_MIN:
        return None
    merged = BurstBatches(b"".join(batches))
    merged.request_count = len(batches)
    partition = PartitionProduceData(index=topic.partition_data[0].index, records=merged)
    topics = [TopicProduceData(name=topic.name, topic_id=topic.topic_id, partition_data=[partition])]
    request = ProduceRequest(acks=first.acks, timeout_ms=first.timeout_ms, topic_data=topics)
    return Burst(request, position, correlation_ids, record_counts)


def _enough_requests_share(received: memoryview, shared: bytes) -> bool:
    """Return whether the next requests repeat the bytes `shared`. This cheap check rules out most non-bursts."""
    position = 0
    for _ in range(REQUESTS_MIN - 1):
        position += SIZE_SIZE + int.from_bytes(received[position : position + SIZE_SIZE], "big")
        if received[position + _HEAD_SIZE : position + _HEAD_SIZE + len(shared)] != shared:
            return False
    return True


def _record_count(batch: bytes, attributes: int, producer_id: int) -> int:
    """Return the record count in the header if `batch` is exactly one small batch with these fields, or else 0."""
    if not HEADER_SIZE <= len(batch) <= BATCH_SIZE_MAX:
        return 0
    fields: tuple[int, int, int, int] = _BATCH.unpack_from(batch)
    return fields[3] if fields[:3] == (len(batch) - LOG_OVERHEAD, attributes, producer_id) else 0


def _length_field(size: int, flexible: bool) -> bytes:
    return encode_uvarint(size + 1) if flexible else size.to_bytes(4, "big")
