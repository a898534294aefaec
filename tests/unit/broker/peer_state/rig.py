"""A table of peers for the tests of the parts that read it."""

from dataclasses import replace

from broker.clocks import AgreedClock
from broker.peer_state.table import PeerTable
from cluster.metadata.releases import CURRENT
from tests.unit.broker.api.rig import broker_image, cluster_image

LEASE_MS = 2000


def image_of(*broker_ids, fenced=(), offset=10):
    brokers = [replace(broker_image(n, fenced=n in fenced), feature_level_max=CURRENT.level) for n in broker_ids]
    return replace(cluster_image({}, brokers=brokers), offset=offset)


def peer_table(clock, image=lambda: image_of(1, 2), broker_id=1):
    return PeerTable(broker_id=broker_id, clock=AgreedClock(clock), image=image, lease_ms=LEASE_MS)


def find_all_down(peers):
    for broker in peers.unfenced():
        peers.on_failure(broker, peers.clock.now_ms(), is_port_closed=True)
