"""A controller whose preferred leader has been away, and its rebalancer."""

from cluster.metadata.image import MetadataImage
from controller.balancing.leader_balancer import Rebalancer, RebalanceSettings
from controller.machine import ControllerMachine
from controller.proposals import Proposer, StampDefaults
from controller.replica_defaults import ReplicaDefaults
from tests.fakes.clocks import LoopClock
from tests.sim.simulator.host import SimRng
from tests.unit.controller.fakes import Group
from tests.unit.controller.world import World


def _away(partitions: int = 1) -> World:
    """Return a world in which the preferred leader, broker 1, was fenced and is back in the ISR as a follower."""
    world = World()
    world.start(1, 2)
    world.create("t", *[(1, 2)] * partitions)
    world.fence(1)
    world.unfence(1)
    for number in range(partitions):
        world.alter("t", (1, 2), number)
    return world


class _Observer:
    def __init__(self) -> None:
        self.rebalancer: Rebalancer | None = None

    def on_entry(self, entry: object, image: MetadataImage) -> None:
        assert self.rebalancer is not None
        self.rebalancer.on_image(image)

    def on_snapshot(self, image: MetadataImage) -> None:
        pass


def _leader(machine: ControllerMachine) -> int:
    topic = machine.image.topic("t")
    assert topic is not None
    return topic.partitions[0].leader


def _rig(settings: RebalanceSettings) -> tuple[ControllerMachine, Rebalancer]:
    """Return a machine in the state of `_away`, and a rebalancer for it."""
    observer = _Observer()
    machine = ControllerMachine(observer)
    machine.restore(_away().machine.snapshot())
    group = Group()
    quorum = group.join(1, machine)
    group.elect(1)
    replica_defaults = ReplicaDefaults(replication_factor=1, min_isr=1, has_broker=False)
    proposer = Proposer(quorum, LoopClock(), SimRng(0), StampDefaults(), replica_defaults, machine)
    observer.rebalancer = Rebalancer(LoopClock(), proposer, settings)
    return machine, observer.rebalancer
