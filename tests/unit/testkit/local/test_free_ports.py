"""Tests for allocating ports to clusters that run concurrently."""

import socket

import pytest

from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST, ClusterError
from testkit.local.free_ports import free_ports


def test_ports_are_not_allocated_twice_even_before_they_are_bound():
    ports = []
    for nodes in (1, 1, 3, 5, 1):
        first = free_ports(nodes)
        ports += range(first, first + nodes)
    assert len(set(ports)) == len(ports)


@pytest.mark.parametrize("offset", [0, CONTROLLER_PORT_OFFSET])
def test_ports_are_reused_later_unless_they_are_bound(offset):
    busy = free_ports(1)
    with socket.create_server((HOST, busy + offset)):
        assert busy not in [free_ports(1) for _ in range(CONTROLLER_PORT_OFFSET)]
    assert busy in [free_ports(1) for _ in range(CONTROLLER_PORT_OFFSET)]


def test_more_nodes_than_fit_in_the_port_range_are_rejected():
    with pytest.raises(ClusterError, match="consecutive ports"):
        free_ports(CONTROLLER_PORT_OFFSET)
