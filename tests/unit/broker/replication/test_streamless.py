"""A broker without a stream counts as alive only if the controllers have had the time to fence it."""

import pytest

from broker.replication.isolation import OVERDUE_MS
from broker.replication.streamless import FENCING_MS, StreamlessBrokers
from tests.unit.controller.world import World

LEASE_MS = 2000
WAIT_MS = LEASE_MS + FENCING_MS


class Leader:
    """Broker 2 has no stream since time 0. Neither has broker 3, which is fenced."""

    def __init__(self):
        self.world = World()
        self.world.start(1, 2, 3)
        self.world.fence(3)
        self.streamless, self.now_ms = StreamlessBrokers(lambda broker_id: broker_id == 1, LEASE_MS), 0
        self.streamless.find(self.world.image, 0, 0)

    def alive_after(self, duration_ms, *, overdue_ms=0, step_ms=100):
        for _ in range(duration_ms // step_ms):
            self.now_ms += step_ms
            found = self.streamless.find(self.world.image, overdue_ms, self.now_ms)
        return found.brokers if found.alive_since_ms >= 0 else set()


def test_a_broker_that_stays_unfenced_beyond_its_lease_is_alive():
    leader = Leader()
    assert not leader.alive_after(WAIT_MS - 100)
    assert leader.alive_after(100) == {2}


@pytest.mark.parametrize("doubt", [{"overdue_ms": OVERDUE_MS}, {"step_ms": OVERDUE_MS}], ids=["controllers", "stall"])
def test_the_wait_begins_again_after_the_leader_has_lost_the_controllers_or_stalled(doubt):
    leader = Leader()
    assert not leader.alive_after(10 * OVERDUE_MS, **doubt)
    assert not leader.alive_after(WAIT_MS - 100)
    assert leader.alive_after(100) == {2}
