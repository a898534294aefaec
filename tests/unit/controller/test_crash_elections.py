"""After crashes, no committed record is lost that any replica still has, and no partition waits without need."""

from itertools import permutations, product

import pytest

from cluster.ids import TopicPartition, Uuid
from cluster.metadata.commands import ElectionType, ElectLeaders, FailedBroker, FenceBroker
from cluster.metadata.image import PartitionImage
from cluster.metadata.log_ends import BrokerLogs, LogEnd, LogReport
from cluster.metadata.records import NO_LEADER, RecoveryState
from controller.crash_elections import awaited_replicas, leader_after_crash
from tests.unit.controller.world import World

NODES = (1, 2, 3)
WAYS = ("stop", "kill", "power", "disk")
#: The replicas of a group fail at the same time.
FAILURE_ORDERS = (((1, 2, 3),), ((1,), (2, 3)), ((1, 2), (3,)), ((1,), (2,), (3,)))


def report(end_offset, starts=None, high_watermark=0, **fields):
    starts = {0: 0} if starts is None else starts
    end = LogEnd(last_epoch=max(starts, default=-1), end_offset=end_offset, high_watermark=high_watermark)
    fields = {"topic_id": Uuid(bytes(16)), "partition": 0, "leader_epoch": 9, **fields}
    return LogReport(end=end, epochs=tuple(starts), epoch_start_offsets=tuple(starts.values()), **fields)


def crashed(*eligible):
    return PartitionImage(
        replicas=NODES, isr=(), leader=NO_LEADER, leader_epoch=9, partition_epoch=9, last_known_elr=eligible
    )


class Outage:
    """The real controller, and a model of three logs. `syncs` is "never", "after failover" or "always"."""

    def __init__(self, replicas=NODES, min_isr=2, syncs="never"):
        self.world = World(min_insync_replicas=min_isr)
        self.world.start(*NODES)
        self.topic_id = self.world.create("t", replicas).topic_id
        self.min_isr, self.syncs = min_isr, syncs
        self.ends, self.synced = dict.fromkeys(NODES, 0), {node: node for node in NODES}
        self.outdated, self.flushed = dict.fromkeys(NODES, ()), set(NODES if syncs == "always" else ())

    @property
    def partition(self):
        return self.world.partition("t")

    def fail(self, nodes, ways):
        """Commit records if the ISR allows that, and then take `nodes` down."""
        isr = self.partition.isr
        for node in isr:
            if self.syncs != "never" and len(isr) < len(NODES):
                self.synced[node], self.outdated[node] = self.ends[node], tuple(set(NODES) - set(isr))
            self.ends[node] += 10 * (len(isr) >= self.min_isr)
        for node in nodes:
            if ways[node] == "disk":
                self.ends[node], self.outdated[node] = 0, ()
                self.flushed.discard(node)
            elif ways[node] == "power" and node not in self.flushed:
                self.ends[node] = self.synced[node]
        first, *others = ({"broker_id": node, "broker_epoch": self.world.epoch(node), "reason": ""} for node in nodes)
        self.world.do(FenceBroker(**first, others=tuple(FailedBroker(**each) for each in others)))

    def start(self, node, way, high_watermark=0):
        self.world.restart(node, 2, clean=way == "stop", directory=int(way == "disk"))
        self.world.unfence(node)
        self.elect(high_watermark)

    def elect(self, high_watermark=0, *, by_operator=False):
        def logs(node):
            fields = {"topic_id": self.topic_id, "leader_epoch": self.partition.leader_epoch}
            fields |= {"is_flushed": node in self.flushed, "outdated_replicas": self.outdated[node]}
            reports = (report(self.ends[node], None, high_watermark, **fields),)
            return BrokerLogs(broker_id=node, broker_epoch=self.world.epoch(node), reports=reports)

        live = tuple(logs(node) for node in NODES if self.world.image.brokers[node].active)
        self.world.do(
            ElectLeaders(
                election=ElectionType.UNCLEAN,
                partitions=(TopicPartition("t", 0),),
                logs=live,
                only_where_allowed=not by_operator,
            )
        )


@pytest.mark.long
@pytest.mark.parametrize("syncs", ["never", "after failover", "always"])
@pytest.mark.parametrize("min_isr", [1, 2])
def test_every_way_and_order_of_going_down_and_coming_back_keeps_what_any_replica_has(min_isr, syncs):
    for case in product(product(WAYS, repeat=3), FAILURE_ORDERS, permutations(NODES)):
        ways, groups, order = dict(zip(NODES, case[0], strict=True)), case[1], case[2]
        outage = Outage(order, min_isr, syncs)
        for nodes in groups:
            outage.fail(nodes, ways)
        kept = {node for node in outage.partition.last_eligible if ways[node] != "disk"}
        assert set(groups[-1]) <= set(outage.partition.last_eligible), case
        for count, node in enumerate(order, 1):
            outage.start(node, ways[node])
            leader = outage.partition.leader
            if leader != NO_LEADER:
                assert outage.ends[leader] == max(outage.ends.values()), case
                assert outage.partition.recovery_state is RecoveryState.RECOVERED, case
            else:
                assert count < 3 or not kept, case
                assert syncs != "always" or len(kept.intersection(order[:count])) < 2, case


def power_cut(syncs, *returning, high_watermark=0):
    outage = Outage(syncs=syncs)
    outage.fail(NODES, dict.fromkeys(NODES, "power"))
    for node in returning:
        outage.start(node, "power", high_watermark)
    return outage


def test_the_operator_ends_the_wait_for_an_absent_replica():
    outage = power_cut("never", 1, 2)
    assert outage.partition.leader == NO_LEADER
    outage.elect(by_operator=True)
    assert (outage.partition.leader, outage.partition.last_eligible) == (2, ())


def test_an_election_counts_as_unclean_if_records_are_known_to_be_lost():
    assert power_cut("never", *NODES, high_watermark=3).partition.recovery_state is RecoveryState.RECOVERED
    assert power_cut("never", *NODES, high_watermark=4).partition.recovery_state is RecoveryState.RECOVERING


def test_the_other_replicas_stay_eligible_until_the_new_leader_can_commit():
    outage = power_cut("always", 1, 2)
    assert (outage.partition.isr, outage.partition.last_eligible) == ((1,), (2, 3))
    outage.world.alter("t", (1, 2))
    assert outage.partition.last_eligible == ()


@pytest.mark.parametrize(
    ("eligible", "first", "second", "leader"),
    [
        ((1,), report(60, {3: 0}), report(51, {3: 0, 4: 50}), 1),
        ((1,), report(60, {3: 0}), report(71, {3: 0, 4: 50, 5: 70}), 1),
        ((1,), report(15, {2: 0}), report(71, {2: 0, 3: 20, 4: 50, 5: 70}), 2),
        ((1,), report(15, {2: 0}), report(71, {5: 70}), 2),
        ((1,), report(0, {}), report(5), 2),
        ((1, 2), report(60, {3: 0}), report(51, {3: 0, 4: 50}), 2),
        ((1, 2), report(60, {3: 0}, 60), report(51, {3: 0, 4: 50}), 1),
        ((1, 2), report(90), report(100, {}, 100), 2),
        ((1, 2), report(60, has_corrupt_end=True), report(60), 2),
    ],
)
def test_a_later_epoch_wins_only_if_its_log_cannot_lack_committed_records(eligible, first, second, leader):
    assert leader_after_crash(crashed(*eligible), {1: first, 2: second, 3: report(0, {})}) == leader


@pytest.mark.parametrize(
    ("eligible", "reports", "awaited"),
    [
        ((1, 2), {1: {}, 2: {}}, (3,)),
        ((1, 2), {1: {"outdated_replicas": (3,)}, 2: {}}, ()),
        ((1,), {1: {}, 2: {"outdated_replicas": (3,), "is_flushed": True}}, (3,)),
        ((1, 3), {1: {"outdated_replicas": (3,)}, 2: {}}, (3,)),
        (NODES, {1: {"is_flushed": True}}, (2, 3)),
        ((1, 3), {1: {"is_flushed": True}, 2: {}}, (3,)),
        (NODES, {each: {"is_flushed": True} for each in (1, 2)}, ()),
    ],
)
def test_only_the_sync_state_of_an_eligible_replica_shortens_the_wait(eligible, reports, awaited):
    assert awaited_replicas(crashed(*eligible), {node: report(5, **each) for node, each in reports.items()}) == awaited
