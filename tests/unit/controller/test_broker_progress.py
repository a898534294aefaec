"""Brokers as observers of the metadata log."""

from cluster.ids import ZERO_UUID
from cluster.metadata.messages import Heartbeat
from controller.broker_progress import BrokerProgress
from tests.unit.broker.api.rig import cluster_image


def test_a_broker_that_lags_shows_its_offset_and_when_it_was_last_caught_up():
    progress = BrokerProgress()
    for wall_ms, offset, applied in ((100, 5, {3: 5}), (200, 8, {1: 8, 2: 8, 3: 5, 4: 8})):
        image = cluster_image(offset=offset)
        for broker_id, each in applied.items():
            heartbeat = Heartbeat(broker_id=broker_id, incarnation_id=ZERO_UUID, broker_epoch=1, applied_offset=each)
            progress.on_heartbeat(heartbeat, image, wall_ms)
    # Node 1 is a controller too, and broker 4 is not registered. Entries 9 and 10 did not change the image.
    observers = progress.observers(image, applied_index=10, controllers={1})
    found = [(each.voter_id, each.log_end_offset, each.heard_ms, each.caught_up_ms) for each in observers]
    assert found == [(2, 11, 200, 200), (3, 6, 200, 100)]
