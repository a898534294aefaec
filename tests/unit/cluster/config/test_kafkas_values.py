"""Values in a node's file that Kafka accepts, although they are outside the bounds that make sense."""

import pytest

from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import LONG_MAX, ConfigError


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("group.min.session.timeout.ms", "0", 1),
        ("log.flush.interval.ms", "-1", LONG_MAX),
        ("log.flush.interval.ms", "0", 0),
        ("offset.metadata.max.bytes", "-1", 0),
        ("replica.selector.class", "", ""),
        ("sasl.oauthbearer.clock.skew.seconds", "-1", 0),
        ("ssl.keystore.type", "", ""),
        ("ssl.truststore.type", "", ""),
    ],
)
def test_a_file_may_have_the_value(name, text, value):
    assert BrokerProperties.of({name: text}).get(name) == value


def test_the_controllers_still_refuse_what_earlier_releases_refuse():
    with pytest.raises(ConfigError, match="at least 0"):
        BROKER_KEYS["log.flush.interval.ms"].parse("-1")
