"""The keys of the retry delay, which a controller of release 0.3.0 would refuse while a newer one accepts them."""

import pytest

from cluster.errors import KafkaError
from cluster.metadata.records import ResourceType
from cluster.metadata.releases import CURRENT
from controller.config_rules import validate


@pytest.mark.parametrize("name", ["blumfeld.share.retry.delay.ms", "blumfeld.share.retry.delay.max.ms"])
def test_the_retry_delay_is_refused_under_the_rules_of_a_mixed_cluster(name):
    validate(CURRENT.rules, ResourceType.GROUP, name, "1000")
    with pytest.raises(KafkaError, match=r"every node runs 0\.4\.0"):
        validate(5, ResourceType.GROUP, name, "1000")
