"""A low-level client that sends hand-built requests and malformed frames, and reads the responses."""

import socket
from typing import Any, TypeVar

from cluster.records.record import NewRecord, build_batch
from cluster.wire.headers import decode_response, encode_request
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from cluster.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from cluster.wire.schema import Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

_TIMEOUT_S = 20.0
#: A timestamp that every broker accepts.
TIMESTAMP = 1_700_000_000_000
PRODUCE_VERSION = 11
FETCH_VERSION = 12


class Raw:
    """One connection to a broker, optionally from the local address `source`."""

    def __init__(self, port: int, host: str = "127.0.0.1", source: str = "") -> None:
        self._socket = socket.create_connection((host, port), _TIMEOUT_S, (source, 0) if source else None)
        self._correlation_id = 0

    def __enter__(self) -> "Raw":
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def send(self, data: bytes) -> None:
        self._socket.sendall(data)

    def ask(self, request: Request[ResponseT], version: int) -> ResponseT:
        """Send a request and return its response. Raises ConnectionError if the broker closes the connection
        instead.
        """
        self._correlation_id += 1
        self.send(b"".join(encode_request(request, version, self._correlation_id, "raw")))
        response_type: type[ResponseT] = request.api.response  # type: ignore[assignment]
        return decode_response(response_type, version, self.frame())

    def frame(self) -> bytes:
        """Read the next frame and return it without its size prefix."""
        return self._read(int.from_bytes(self._read(4), "big"))

    def closes(self, within_s: float = _TIMEOUT_S) -> bool:
        """Return whether the broker closes the connection within `within_s` without sending more data."""
        self._socket.settimeout(within_s)
        try:
            return self._socket.recv(1) == b""
        except ConnectionResetError:
            return True
        except TimeoutError:
            return False
        finally:
            self._socket.settimeout(_TIMEOUT_S)

    def _read(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            piece = self._socket.recv(size - len(data))
            if not piece:
                raise ConnectionError("the broker closed the connection")
            data += piece
        return bytes(data)

    # Shortcuts for the two most common requests.

    def produce(
        self,
        topic: str,
        records: bytes | bytearray | None,
        *,
        partition: int = 0,
        acks: int = -1,
        version: int = PRODUCE_VERSION,
    ) -> PartitionProduceResponse:
        """Produce to one partition and return that partition's response."""
        return (
            self.produce_all(topic, records, partition=partition, acks=acks, version=version)
            .responses[0]
            .partition_responses[0]
        )

    def produce_all(
        self, topic: str, records: bytes | bytearray | None, *, partition: int, acks: int, version: int
    ) -> ProduceResponse:
        data = PartitionProduceData(index=partition, records=records)
        request = ProduceRequest(
            acks=acks, timeout_ms=10_000, topic_data=[TopicProduceData(name=topic, partition_data=[data])]
        )
        return self.ask(request, version)

    def fetch(
        self, topic: str, offset: int, *, leader_epoch: int = -1, partition: int = 0, version: int = FETCH_VERSION
    ) -> PartitionData:
        wanted = FetchPartition(
            partition=partition, current_leader_epoch=leader_epoch, fetch_offset=offset, partition_max_bytes=1 << 20
        )
        request = FetchRequest(
            max_wait_ms=0, min_bytes=0, session_epoch=-1, topics=[FetchTopic(topic=topic, partitions=[wanted])]
        )
        return self.ask(request, version).responses[0].partitions[0]


def batch(*values: str, **settings: Any) -> bytearray:
    """Build a record batch as a producer would."""
    return build_batch([NewRecord(None, value.encode(), TIMESTAMP) for value in values], **settings)
