"""A Kafka client that connects to a controller's listener immediately gets an explanatory error."""

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from cluster.errors import ErrorCode
from cluster.wire.headers import decode_response, encode_request
from cluster.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from cluster.wire.messages.cluster_admin import DESCRIBE_CLUSTER, DescribeClusterRequest, DescribeClusterResponse
from controller.kafka_clients import KafkaClientRefusal
from tests.unit.cluster.net.buffered_wire import Wire


def exchange(*pieces):
    """Send `pieces`, and return the responses without size prefixes and the logged lines."""

    async def scenario():
        protocol = KafkaClientRefusal(logged.append)
        protocol.connection_made(wire)
        for piece in pieces:
            if not wire.is_closed:
                protocol.data_received(piece)
        protocol.connection_lost(None)

    logged, wire = [], Wire()
    wire.get_extra_info = lambda _: ("10.0.0.7", 1234)
    asyncio.run(scenario())
    responses, rest = [], bytes(wire.written)
    while rest:
        end = 4 + int.from_bytes(rest[:4], "big")
        responses.append(rest[4:end])
        rest = rest[end:]
    return responses, logged


def test_an_admin_client_gets_a_fatal_error_that_is_also_logged():
    versions = ApiVersionsRequest(client_software_name="java", client_software_version="4")
    sent = b"".join(
        (*encode_request(versions, 4, 1, "a"), *encode_request(DescribeClusterRequest(endpoint_type=2), 2, 2, "a"))
    )
    (first, second), (line,) = exchange(*(bytes([byte]) for byte in sent))
    assert DESCRIBE_CLUSTER.key in [api.api_key for api in decode_response(ApiVersionsResponse, 4, first).api_keys]
    refusal = decode_response(DescribeClusterResponse, 2, second)
    assert refusal.error_code == ErrorCode.UNSUPPORTED_ENDPOINT_TYPE
    assert "--bootstrap-server" in refusal.error_message
    assert "10.0.0.7" in line


@given(st.lists(st.binary(min_size=1, max_size=30) | st.just(b"\0\0\0\x0c\0\x12"), min_size=1))
def test_any_bytes_are_logged_once_and_raise_nothing(pieces):
    assert len(exchange(*pieces)[1]) == 1
