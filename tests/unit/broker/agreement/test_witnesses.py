"""When a broker may remove records, and by which clocks."""

from types import SimpleNamespace

import pytest

from broker.agreement.settings import AgreedSettings
from broker.agreement.witnesses import Witnesses
from broker.peer_state.table import RECENT_MS
from cluster.config.properties import BrokerProperties
from cluster.ids import Endpoint
from cluster.metadata.releases import CURRENT
from tests.unit.broker.peer_state.rig import peer_table

DAY_MS = 86_400_000
NOW = 1000 * DAY_MS
REPLICATED, SINGLE = SimpleNamespace(replicas=(1, 2)), SimpleNamespace(replicas=(1,))


class Node:
    """Broker 1. `machines` has the machine of each registered broker."""

    def __init__(self, machines, own_node=(1,)):
        brokers = {
            n: SimpleNamespace(broker_id=n, machine=m, node_endpoint=Endpoint(m, 1), feature_level_max=CURRENT.level)
            for n, m in machines.items()
        }
        self.image = SimpleNamespace(brokers=brokers, offset=10)
        self.now_ms, self.skew_ms, self.is_short_of_space = 0, 0, False
        host = SimpleNamespace(
            now_ms=lambda: self.now_ms,
            wall_ms=lambda: NOW + self.now_ms + self.skew_ms,
            sleep_ms=None,
            call_later_ms=None,
        )
        self.peers = peer_table(host, lambda: self.image)
        self.settings = AgreedSettings(1, BrokerProperties.of({}))
        self.witnesses = Witnesses(
            peers=self.peers,
            own_node=own_node,
            settings=self.settings,
            is_short_of_space=lambda: self.is_short_of_space,
        )

    def hear(self, *broker_ids, skew_ms=0, offset=10):
        for each in broker_ids:
            self.peers.on_response(self.image.brokers[each], self.now_ms, NOW + self.now_ms + skew_ms, offset)
            self.settings.on_file(each, self.settings.own_file)
        self.peers.on_round(())

    def removes(self):
        """Return whether replicated records may be removed. Coordinators must follow the same rule."""
        may_remove = self.witnesses.time_for(REPLICATED) is not None
        assert bool(self.witnesses.expiry_wall_ms(NOW)) == may_remove
        return may_remove

    def skews(self):
        return tuple(each - NOW - self.now_ms for each in self.witnesses.time_for(SINGLE))


def test_nothing_is_removed_before_the_first_round_and_then_only_unreplicated_records():
    node = Node({1: "a", 2: "b"})
    assert node.witnesses.time_for(SINGLE) is None
    node.hear()
    assert (node.skews(), node.removes(), node.witnesses.time_for(None)) == ((0, 0), False, None)


def test_the_only_broker_needs_no_round():
    assert Node({1: "a"}).removes()


@pytest.mark.parametrize(
    ("machines", "own_node", "heard", "removes"),
    [
        ({1: "a", 2: "b", 3: "c"}, [1], [2], True),
        ({1: "a", 2: "a", 3: "a"}, [1], [2], True),
        ({1: "a", 2: "a", 3: "b"}, [1], [2], False),
        ({1: "a", 1001: "a", 2: "a"}, [1, 1001], [1001], False),
        ({1: "a", 1001: "a"}, [1, 1001], [], True),
    ],
    ids=["another machine", "one machine", "the same machine", "the same node", "one node"],
)
def test_a_witness_is_of_another_node_and_machine_if_there_is_one(machines, own_node, heard, removes):
    node = Node(machines, own_node)
    node.hear(*heard)
    assert node.removes() == removes


def test_the_file_of_the_same_node_and_the_clock_of_a_controller_are_no_witness():
    node = Node({1: "a", 1001: "a", 2: "b"}, [1, 1001])
    node.hear(1001)
    node.peers.on_controller_clock(2, "b", NOW + node.now_ms)
    assert not node.removes()


@pytest.mark.parametrize("exit", ["space", "unregistered"])
def test_the_wait_for_a_witness_has_exits(exit):
    node = Node({1: "a", 2: "b"})
    node.hear()
    if exit == "space":
        node.is_short_of_space = True
    else:
        del node.image.brokers[2]
    assert node.removes()


def test_a_witness_that_is_down_goes_on_counting_and_its_clock_too():
    node = Node({1: "a", 2: "b"})
    node.hear(2)
    node.now_ms, node.skew_ms = DAY_MS, 8 * DAY_MS
    node.hear()
    assert (node.removes(), node.skews()) == (True, (0, 8 * DAY_MS))
    assert node.witnesses.expiry_wall_ms(NOW + 9 * DAY_MS) == NOW + DAY_MS


def test_controllers_outvote_the_wrong_clock_of_a_broker_that_is_down():
    node = Node({1: "a", 2: "b"})
    node.hear(2, skew_ms=DAY_MS)
    assert not node.peers.needs_controllers()
    node.now_ms += RECENT_MS + 1
    assert (node.peers.needs_controllers(), node.skews()) == (True, (0, DAY_MS))
    node.peers.on_controller_clock(3, "c", NOW + node.now_ms)
    node.peers.on_round([3])
    assert node.skews() == (0, 0)


def test_a_controller_on_this_machine_is_no_second_clock():
    node = Node({1: "a", 2: "b"})
    node.skew_ms = DAY_MS
    node.peers.on_controller_clock(3, "a", NOW + DAY_MS)
    node.peers.on_controller_clock(4, "c", NOW)
    node.peers.on_round([3, 4])
    assert node.skews() == (0, DAY_MS)


def test_newer_metadata_of_a_witness_stops_removals_while_it_is_recent():
    node = Node({1: "a", 2: "b"})
    node.hear(2, offset=11)
    assert (node.removes(), node.witnesses.time_for(SINGLE)) == (False, None)
    node.now_ms += RECENT_MS + 1
    assert node.removes()


def test_a_refusal_is_final_only_after_a_response_or_without_other_replicas():
    node = Node({1: "a", 2: "b"})
    assert [node.witnesses.can_refuse_alone(each) for each in (REPLICATED, SINGLE)] == [False, True]
    node.hear(2)
    assert node.witnesses.can_refuse_alone(REPLICATED)
