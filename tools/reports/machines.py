"""Finds the replicas and controllers that would fail together, because they share a machine or a rack. No I/O."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from client.network.metadata import Broker
from cluster.diagnostics.outage import majority


def machines_of(brokers: Iterable[Broker]) -> dict[int, str]:
    """Return the machine of each broker that reports one."""
    return {broker.node_id: broker.machine for broker in brokers if broker.machine}


def most_shared(nodes: Collection[int], places: Mapping[int, str]) -> list[int]:
    """Return the largest group of `nodes` in one machine or rack, or an empty list if all are apart."""
    for place, size in Counter(places[node] for node in nodes if node in places).most_common(1):
        if size > 1:
            return sorted(node for node in nodes if places.get(node) == place)
    return []


def indispensable_controllers(voters: Collection[int], machines: Mapping[int, str]) -> list[int]:
    """Return the voters that share a machine without which there is no majority."""
    shared = most_shared(voters, machines)
    return shared if len(voters) - len(shared) < majority(len(voters)) else []
