"""Tests that only loopback connections override the system's congestion control algorithm."""

import socket

import pytest

from cluster.net.loopback import stop_pacing_on_loopback

pytestmark = pytest.mark.skipif(not hasattr(socket, "TCP_CONGESTION"), reason="only Linux lets a program choose")


def congestion_control(of):
    return of.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16).rstrip(b"\0")


def test_connections_to_a_loopback_port_are_not_paced():
    with socket.create_server(("127.0.0.1", 0)) as listening:
        stop_pacing_on_loopback(listening)
        with socket.create_connection(listening.getsockname()), listening.accept()[0] as accepted:
            assert congestion_control(accepted) == b"reno"


def test_a_wildcard_port_keeps_the_system_congestion_control():
    with socket.socket() as bound:
        bound.bind(("", 0))
        before = congestion_control(bound)
        stop_pacing_on_loopback(bound)
        assert congestion_control(bound) == before
