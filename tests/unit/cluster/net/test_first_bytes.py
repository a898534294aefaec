"""Tests for distinguishing nodes from Kafka clients on a shared port by their first bytes."""

import ssl
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.net.first_bytes import FIRST_BYTES_MAX, is_node
from cluster.net.http2 import PREFACE


def client_hello(*protocols, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.maximum_version = version
    if protocols:
        context.set_alpn_protocols(protocols)
    outgoing = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="h2.example").do_handshake()
    return outgoing.read()


@pytest.mark.parametrize(
    ("first", "expected"),
    [
        (PREFACE, True),
        (client_hello("h2"), True),
        (client_hello("grpc-exp", "h2", version=ssl.TLSVersion.TLSv1_2), True),
        (client_hello(), False),
        (client_hello("h2", "http/1.1"), False),
        (b"\0\0\0\x17\0\x12\0\3", False),
        (b"POST / HTTP/1.1\r\n", False),
    ],
    ids=["h2c", "h2", "old-grpc", "kafka-tls", "shared-with-http", "kafka", "http"],
)
def test_classification_does_not_depend_on_how_the_bytes_are_split(first, expected):
    assert is_node(first) is expected
    assert {is_node(first[:size]) for size in range(1, len(first))} <= {None, expected}


@given(st.binary(max_size=40), st.integers(0, 600))
def test_a_corrupt_client_hello_is_classified_once_a_full_record_has_arrived(noise, at):
    hello = client_hello("h2")
    assert is_node((hello[:at] + noise + hello[at:]).ljust(FIRST_BYTES_MAX, b"\xff")) is not None
