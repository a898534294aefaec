"""What follows from the calls to other nodes. `agreement/test_witnesses.py` has the rules that depend on the clocks."""

from dataclasses import replace

import pytest

from broker.peer_state.table import CATCH_UP_MS, RECENT_MS, TICK_MS
from cluster.timeouts import ATTEMPT_MS
from tests.fakes.clocks import ManualClock
from tests.unit.broker.peer_state.rig import FENCING_MS, OVERDUE_MS, image_of, peer_table


class Broker:
    """Broker 2 of three. Its clock does not begin at 0."""

    def __init__(self, image=None, time_ms=77_777):
        self.clock, self.image = ManualClock(time_ms=time_ms), image or image_of(1, 2, 3)
        self.peers = peer_table(self.clock, lambda: self.image, broker_id=2)
        self.pause_ms = self.peers.on_tick(0)

    def tick(self, overdue_ms, late_ms=0):
        self.clock.advance(self.pause_ms + late_ms)
        self.pause_ms = self.peers.on_tick(overdue_ms)

    def run(self, duration_ms, overdue_ms=0):
        for _ in range(duration_ms // TICK_MS):
            self.tick(overdue_ms)

    def call(self, broker_id, outcome, duration_ms=0, began_ms_ago=0):
        broker, asked_ms = self.image.brokers[broker_id], self.clock.now_ms() - began_ms_ago
        self.clock.advance(duration_ms)
        if outcome in ("closed", "silent"):
            self.peers.on_failure(broker, asked_ms, is_port_closed=outcome == "closed")
        else:
            self.peers.on_response(broker, asked_ms, 0, outcome)

    def fail_for(self, broker_id, duration_ms):
        """Let two calls fail. The timeout of the second ends `duration_ms` after the first has begun."""
        self.call(broker_id, "silent")
        self.clock.advance(duration_ms - ATTEMPT_MS)
        self.call(broker_id, "silent")

    def knows_of_deaths(self):
        since_ms = self.peers.alive_since_ms()
        assert since_ms == self.clock.now_ms() - FENCING_MS or since_ms < -(10**15)
        return since_ms > -(10**15)


def test_the_delays_are_those_of_the_manual():
    assert (ATTEMPT_MS, RECENT_MS, OVERDUE_MS, CATCH_UP_MS, FENCING_MS) == (1000, 5000, 1500, 1000, 5000)
    assert 2 * TICK_MS + ATTEMPT_MS == OVERDUE_MS, "the first quick round ends before the controllers count as silent"


# The controllers.


@pytest.mark.parametrize(("overdue_ms", "pause_ms"), [(-500, 750), (-1, 251), (0, 250), (1, 250), (9000, 250)])
def test_the_next_tick_is_not_before_a_response_can_be_overdue(overdue_ms, pause_ms):
    assert Broker().peers.on_tick(overdue_ms) == pause_ms


def test_metadata_may_be_lacking_from_the_silence_until_it_has_had_time_to_arrive():
    broker = Broker()
    assert (broker.peers.controller_silence_ms, broker.peers.may_lack_metadata()) == (0, False)
    broker.tick(OVERDUE_MS - 1)
    assert not broker.peers.may_lack_metadata()
    broker.tick(OVERDUE_MS)
    assert broker.peers.may_lack_metadata()
    broker.tick(OVERDUE_MS + 1)
    broker.tick(-500)
    assert broker.pause_ms == TICK_MS
    broker.clock.advance(CATCH_UP_MS - TICK_MS - 1)
    assert broker.peers.may_lack_metadata()
    broker.clock.advance(1)
    assert not broker.peers.may_lack_metadata()


def test_stalls_add_up_and_are_no_silence_but_excuse_no_later_silence():
    broker = Broker()
    silences = []
    for overdue_ms, late_ms in [(3300, 3000), (3700, 100), (3900, -50), (-300, 0), (700, 0), (20, 9000), (1020, 0)]:
        broker.tick(overdue_ms, late_ms)
        silences.append(broker.peers.controller_silence_ms)
    assert silences == [300, 600, 800, -300, 700, 0, 1000]


def test_a_broker_that_stays_unfenced_beyond_its_lease_is_alive():
    broker = Broker()
    broker.run(FENCING_MS - TICK_MS, overdue_ms=OVERDUE_MS - 1)
    broker.clock.advance(TICK_MS - 1)
    assert not broker.knows_of_deaths()
    for _ in range(2):
        broker.clock.advance(1)
        assert broker.knows_of_deaths()


@pytest.mark.parametrize("beyond_ms", [0, 1])
@pytest.mark.parametrize("is_stall", [False, True])
def test_that_wait_begins_again_after_silent_controllers_or_a_stall(is_stall, beyond_ms):
    broker = Broker()
    broker.run(FENCING_MS)
    broker.tick(*(0, OVERDUE_MS + beyond_ms) if is_stall else (OVERDUE_MS + beyond_ms, 0))
    broker.run(FENCING_MS - TICK_MS)
    assert not broker.knows_of_deaths()
    broker.run(TICK_MS)
    assert broker.knows_of_deaths()


def test_a_stall_counts_before_the_tick_that_follows_it():
    broker = Broker()
    broker.run(FENCING_MS)
    broker.clock.advance(TICK_MS + OVERDUE_MS - 1)
    assert broker.knows_of_deaths()
    for _ in range(2):
        broker.clock.advance(1)
        assert not broker.knows_of_deaths()


# The other brokers.


@pytest.mark.parametrize(
    ("outcome", "if_all_respond", "unless_down"),
    [
        (9, True, True),
        (10, True, True),
        (11, False, False),
        (None, False, False),
        ("closed", False, True),
        ("silent", False, False),
    ],
)
@pytest.mark.parametrize("before", [10, "closed", "silent"])
def test_the_last_call_to_each_broker_shows_whether_the_metadata_is_current(
    before, outcome, if_all_respond, unless_down
):
    broker = Broker()
    broker.call(1, 10)
    assert not broker.peers.is_current(unless_down=True)
    broker.call(3, before)
    broker.call(3, outcome)
    assert [broker.peers.is_current(unless_down=each) for each in (False, True)] == [if_all_respond, unless_down]


def test_a_fenced_broker_is_not_reported_as_unreachable():
    broker = Broker(image_of(1, 2, 3, 4, fenced=(1,)))
    assert [each.broker_id for each in broker.peers.unfenced()] == [3, 4]
    assert [each.broker_id for each in broker.peers.others()] == [1, 3, 4]
    for each in (1, 3, 4):
        broker.fail_for(each, 2 * FENCING_MS)
    assert broker.peers.unreachable() == (3, 4)


@pytest.mark.parametrize(("newer", "older"), [(10, "silent"), ("silent", 10)])
def test_a_call_that_was_overtaken_does_not_count(newer, older):
    broker = Broker(image_of(1, 2))
    broker.call(1, newer)
    broker.call(1, older, began_ms_ago=1)
    assert broker.peers.is_current(unless_down=False) == (newer == 10)


@pytest.mark.parametrize(("duration_ms", "counts"), [(0, True), (ATTEMPT_MS + TICK_MS, True), (1251, False)])
def test_a_failure_counts_unless_this_broker_was_stalled(duration_ms, counts):
    broker = Broker(image_of(1, 2))
    broker.call(1, 10)
    broker.call(1, "silent", duration_ms)
    assert broker.peers.is_current(unless_down=True) != counts


def test_a_broker_is_unreachable_once_all_calls_have_failed_for_a_while():
    broker = Broker()
    broker.fail_for(1, FENCING_MS)
    broker.clock.advance(1)
    assert broker.peers.unreachable() == ()
    broker.call(1, "closed")
    assert broker.peers.unreachable() == (1,)
    broker.call(1, 10)
    broker.call(1, "silent")
    assert broker.peers.unreachable() == ()


def test_failures_while_a_broker_is_fenced_do_not_count_afterwards():
    broker = Broker()
    broker.fail_for(1, 2 * FENCING_MS)
    broker.image = image_of(1, 2, 3, fenced=(1,))
    assert broker.peers.unreachable() == ()
    broker.fail_for(1, 2 * FENCING_MS)
    broker.image = image_of(1, 2, 3)
    broker.fail_for(1, FENCING_MS)
    assert broker.peers.unreachable() == ()


@pytest.mark.parametrize(("offset", "is_behind"), [(None, False), (-1, False), (0, False), (1, True)])
def test_newer_metadata_counts_while_its_broker_was_heard_recently(offset, is_behind):
    broker = Broker(image_of(1, 2, offset=0))
    broker.call(1, "closed")
    assert (broker.peers.has_heard_a_broker(), broker.peers.is_behind()) == (False, False)
    broker.call(1, offset)
    broker.call(1, "closed")
    broker.clock.advance(RECENT_MS)
    assert (broker.peers.has_heard_a_broker(), broker.peers.is_behind()) == (True, is_behind)
    broker.clock.advance(1)
    assert (broker.peers.has_heard_a_broker(), broker.peers.is_behind()) == (True, False)


# The clocks.


def origins_after(broker):
    peers = broker.peers
    peers.clock.set_origins = (found := []).append
    peers.on_round([7, 8])
    assert peers.has_another_clock == bool(found[0])
    return sorted(found[0])


def hear(broker, broker_id, origin_ms):
    now_ms = broker.clock.now_ms()
    broker.peers.on_response(broker.image.brokers[broker_id], now_ms, now_ms + origin_ms, 0)


def on_machines(**machines):
    """Return an image in which each named machine has the given brokers."""
    names = {n: name for name, ids in machines.items() for n in ids}
    image = image_of(*names)
    return replace(image, brokers={n: replace(b, machine_name=names[n]) for n, b in image.brokers.items()})


def test_each_other_machine_counts_once_with_its_newest_reading():
    broker = Broker(on_machines(b=[2, 1], a=[3, 4], c=[5]))
    assert (broker.peers.has_asked, broker.peers.has_another_clock, origins_after(broker)) == (False, False, [])
    for broker_id, origin_ms in [(3, 30), (1, 10), (4, 40), (5, 50), (3, 31)]:
        broker.clock.advance(1)
        hear(broker, broker_id, origin_ms)
    assert (origins_after(broker), broker.peers.has_asked) == ([31, 50], True)


def test_old_readings_count_only_beside_fewer_than_two_recent_ones():
    broker = Broker(image_of(1, 2, 3, 4))
    for broker_id, wait_ms in [(1, 1), (3, 1), (4, RECENT_MS - 1)]:
        hear(broker, broker_id, broker_id)
        broker.clock.advance(wait_ms)
    assert (origins_after(broker), broker.peers.needs_controllers()) == ([3, 4], False)
    broker.clock.advance(1)
    assert (origins_after(broker), broker.peers.needs_controllers()) == ([1, 3, 4], True)


def test_a_controller_has_the_machine_of_the_broker_with_its_id_or_its_host():
    broker = Broker(on_machines(a=[1], b=[2], c=[3]))
    for node_id, host, origin_ms in [(1, "x", 10), (7, "host-2", 70), (8, "host-1", 80), (9, "y", 90)]:
        broker.clock.advance(1)
        broker.peers.on_controller_clock(node_id, host, broker.clock.now_ms() + origin_ms)
    assert origins_after(broker) == [80]


def test_a_broker_that_was_unregistered_is_forgotten():
    broker = Broker()
    hear(broker, 1, 10)
    broker.image = image_of(2, 3)
    assert (origins_after(broker), broker.peers.has_heard_a_broker()) == ([], False)


def test_a_clock_that_was_read_before_a_stall_is_left_out():
    broker = Broker()
    broker.call(1, 10, ATTEMPT_MS + TICK_MS + 1)
    assert broker.peers.needs_controllers()
    assert (origins_after(broker), broker.peers.has_heard_a_broker()) == ([], False)


def test_a_late_response_keeps_the_time_of_the_last_prompt_one():
    broker = Broker(image_of(1, 2))
    broker.call(1, 10)
    broker.call(1, 11, RECENT_MS)
    assert (broker.peers.is_behind(), broker.peers.is_current(unless_down=False)) == (True, False)
    broker.clock.advance(1)
    assert (broker.peers.is_behind(), broker.peers.has_heard_a_broker()) == (False, True)
