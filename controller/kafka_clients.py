"""Respond to a Kafka client that connects to a controller's listener with an error that points it to a broker.

Differs from Kafka, whose controllers serve some admin requests (KIP-919): in Blumfeld, brokers serve all of them. The
responses make Java's admin client fail immediately; if the connection were just closed, it would retry until its
timeout.

In a container, a controller may take ZooKeeper's place, so it also responds to the words that check ZooKeeper's health.
"""

import asyncio
from collections.abc import Callable
from typing import Final, cast

from cluster.config.zookeeper import status_responses
from cluster.errors import ErrorCode
from cluster.wire.frames import FrameError, NeedMore, find_frame
from cluster.wire.headers import encode_response
from cluster.wire.messages.api_versions import API_VERSIONS, ApiVersion, ApiVersionsResponse
from cluster.wire.messages.cluster_admin import DESCRIBE_CLUSTER, DescribeClusterResponse
from cluster.wire.primitives import DecodeError
from cluster.wire.requests import RequestHeader, decode_request_header
from cluster.wire.schema import Api, Response

REFUSAL: Final = (
    "this is a controller's listener, which serves other nodes only: use --bootstrap-server with the address of a "
    "broker, which serves all admin requests"
)
_ZOOKEEPER_RESPONSES: Final = status_responses()
#: Per-connection limits on received bytes and lifetime.
_RECEIVED_BYTES_MAX: Final = 16 * 1024
_LIFETIME_S: Final = 10.0


class KafkaClientRefusal(asyncio.Protocol):
    """Handles one connection from a Kafka client. `warn` logs a warning."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._received = bytearray()
        #: Where the next request begins in `_received`.
        self._position = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._timer = asyncio.get_running_loop().call_later(_LIFETIME_S, self._transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        self._timer.cancel()

    def data_received(self, data: bytes) -> None:
        if not self._received and data[:4] in _ZOOKEEPER_RESPONSES:
            self._transport.write(_ZOOKEEPER_RESPONSES[data[:4]])
            self._transport.close()
            return
        if not self._received:
            host = (self._transport.get_extra_info("peername") or ("an unknown address",))[0]
            self._warn(f"a client at {host} was rejected: {REFUSAL}")
        self._received += data
        if len(self._received) > _RECEIVED_BYTES_MAX or not self._respond():
            self._transport.close()

    def _respond(self) -> bool:
        """Respond to all complete requests. Return False at the first malformed or unsupported request."""
        received = memoryview(bytes(self._received))
        while True:
            try:
                frame = find_frame(received, self._position, len(received), _RECEIVED_BYTES_MAX, 1)
                if isinstance(frame, NeedMore):
                    return True
                header = decode_request_header(received[frame.start : frame.end])
            except (FrameError, DecodeError):
                return False
            versioned_response = _response(header)
            if versioned_response is None:
                return False
            self._transport.writelines(encode_response(*versioned_response, header.correlation_id))
            self._position = frame.end


def _response(header: RequestHeader) -> tuple[Response, int] | None:
    """Return the response and its version, or None if the request is not supported."""
    version = header.api_version
    if header.api_key == API_VERSIONS.key:
        served = [_versions(API_VERSIONS), _versions(DESCRIBE_CLUSTER)]
        if version in API_VERSIONS.versions:
            return ApiVersionsResponse(api_keys=served), version
        return ApiVersionsResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, api_keys=served[:1]), 0
    if header.api_key == DESCRIBE_CLUSTER.key and version in DESCRIBE_CLUSTER.versions:
        response = DescribeClusterResponse(error_code=ErrorCode.UNSUPPORTED_ENDPOINT_TYPE, error_message=REFUSAL)
        return response, version
    return None


def _versions(api: Api) -> ApiVersion:
    return ApiVersion(api_key=api.key, min_version=min(api.versions), max_version=max(api.versions))
