"""What holds if the nodes of a cluster have different values for a key. No I/O.

Every key of server.properties is either in `AGREED_KEYS` or in one group of `OWN_KEYS`, and a test enforces that.

Differs from Kafka, where each broker acts on its own values, so that one file can delete records on all replicas.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import INT_MAX

#: Returns the value that holds, given the valid values of several brokers. The first value is this broker's own.
Rule = Callable[[Sequence[str]], str]


def _largest(values: Sequence[str]) -> str:
    return max(values, key=int)


def _smallest(values: Sequence[str]) -> str:
    return min(values, key=int)


def _largest_limit(values: Sequence[str]) -> str:
    """A negative value is no limit."""
    return max(values, key=lambda value: (int(value) < 0, int(value)))


def _shared_elements(values: Sequence[str]) -> str:
    return ",".join(each for each in values[0].split(",") if all(each in value.split(",") for value in values))


def _most_common(values: Sequence[str]) -> str:
    return Counter(values).most_common(1)[0][0]


#: The keys with which one broker could remove records, or refuse a valid request with a final error. Each broker reads
#: the values of all others, and uses the value that keeps or accepts the most.
AGREED_KEYS: Final[Mapping[str, Rule]] = {
    "log.cleanup.policy": _shared_elements,
    "log.retention.ms": _largest_limit,
    "log.retention.bytes": _largest_limit,
    "log.cleaner.delete.retention.ms": _largest,
    "log.cleaner.min.compaction.lag.ms": _largest,
    "producer.id.expiration.ms": _largest,
    "transactional.id.expiration.ms": _largest,
    "offsets.retention.minutes": _largest,
    # Either type can make records look older than the other type does.
    "log.message.timestamp.type": _most_common,
    "log.message.timestamp.before.max.ms": _largest,
    "log.message.timestamp.after.max.ms": _largest,
    "message.max.bytes": _largest,
    "max.decompressed.message.bytes": _largest,
    # A batch must fit into a segment.
    "log.segment.bytes": _largest,
    "transaction.max.timeout.ms": _largest,
    "offset.metadata.max.bytes": _largest,
    "group.min.session.timeout.ms": _smallest,
    "group.max.session.timeout.ms": _largest,
    "group.max.size": _largest,
}

#: What a coordinator uses until its broker has read another broker's file, because that file may accept anything.
NO_COORDINATOR_LIMITS: Final[Mapping[str, str]] = {
    "transaction.max.timeout.ms": str(INT_MAX),
    "offset.metadata.max.bytes": str(INT_MAX),
    "group.min.session.timeout.ms": "1",
    "group.max.session.timeout.ms": str(INT_MAX),
    "group.max.size": str(INT_MAX),
}

#: The other keys, as patterns for `fnmatch`, by the reason why each node may use its own value. A key that is accepted
#: only for compatibility with Kafka needs no row.
OWN_KEYS: Final[Mapping[str, str]] = {
    "The key is another unit of an agreed key.": "log.retention.hours log.retention.minutes",
    "The key describes the node itself.": """
        node.id broker.id process.roles broker.rack blumfeld.machine blumfeld.brokers blumfeld.cluster.id listeners
        advertised.listeners listener.security.protocol.map controller.listener.names inter.broker.listener.name
        blumfeld.node.port blumfeld.node.transport controller.quorum.voters controller.quorum.bootstrap.servers
        controller.quorum.auto.join.enable log.dirs log.dir metadata.log.dir blumfeld.base.dir blumfeld.readiness.file
        blumfeld.metrics.listener blumfeld.metrics.series.max blumfeld.registry.listener blumfeld.registry.client.config
        blumfeld.http.allowed.hosts blumfeld.rest.* blumfeld.log.format blumfeld.log.dir.ephemeral
    """,
    "The key protects the node or switches a feature off. No other node may weaken it, so a wrong value refuses.": """
        ssl.* sasl.* blumfeld.sasl.plain.users security.inter.broker.protocol security.providers principal.builder.class
        connections.max.reauth.ms connection.failed.authentication.delay.ms authorizer.class.name super.users
        allow.everyone.if.no.acl.found auto.create.topics.enable delete.topic.enable errors.deadletterqueue.*
        group.coordinator.rebalance.protocols group.consumer.assignors group.consumer.migration.policy
        group.streams.assignors group.consumer.max.size group.share.max.size group.streams.max.size
        group.*.min.* group.*.max.session.timeout.ms group.*.max.heartbeat.interval.ms
        group.share.max.record.lock.duration.ms group.share.max.delivery.count.limit
        group.share.max.partition.max.record.locks group.streams.max.standby.replicas
    """,
    "The key is used once, and the metadata then has the result.": """
        blumfeld.first.users min.insync.replicas num.partitions default.replication.factor
        transaction.state.log.num.partitions transaction.state.log.replication.factor transaction.state.log.min.isr
        transaction.state.log.segment.bytes offsets.topic.num.partitions offsets.topic.replication.factor
        offsets.topic.segment.bytes share.coordinator.state.topic.* blumfeld.remote.copies.mark
        blumfeld.restore.unfinished blumfeld.balance.joined.brokers blumfeld.balance.drained.brokers
        blumfeld.cluster.defaults blumfeld.defaults.from.files
    """,
    "The active controller uses its value, and no value loses a record.": """
        auto.leader.rebalance.enable leader.imbalance.check.interval.seconds
        leader.imbalance.per.broker.percentage blumfeld.balance.enable blumfeld.balance.settle.ms
        blumfeld.balance.replace.after.ms blumfeld.balance.moves.max
    """,
    "The key is true only if no other voter announces that its file has false.": "unclean.leader.election.enable",
    "The key says how this replica stores records that the other replicas or the object store have as well.": """
        compression.type compression.gzip.level compression.lz4.level compression.zstd.level log.roll.ms log.roll.hours
        log.index.interval.bytes log.index.size.max.bytes log.flush.interval.messages log.flush.interval.ms
        log.segment.delete.delay.ms log.local.retention.bytes log.local.retention.ms log.cleaner.enable
        log.cleaner.max.compaction.lag.ms log.cleaner.min.cleanable.ratio blumfeld.deleted.records.bytes
        blumfeld.deleted.records.ms blumfeld.disk.reserve.bytes blumfeld.remote.storage.url
        blumfeld.remote.storage.access.key.id blumfeld.remote.storage.secret.access.key blumfeld.remote.copied.topics
        blumfeld.deleted.segments.bytes
    """,
    "The key changes only how soon or how fast something happens. Clients retry what it refuses.": """
        socket.request.max.bytes max.connections max.connections.per.ip max.connections.per.ip.overrides
        max.connection.creation.rate connections.max.idle.ms queued.max.request.bytes fetch.max.bytes
        max.incremental.fetch.session.cache.slots max.request.partition.size.limit replica.selector.class
        log.retention.check.interval.ms log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size
        log.flush.offset.checkpoint.interval.ms replica.high.watermark.checkpoint.interval.ms
        log.remote.copy.lag.bytes log.remote.copy.lag.ms blumfeld.log.scrub.bytes.per.second
        blumfeld.log.scrub.backoff.ms blumfeld.disk.timeout.ms blumfeld.remote.storage.timeout.ms
        blumfeld.remote.upload.max.lag.ms blumfeld.remote.scan.interval.ms remote.log.manager.task.interval.ms
        remote.log.manager.copy.max.bytes.per.second remote.fetch.max.wait.ms replica.lag.time.max.ms
        replica.fetch.max.bytes blumfeld.replica.in.flight.max.bytes controlled.shutdown.enable
        leader.replication.throttled.rate follower.replication.throttled.rate blumfeld.balance.bytes.per.second
        broker.session.timeout.ms broker.heartbeat.interval.ms producer.id.expiration.check.interval.ms
        transaction.remove.expired.transaction.cleanup.interval.ms offsets.retention.check.interval.ms
        offsets.commit.timeout.ms share.coordinator.write.timeout.ms group.initial.rebalance.delay.ms
        group.consumer.session.timeout.ms group.consumer.heartbeat.interval.ms group.consumer.assignment.interval.ms
        group.streams.session.timeout.ms group.streams.heartbeat.interval.ms group.streams.assignment.interval.ms
        group.streams.initial.rebalance.delay.ms group.streams.num.standby.replicas
        group.streams.rack.aware.assignment.tags group.share.session.timeout.ms group.share.heartbeat.interval.ms
        group.share.assignment.interval.ms group.share.record.lock.duration.ms group.share.delivery.count.limit
        group.share.partition.max.record.locks group.share.max.share.sessions blumfeld.group.single.partition.delay.ms
    """,
}


def normal_text(name: str, text: str) -> str:
    """Return the one spelling of a value of an agreed key. Raises ConfigError."""
    value = BROKER_KEYS[name].parse(text)
    return ",".join(sorted(set(value))) if isinstance(value, tuple) else str(value)


def agreed_values_of(properties: BrokerProperties) -> dict[str, str]:
    """Return what a node's file says, or leaves at its default, for each agreed key."""
    texts = {key.broker_key: properties.topic_default(key) for key in TOPIC_KEYS.values() if key.broker_key}
    return {name: normal_text(name, texts.get(name, properties.text(name) or "")) for name in AGREED_KEYS}
