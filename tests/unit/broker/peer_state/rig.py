"""A table of peers for the tests of the parts that read it."""

from dataclasses import replace

from broker.clocks import AgreedClock
from broker.peer_state.table import PeerTable
from cluster.metadata.releases import CURRENT
from cluster.timeouts import DEFAULT_TIMEOUTS
from tests.unit.broker.api.rig import broker_image, cluster_image
from tests.unit.broker.unprotected import ignore

OVERDUE_MS, FENCING_MS = DEFAULT_TIMEOUTS.overdue_ms, DEFAULT_TIMEOUTS.fencing_ms


def image_of(*broker_ids, fenced=(), offset=10):
    brokers = [replace(broker_image(n, fenced=n in fenced), feature_level_max=CURRENT.level) for n in broker_ids]
    return replace(cluster_image({}, brokers=brokers), offset=offset)


def peer_table(clock, image=lambda: image_of(1, 2), broker_id=1, timeouts=DEFAULT_TIMEOUTS):
    return PeerTable(broker_id=broker_id, clock=AgreedClock(clock, ignore), image=image, timeouts=timeouts)


def find_all_down(peers):
    for broker in peers.unfenced():
        peers.on_failure(broker, peers.clock.now_ms(), is_port_closed=True)
