"""On a replication stream, a partition with little to send does not wait behind bulk data or a slow disk."""

from broker.quotas.backpressure import Backpressure
from broker.replication.held_acknowledgements import HeldAcknowledgements
from broker.replication.leadership import ACKS_ALL
from tests.fakes.clocks import ManualClock
from tests.unit.broker.replication.rig import WALL_MS, Stream, image, records, replica


def test_a_quiet_partition_passes_a_window_that_bulk_data_has_filled(tmp_path):
    bulk, bulk_follower, quiet, quiet_follower = (replica(tmp_path / name, each) for name in "ab" for each in (1, 2))
    quiet.partition = quiet_follower.partition = 1
    for partition in (bulk, bulk_follower, quiet, quiet_follower):
        partition.on_image(image(1, 1, isr=(1, 2)), now_ms=0)
    stream = Stream(bulk, bulk_follower, leader_id=1, follower_id=2, in_flight_bytes=200_000).follow()
    stream.leaders.append(quiet)
    stream.follower_session.follow(quiet_follower)
    stream.pump()
    for _ in range(20):
        bulk.leading().append(records("x" * 50_000), ACKS_ALL, WALL_MS)
    while stream.to_follower():
        pass
    assert bulk_follower.log.log_end_offset == 4
    bulk.leading().append(records("more"), ACKS_ALL, WALL_MS)
    quiet.leading().append(records("small"), ACKS_ALL, WALL_MS)
    assert stream.to_follower()
    assert (bulk_follower.log.log_end_offset, quiet_follower.log.log_end_offset) == (4, 1)
    stream.pump()
    assert (bulk.high_watermark, quiet.high_watermark) == (21, 1)


def test_a_follower_whose_disk_is_behind_delays_large_acknowledgements_and_keeps_their_order():
    backpressure, clock, released = Backpressure(), ManualClock(), []
    held = HeldAcknowledgements(backpressure, clock, lambda *due: released.append(due))
    assert not held.hold(1, 1_000_000, 10)
    backpressure.ms_per_byte = 0.0001
    assert held.hold(1, 1_000_000, 20)
    assert not held.hold(2, 100, 5)
    backpressure.ms_per_byte = 0
    assert held.hold(1, 100, 21)
    clock.advance(99)
    assert released == []
    clock.advance(1)
    assert released == [(1, 20), (1, 21)]
    assert not held.hold(1, 1_000_000, 30)
