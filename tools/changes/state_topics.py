"""The topics that hold the state of a cluster or of its schema registry, and the changes that they refuse. No I/O."""

from collections.abc import Mapping
from typing import Final

from cluster.config.values import ConfigError
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SCHEMAS, SHARE_GROUP_STATE, TRANSACTION_STATE

#: What each topic holds, and what its loss means.
STATE_TOPICS: Final = {
    CONSUMER_OFFSETS: "the offsets of all groups: they would be lost",
    TRANSACTION_STATE: "the states of all transactions: they would be lost",
    SHARE_GROUP_STATE: "the delivery state of all share groups: they would be lost",
    SCHEMAS: "all schemas of the registry: they would be lost, and the records that use them could not be decoded",
}


def check_growing(topic: str) -> None:
    """Raises ConfigError."""
    if topic in STATE_TOPICS:
        raise ConfigError(f"{topic} is an internal topic: with more partitions, the state that it holds is lost")


def check_erasing(topic: str) -> None:
    """Raises ConfigError."""
    if topic in STATE_TOPICS:
        raise ConfigError(f"{topic} holds {STATE_TOPICS[topic]}")


def check_cleanup(topic: str, changes: Mapping[str, str | None]) -> None:
    """Raise ConfigError if the settings would let the brokers remove state. None stands for the cluster's default."""
    # Apache Kafka never compacts the state of share groups. Its coordinator deletes the records that it has replaced.
    safe: dict[str, str | None] = {"cleanup.policy": "compact"}
    if topic == SHARE_GROUP_STATE:
        safe = {"cleanup.policy": "", "retention.ms": "-1", "retention.bytes": "-1"}
    if topic in STATE_TOPICS:
        for key, value in changes.items():
            if key in safe and (not value or value.strip() != safe[key]):
                raise ConfigError(f"{topic} must keep its {key}, because it holds {STATE_TOPICS[topic]}")
