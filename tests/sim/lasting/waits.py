"""The cases in which a partition may wait for the operator.

The simulation decides this from the faults that it has made, and not from what the status says.
"""

from cluster.ids import Endpoint
from tests.sim.scenario import NODES
from tests.sim.simulator.world import CONTROLLER_PORT

TOO_FEW = "too few healthy replicas"
ONLY_COPY = "no healthy replica is known to have all records"
NO_CONTROLLER = "a healthy broker cannot reach the active controller"


def reason_to_wait(world, faults, partition):
    """Return why `partition` may take no writes, or None if it must take them."""
    state = world.observer.image.topic(partition.topic).partitions[partition.partition]
    needed = next((each.min_insync_replicas for each in world.scenario.topics if each.name == partition.topic), 2)
    if faults.impairs_broker and (reason := _without({faults.node}, state, needed)):
        return reason
    if active_controller(world) == faults.node:
        port = Endpoint(f"node-{faults.node}", CONTROLLER_PORT)
        if cut_off := {node for node in NODES if not world.network.can_connect(f"node-{node}", port)}:
            return (
                _without(cut_off | ({faults.node} if faults.impairs_broker else set()), state, needed) and NO_CONTROLLER
            )
    return None


def _without(brokers, state, needed):
    if len(set(state.replicas) - brokers) < needed:
        return TOO_FEW
    if brokers.issuperset((*state.isr, *state.elr)) and not brokers.isdisjoint(state.replicas):
        return ONLY_COPY
    return None


def active_controller(world):
    """Return the node whose controller was elected last."""
    terms = world.observer._terms
    return terms[max(terms)]
