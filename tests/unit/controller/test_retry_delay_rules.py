"""The keys of the retry delay, which a controller of release 0.3.0 would refuse while a newer one accepts them."""

import pytest

from cluster.errors import KafkaError
from cluster.metadata.records import ResourceType
from controller.config_rules import validate
from controller.rule_versions import RULES


@pytest.mark.parametrize("name", ["blumfeld.share.retry.delay.ms", "blumfeld.share.retry.delay.max.ms"])
def test_the_retry_delay_is_refused_under_the_rules_of_a_mixed_cluster(name):
    validate(RULES, ResourceType.GROUP, name, "1000")
    with pytest.raises(KafkaError, match="every broker"):
        validate(5, ResourceType.GROUP, name, "1000")
