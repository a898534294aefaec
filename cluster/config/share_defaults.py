"""The defaults of a share group that depend on the brokers' settings or on the group's name. No I/O.

Differs from Kafka, where by default a group skips the records that precede it, retries at once, drops a record that
keeps failing, and delivers aborted records.
"""

import re
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.resource_keys import GROUP_KEYS
from cluster.metadata.topic_names import NAME_CHARS_MAX

DEAD_LETTER_TOPIC: Final = "errors.deadletterqueue.topic.name"
DEAD_LETTER_PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"

_KAFKA_DEFAULTS: Final = {
    "share.auto.offset.reset": "latest",
    "share.isolation.level": "read_uncommitted",
    "blumfeld.share.retry.delay.ms": "0",
    DEAD_LETTER_TOPIC: "",
}


def group_default(properties: BrokerProperties, group_id: str, name: str) -> str | None:
    """Return the value of a key without a broker key, for a group that does not set it."""
    if name in _KAFKA_DEFAULTS and properties.boolean("blumfeld.share.kafka.defaults.enable"):
        return _KAFKA_DEFAULTS[name]
    if name == DEAD_LETTER_TOPIC:
        # Two groups may get the same topic, which is harmless because each dead letter names its group.
        prefix = properties.string(DEAD_LETTER_PREFIX) or "dlq."
        return (prefix + re.sub(r"[^a-zA-Z0-9._-]", "-", group_id))[:NAME_CHARS_MAX]
    return GROUP_KEYS[name].default
