"""Each check that runs in production reports a planted bug, and changes nothing that the code does."""

from dataclasses import replace

import pytest

from broker.coordinator.transactions import shard
from broker.coordinator.transactions.transaction import State
from broker.share.window import DeliveryWindow
from cluster.diagnostics import invariants
from cluster.metadata.commands import CommandEnvelope, FenceBroker
from cluster.metadata.image import PartitionImage
from cluster.metadata.serde import codec
from tests.unit.broker.coordinator.transactions.rig import PARTITIONS, ShardRig
from tests.unit.broker.replication.rig import image, leader
from tests.unit.broker.share.windows import ACCEPT, acknowledge, acquire, window_of
from tests.unit.controller.world import World


@pytest.fixture
def violations():
    strict, found = invariants.listeners[:], []
    invariants.listeners[:] = [found.append]
    yield found
    invariants.listeners[:] = strict


def test_a_violation_fails_an_ordinary_test():
    with pytest.raises(AssertionError, match="an invariant is violated: planted"):
        invariants.report_violation("planted")


@pytest.mark.parametrize(
    ("wrong", "expected"),
    [
        ({"leader": 1}, "t/0 has the leader 1, which is not in its ISR (2, 3)"),
        ({"elr": (3,)}, "t/0 has the ISR (2, 3) and the ELR (3,), which are not disjoint parts of (1, 2, 3)"),
        ({"isr": (2, 9)}, "t/0 has the ISR (2, 9) and the ELR (), which are not disjoint parts of (1, 2, 3)"),
        ({"leader_epoch": 0}, "t/0 has the leader 2 in epoch 0, after the leader 1 in epoch 0"),
    ],
)
def test_a_wrong_election(violations, monkeypatch, wrong, expected):
    world, changed = World(), PartitionImage.changed
    world.start(1, 2, 3)
    world.create("t", (1, 2, 3))
    monkeypatch.setattr(PartitionImage, "changed", lambda self, record: replace(changed(self, record), **wrong))
    fence = CommandEnvelope(
        stamp=world.stamp(), command=FenceBroker(broker_id=1, broker_epoch=world.epoch(1), reason="")
    )
    world.machine.apply(world.index + 1, 1, codec(CommandEnvelope).encode(fence))
    assert violations == [expected]
    assert world.image.brokers[1].fenced


def test_a_leader_epoch_that_decreases(violations, tmp_path):
    partition = leader(tmp_path)
    partition.on_image(image(2, 5), now_ms=1)
    partition.on_image(image(3, 4), now_ms=2)
    assert [each.partition(" ")[2] for each in violations] == ["has the leader epoch 4 after 5"]
    assert partition.role.leader_epoch == 4


def test_a_held_record_that_is_acquired_again(violations, monkeypatch):
    window = window_of()
    acquire(window, "a", 2)
    monkeypatch.setattr(DeliveryWindow, "_is_acquirable", lambda self, offsets: True)
    (acquired,), _ = window.acquire("b", 0, 1, 0)
    assert (acquired.first_offset, acquired.last_offset, acquired.delivery_count) == (0, 1, 2)
    assert violations == ["a queue's offsets 0 to 1 are acquired in the state ACQUIRED"]


def test_an_accepted_record_that_is_released(violations, monkeypatch):
    window = window_of()
    acquire(window, "a", 2)
    acknowledge(window, "a", (1, 1, ACCEPT))
    monkeypatch.setattr(DeliveryWindow, "_held", lambda self: self._ranges)
    window.release_member("a", 0)
    assert violations == ["a queue's offsets 1 to 1 change from ACKNOWLEDGED to AVAILABLE"]


@pytest.mark.parametrize("lost", [0, 1, 2])
def test_a_gap_in_a_window(violations, lost):
    window = window_of()
    for member in "abc":
        acquire(window, member, 2)
    del window._ranges[lost]
    window.acquire("d", 0, 5, 0)
    assert violations == ["a queue's window from offset 0 has a gap among the offsets 0 to 5"]


@pytest.mark.parametrize(
    ("step", "wrong", "expected"),
    [
        ("completed", {"state": State.COMPLETE_ABORT}, "changes from PrepareCommit to CompleteAbort"),
        ("ended", {"state": State.COMPLETE_COMMIT}, "changes from Ongoing to CompleteCommit"),
        ("ended", {"partitions": frozenset(PARTITIONS[:1])}, "loses partitions before their markers are written"),
        ("completed", {"producer_epoch": 0}, "has the producer epoch 0 after 1"),
    ],
)
def test_a_wrong_step_of_a_transaction(violations, monkeypatch, step, wrong, expected):
    rig, right = ShardRig(), getattr(shard, step)
    monkeypatch.setattr(shard, step, lambda *arguments, **options: replace(right(*arguments, **options), **wrong))
    rig.join(producer := rig.begin(), *PARTITIONS)
    assert rig.end(producer, commit=True).code is None
    if rig.markers.decided:
        rig.complete()
    assert violations == [f"the transaction of 'tx' {expected}"]
