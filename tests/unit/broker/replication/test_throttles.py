"""Which replicas are throttled, and at what rate (KIP-73)."""

from broker.quotas.token_bucket import TokenBucket
from broker.replication.throttles import Throttles
from tests.unit.broker.api.rig import cluster_image, partition_image

RATES = {
    "1": {"leader.replication.throttled.rate": "1000"},
    "3": {"follower.replication.throttled.rate": "600"},
}


def _rates(throttles: Throttles, topic: str, partition: int, follower: int) -> list[float]:
    return [share.rate for share in throttles.buckets_for(topic, partition, follower)]


def _image(leader_list: str, follower_list: str, **more):
    """Return an image in which broker 3 has to catch up with brokers 1 and 2."""
    partitions = [partition_image(leader, replicas=(leader, 3), isr=(leader,)) for leader in (1, 2)]
    lists = {
        "leader.replication.throttled.replicas": leader_list,
        "follower.replication.throttled.replicas": follower_list,
    }
    return cluster_image({"t": partitions, "u": partitions}, topic_configs={"t": lists}, broker_configs=RATES, **more)


def test_both_throttles_apply_and_the_follower_rate_is_split_among_its_leaders():
    throttles = Throttles(1)
    throttles.on_image(_image("0:1", "0:3,1:3"))
    assert _rates(throttles, "t", 0, 3) == [1000, 300]
    assert _rates(throttles, "t", 0, 2) == [1000]
    assert _rates(throttles, "t", 1, 3) == [300]
    assert _rates(throttles, "u", 0, 3) == []


def test_a_wildcard_matches_every_replica():
    throttles = Throttles(1)
    throttles.on_image(_image("*", "*"))
    assert _rates(throttles, "t", 1, 3) == [1000, 300]


def test_a_deficit_survives_other_config_changes_and_is_reset_with_the_replica_lists():
    throttles = Throttles(1)
    throttles.on_image(_image("0:1", ""))
    (share,) = throttles.buckets_for("t", 0, 3)
    share.use(5000, 0)
    throttles.on_image(_image("0:1", "1:3"))
    assert throttles.buckets_for("t", 0, 3) == (share,)
    throttles.on_image(cluster_image({}, broker_configs=RATES))
    assert throttles.buckets_for("t", 0, 3) == ()
    throttles.on_image(_image("0:1", ""))
    assert throttles.buckets_for("t", 0, 3)[0].deficit_ms(0) == 0


def test_a_higher_rate_refills_the_deficit_sooner():
    bucket = TokenBucket(10, burst_ms=0)
    assert bucket.use(1000, 0) == 100_000
    bucket.set_rate(1000)
    assert bucket.deficit_ms(400) == 600
