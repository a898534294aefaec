"""The defaults of a share group that depend on the brokers' settings or on the group's name. No I/O.

Differs from Kafka, where by default a group skips the records that precede it, retries at once, drops a record that
keeps failing, and delivers aborted records.
"""

import re
from collections.abc import Mapping
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.resource_keys import GROUP_KEYS
from cluster.metadata.topic_names import NAME_CHARS_MAX

KAFKA_DEFAULTS_ENABLE: Final = "blumfeld.share.kafka.defaults.enable"
DEAD_LETTER_TOPIC: Final = "errors.deadletterqueue.topic.name"
DEAD_LETTER_PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
DEAD_LETTER_COPY: Final = "errors.deadletterqueue.copy.record.enable"
DEAD_LETTER_OPT_IN: Final = "errors.deadletterqueue.group.enable"
DEAD_LETTER_AUTO_CREATE: Final = "errors.deadletterqueue.auto.create.topics.enable"
#: A compacted topic would refuse a dead letter without a key, and the brokers' retention would delete failed jobs.
DEAD_LETTER_CONFIGS: Final = {
    DEAD_LETTER_OPT_IN: "true",
    "cleanup.policy": "delete",
    "retention.ms": "-1",
    "retention.bytes": "-1",
}

_KAFKA_DEFAULTS: Final = {
    "share.auto.offset.reset": "latest",
    "share.isolation.level": "read_uncommitted",
    "blumfeld.share.retry.delay.ms": "0",
    DEAD_LETTER_TOPIC: "",
    DEAD_LETTER_COPY: "false",
}


def group_default(properties: BrokerProperties, group_id: str, name: str) -> str | None:
    """Return the value of a key without a broker key, for a group that does not set it."""
    if name in _KAFKA_DEFAULTS and properties.boolean(KAFKA_DEFAULTS_ENABLE):
        return _KAFKA_DEFAULTS[name]
    if name == DEAD_LETTER_TOPIC:
        # Two groups may get the same topic, which is harmless because each dead letter names its group.
        return (_default_prefix(properties) + re.sub(r"[^a-zA-Z0-9._-]", "-", group_id))[:NAME_CHARS_MAX]
    return GROUP_KEYS[name].default


def with_dead_letter_configs(
    properties: BrokerProperties, topic: str, configs: Mapping[str, str], *, is_named_by_a_group: bool = False
) -> Mapping[str, str]:
    """Return the configs of a new topic, completed if the brokers would create that topic for dead letters."""
    # An empty prefix allows all names, so it identifies no topic.
    is_allowed = topic.startswith(properties.string(DEAD_LETTER_PREFIX) or "")
    is_meant = topic.startswith(_default_prefix(properties)) or (is_named_by_a_group and is_allowed)
    return {**DEAD_LETTER_CONFIGS, **configs} if is_meant and properties.boolean(DEAD_LETTER_AUTO_CREATE) else configs


def _default_prefix(properties: BrokerProperties) -> str:
    return properties.string(DEAD_LETTER_PREFIX) or "dlq."
