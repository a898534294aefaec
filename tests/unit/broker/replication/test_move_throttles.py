"""Only the new replicas of automatic moves are throttled, at the rate of automatic balancing."""

from dataclasses import replace

from broker.replication.move_throttles import MoveThrottles
from cluster.config.properties import BrokerProperties
from tests.unit.broker.api.rig import cluster_image, partition_image

RATE = "blumfeld.balance.bytes.per.second"


def moving_to_3(leader, *, automatic=True):
    state = partition_image(leader, replicas=(leader, 3, 4), isr=(leader,))
    return replace(state, adding_replicas=(3,), removing_replicas=(4,), is_automatic_move=automatic)


def rates(throttles, partition, follower):
    return [bucket.rate for bucket in throttles.buckets_for("t", partition, follower)]


def test_the_rate_is_split_among_the_leaders_of_a_receiver_and_follows_the_metadata():
    throttles = MoveThrottles(BrokerProperties.of({RATE: "1000"}))
    topics = {"t": [moving_to_3(1), moving_to_3(2), moving_to_3(1, automatic=False)]}
    throttles.on_image(cluster_image(topics))
    assert rates(throttles, 0, 3) == [1000, 500]
    assert rates(throttles, 0, 4) == rates(throttles, 2, 3) == []
    for dynamic, expected in (("60", [60, 30]), ("0", []), ("stored by an earlier release", [1000, 500])):
        throttles.on_image(cluster_image(topics, broker_configs={"": {RATE: dynamic}}))
        assert rates(throttles, 0, 3) == expected
    throttles.on_image(cluster_image({"t": [moving_to_3(1, automatic=False)]}))
    assert rates(throttles, 0, 3) == []
