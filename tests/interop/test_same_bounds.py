"""A key accepts the edge values that Kafka's definition of it accepts, or is listed here with the reason."""

import re
import subprocess

import pytest

from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.values import ConfigError
from tests.interop.clients import CLIENTS
from tests.interop.jvm import JAVA
from tests.interop.runs import need

pytestmark = pytest.mark.release


KEYS = {"broker": BROKER_KEYS, "topic": TOPIC_KEYS, "group": GROUP_KEYS}

#: A pattern for the kind, the key and the value -> why the value is refused.
REFUSED = {
    r"broker broker\.(heartbeat\.interval|session\.timeout)\.ms=(-\d+|[012])$": "no broker could stay in the cluster",
    r"broker replica\.lag\.time\.max\.ms=(-\d+|0)$": "no follower could stay in sync",
    r"broker group\.max\.session\.timeout\.ms=(-\d+|0)$": "no member could stay in a group",
    r"broker broker\.id=-\d+$": "no node can have such an id",
    r"broker default\.replication\.factor=(-\d+|0)$": "no topic could be created",
    r"broker \S+\.num\.partitions=\d{5,}$": "one topic has at most 10,000 partitions",
    r"broker log\.cleaner\.dedupe\.buffer\.size=(-\d+|\d{1,3})$": "no log could be compacted",
    r"(broker log\.roll\.(jitter\.)?ms|topic internal\.segment\.bytes)=(-\d+|0)$": "no segment has such a limit",
    r"\S+ \S+\.assignment\.interval\.ms=\d{5,}$": "it is above the highest maximum that a broker can be given",
    r"group share\.(delivery\.count\.limit|partition\.max\.record\.locks|record\.lock\.duration\.ms)=\d{3,}$": (
        "it is above the highest maximum that a broker can be given"
    ),
}


def is_refused(kind, name, text):
    key = KEYS[kind].get(name)
    try:
        if key is not None:
            key.parse(key.text_in_file(text))
    except ConfigError:
        return True
    return False


def test_every_value_that_only_kafka_accepts_has_a_reason():
    need(CLIENTS["console"].missing())
    lines = subprocess.run([*JAVA, "Bounds"], capture_output=True, text=True, check=True).stdout.splitlines()
    values = [line.split("\t") for line in lines]
    assert len(values) > 1000
    refused = [f"{kind} {name}={text}" for kind, name, text in values if is_refused(kind, name, text)]
    assert [each for each in refused if not any(re.match(pattern, each) for pattern in REFUSED)] == []
    assert [pattern for pattern in REFUSED if not any(re.match(pattern, each) for each in refused)] == []
