"""Classify the Apache Kafka config keys that Blumfeld does not implement as either ignored or rejected.

A key is rejected if ignoring it would mislead the operator about access control, cluster membership or data location.
"""

from collections.abc import Mapping
from typing import Final

#: Maps each rejected key to the reason and the fix.
_REJECTED: Final = {
    "create.topic.policy.class.name": "Java policy classes are not supported; remove the key",
    "alter.config.policy.class.name": "Java policy classes are not supported; remove the key",
    "config.providers": "config providers are not supported; remove the key and set the values directly",
}

#: Prefixes of Kafka keys that are ignored, because the feature works differently in Blumfeld or does not exist.
_IGNORED_PREFIXES: Final = (
    "add.partitions.to.txn.", "alter.log.dirs.", "background.threads", "client.quota.callback.class", "confluent.",
    "controller.performance.", "controller.quorum.", "controller.quota.", "controller.socket.", "cordoned.log.dirs",
    "delegation.token.", "delete.records.purgatory.", "early.start.listeners", "fetch.purgatory.",
    "follower.fetch.last.tiered.", "group.consumer.", "group.coordinator.", "group.share.", "group.streams.",
    "initial.broker.registration.", "internal.", "inter.broker.protocol.", "kafka.metrics.", "listener.name.",
    "log.cleaner.", "log.dir.failure.", "log.flush.", "log.initial.task.", "log.message.", "log.roll.jitter.",
    "max.connection.creation.rate", "max.connections.per.ip", "metadata.log.",
    "metadata.max.", "metric.reporters", "metrics.", "num.recovery.threads.", "num.replica.", "offsets.load.",
    "offsets.topic.compression.codec", "producer.purgatory.", "queued.max.requests",
    "quota.", "remote.", "replica.fetch.", "replica.socket.", "replication.quota.", "request.timeout.ms", "sasl.",
    "server.max.startup.", "share.coordinator.", "share.fetch.", "socket.", "ssl.", "telemetry.",
    "transaction.", "transactional.id.", "unclean.leader.election.interval.", "unstable.",
    "zookeeper.",
)  # fmt: skip

#: Keys that locate the controller quorum when ZooKeeper is not used.
_QUORUM: Final = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")


def refusal(settings: Mapping[str, str]) -> str | None:
    """Return why a node must not start with the config `settings`, or None if it contains no rejected key."""
    for name, reason in _REJECTED.items():
        value = settings.get(name, "").strip()
        if value:
            return f"{name}={value} is refused: {reason}"
    if settings.get("zookeeper.connect") and not any(settings.get(key) for key in _QUORUM):
        return (
            "zookeeper.connect is refused: ZooKeeper is not supported, so each node would form a separate cluster: "
            "name the controllers instead, as in controller.quorum.voters=1@HOST:9093"
        )
    return None


def is_unsupported(name: str) -> bool:
    """Return whether `name` is a Kafka key that Blumfeld ignores or rejects."""
    return name in _REJECTED or is_ignored(name)


def is_ignored(name: str) -> bool:
    """Return whether `name` is a Kafka key that Blumfeld ignores."""
    return name.startswith(_IGNORED_PREFIXES)
