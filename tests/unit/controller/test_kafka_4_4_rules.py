"""Under the rules of a cluster with nodes of 0.6.0, a controller decides as that release does."""

import pytest

from cluster.errors import KafkaError
from cluster.metadata.features import ADJUSTABLE_FEATURES, SHARE_VERSION
from cluster.metadata.records import ResourceType
from controller.config_rules import validate


@pytest.mark.parametrize(
    ("kind", "name", "value", "accepting", "refusing"),
    [
        (ResourceType.TOPIC, "remote.copy.lag.ms", "5", 11, 8),
        (ResourceType.TOPIC, "leader.replication.throttled.replicas", ",".join(["0:1"] * 2000), 11, 8),
        (ResourceType.GROUP, "streams.assignor.name", "sticky", 11, 8),
        (ResourceType.TOPIC, "internal.segment.bytes", "200", 11, 8),
        # Any value of an unknown broker key is accepted.
        (ResourceType.BROKER, "max.decompressed.message.bytes", "much", 8, 11),
        (ResourceType.BROKER, "max.incremental.fetch.session.cache.slots", "5", 8, 11),
    ],
    ids=lambda each: str(each)[:40],
)
def test_configs(kind, name, value, accepting, refusing):
    validate(accepting, kind, name, value)
    with pytest.raises(KafkaError):
        validate(refusing, kind, name, value)


def test_the_second_level_of_share_groups():
    assert [ADJUSTABLE_FEATURES[SHARE_VERSION].level_max(rules) for rules in (8, 11)] == [1, 2]
