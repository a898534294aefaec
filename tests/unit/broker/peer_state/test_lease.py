"""A leader that may have been replaced during its pause holds acks=1 back, but no longer than it must."""

from dataclasses import replace

import pytest

from broker.peer_state.lease import Lease
from broker.peer_state.table import TICK_MS
from broker.replication.leadership import ACKS_ALL, PREFERRED_ELECTION_MS
from cluster.errors import ErrorCode, KafkaError
from cluster.timeouts import ATTEMPT_MS, DEFAULT_TIMEOUTS, ELECTION_MS, Timeouts
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tests.unit.broker.api.discovery.rig import Leader
from tests.unit.broker.peer_state.rig import find_all_down, image_of
from tests.unit.broker.replication.rig import WALL_MS, image, records

LEASE_MS = DEFAULT_TIMEOUTS.lease_ms


class PausedLeader(Leader):
    """The broker has just woken, and no timer has run yet."""

    def __init__(self, directory, pause_ms=LEASE_MS, state=None, lease_ms=LEASE_MS):
        super().__init__(directory, state)
        self.peers.image = lambda: image_of(1, 2, 3)
        self.peers.timeouts = Timeouts(lease_ms)
        self.lease = self.peers.lease = self.partition.leading()._lease = Lease(self.peers.timeouts)
        self.run(TICK_MS, has_controllers=True)
        self.clock.advance(pause_ms)

    def produce(self):
        """Return a function that gives the error code, or None while the response is held back."""
        data = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=records("b"))])
        result = self.send(ProduceRequest(acks=1, timeout_ms=30_000, topic_data=[data]), 9, "producer")
        responses = [result] if isinstance(result, ProduceResponse) else []
        if not responses:
            result.deliver_to(responses.append)
        return lambda: responses[0].responses[0].partition_responses[0].error_code if responses else None

    def run(self, duration_ms, *, has_controllers=False):
        for _ in range(duration_ms // TICK_MS):
            self.clock.advance(TICK_MS)
            now_ms = self.clock.now_ms()
            if has_controllers:
                self.responded_ms = now_ms
                self.lease.renew(now_ms, now_ms)
            self.overdue_ms = now_ms - self.responded_ms - 500
            self.tick()
            self.partition.leading().on_tick(now_ms)


def test_a_short_pause_delays_nothing(tmp_path):
    assert PausedLeader(tmp_path, ATTEMPT_MS).produce()() == ErrorCode.NONE


@pytest.mark.parametrize("lease_ms", [2000, 6000, 30_000])
@pytest.mark.parametrize("pause_ms", [2000, 5000, 40_000])
@pytest.mark.parametrize("is_replaced", [False, True])
def test_an_election_during_a_pause_loses_no_write_with_any_lease(tmp_path, lease_ms, pause_ms, is_replaced):
    leader = PausedLeader(tmp_path, pause_ms, lease_ms=lease_ms)
    before_timers = leader.produce()
    leader.run(2 * TICK_MS, has_controllers=True)
    after_timers = leader.produce()
    if is_replaced:
        leader.partition.on_image(image(2, 5), 0)
    else:
        leader.run(ELECTION_MS, has_controllers=True)
    assert before_timers() == after_timers() == (ErrorCode.NOT_LEADER_OR_FOLLOWER if is_replaced else ErrorCode.NONE)


def test_a_write_is_acknowledged_once_every_successor_has_it(tmp_path):
    leader = PausedLeader(tmp_path)
    outcome = leader.produce()
    for follower in (2, 3):
        assert outcome() is None
        leader.partition.leading().on_follower_end_offset(follower, 100 + follower, 2, 0)
    assert outcome() == ErrorCode.NONE


def test_a_controller_that_has_paused_too_cannot_confirm_a_replaced_leader(tmp_path):
    leader = PausedLeader(tmp_path)
    leader.run(ELECTION_MS // 2, has_controllers=True)
    outcome = leader.produce()
    leader.partition.on_image(image(2, 5), 0)
    assert outcome() == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("has_controllers", [False, True])
def test_a_silent_follower_delays_writes_only_for_a_while(tmp_path, has_controllers):
    leader = PausedLeader(tmp_path)
    leader.partition.leading().role.on_followed(2, lambda: 1)
    outcome = leader.produce()
    leader.run(LEASE_MS + ELECTION_MS + TICK_MS, has_controllers=has_controllers)
    assert outcome() == leader.produce()() == ErrorCode.NONE
    leader.clock.advance(LEASE_MS)
    assert leader.produce()() is None


def test_a_leader_that_wakes_behind_a_cut_acknowledges_nothing(tmp_path):
    leader = PausedLeader(tmp_path, 0)
    find_all_down(leader.peers)
    leader.run(TICK_MS)
    leader.clock.advance(LEASE_MS)
    outcome = leader.produce()
    leader.run(LEASE_MS + TICK_MS)
    assert outcome() == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_the_last_node_alive_goes_on_with_acks_1(tmp_path):
    leader = PausedLeader(tmp_path)
    find_all_down(leader.peers)
    for _ in range(40):
        outcome = leader.produce()
        leader.run(TICK_MS)
        assert outcome() == ErrorCode.NONE
    with pytest.raises(KafkaError):
        leader.partition.leading().append(records("c"), ACKS_ALL, WALL_MS)


@pytest.mark.parametrize(
    ("events", "is_served"),
    [
        ("respond close fail", True),
        ("respond close fail stall fail", True),
        ("respond close fail stall", False),
        ("respond close respond fail", False),
        ("respond wait close fail", False),
        ("respond tick close respond-late fail", True),
        ("respond close tick tick respond-late fail", False),
        ("respond stall close fail", False),
        ("respond close open fail", False),
        ("respond fail", False),
    ],
)
def test_silent_followers_are_dead_only_if_they_closed_their_streams_within_the_lease(tmp_path, events, is_served):
    leader = PausedLeader(tmp_path, 0)
    peers, clock = leader.peers, leader.clock
    actions = {
        "respond": lambda broker: peers.on_response(broker, clock.now_ms(), WALL_MS, 10),
        "respond-late": lambda broker: peers.on_response(broker, clock.now_ms() - 2 * TICK_MS, WALL_MS, 10),
        "tick": lambda _: None,
        "open": lambda broker: peers.on_stream_opened(broker.broker_id),
        "close": lambda broker: peers.on_stream_broken(broker.broker_id),
        "fail": lambda broker: peers.on_failure(broker, clock.now_ms(), is_port_closed=False),
        "wait": lambda _: leader.run(LEASE_MS // 2),
        "stall": lambda _: clock.advance(LEASE_MS),
    }
    for event in events.split():
        for broker in peers.unfenced():
            actions[event](broker)
        leader.run(TICK_MS)
    leader.run(2 * LEASE_MS + ELECTION_MS)
    outcome = leader.produce()
    leader.run(LEASE_MS)
    assert (outcome() == ErrorCode.NONE) == is_served


def test_a_write_waits_while_the_preferred_replica_is_about_to_take_over(tmp_path):
    leader = PausedLeader(tmp_path, 0, replace(image(1, 4), replicas=(2, 1, 3), isr=(1, 3)))
    leadership, now_ms = leader.partition.leading(), leader.clock.now_ms()
    leadership.on_follower_end_offset(2, 102, 1, now_ms)
    assert leadership.decide_isr(now_ms, lambda *_: True, {})
    outcome = leader.produce()
    assert outcome() is None
    leader.run(PREFERRED_ELECTION_MS, has_controllers=True)
    assert outcome() == ErrorCode.NONE
