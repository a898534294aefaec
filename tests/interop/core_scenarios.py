"""Scenarios of valid and invalid requests for comparing two single-node clusters; see `same_requests`."""

from collections.abc import Callable

from cluster.ids import Uuid
from cluster.wire.codec import encode_versioned
from cluster.wire.messages.acls import DescribeAclsRequest
from cluster.wire.messages.cluster_admin import (
    AlterPartitionReassignmentsRequest,
    DescribeClusterRequest,
    ElectLeadersRequest,
    ListPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from cluster.wire.messages.cluster_admin import TopicPartitions as ElectedPartitions
from cluster.wire.messages.configs import (
    AlterableConfig,
    AlterConfigsRequest,
    AlterConfigsResource,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    IncrementalAlterableConfig,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
    ListConfigResourcesRequest,
)
from cluster.wire.messages.consumer_groups import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupHeartbeatRequest,
    TopicPartitions,
)
from cluster.wire.messages.consumer_protocol import ConsumerProtocolSubscription
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.groups import (
    DeleteGroupsRequest,
    DescribeGroupsRequest,
    FindCoordinatorRequest,
    HeartbeatRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    LeaveGroupRequest,
    ListGroupsRequest,
    MemberIdentity,
    SyncGroupRequest,
    SyncGroupRequestAssignment,
)
from cluster.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from cluster.wire.messages.log_dirs import DescribableLogDirTopic, DescribeLogDirsRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
)
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.quotas import DescribeClientQuotasRequest
from cluster.wire.messages.topic_partitions import DescribeTopicPartitionsRequest, TopicRequest
from cluster.wire.messages.topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreatePartitionsAssignment,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
    CreateTopicsRequest,
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
    DeleteTopicsRequest,
    DeleteTopicState,
)
from tests.e2e.raw import batch
from tests.interop.same_requests import Recorder
from tests.interop.streams_scenarios import streams_groups
from tests.interop.transactional_scenarios import features, offsets_in_transactions, records_in_transactions

TOPIC, BROKER, LOGGER, METRICS, GROUP = 2, 4, 8, 16, 32
SET, DELETE, APPEND, SUBTRACT = range(4)
UNKNOWN_ID = Uuid(bytes(range(16)))

#: Values that are tried for every topic config, regardless of its type.
VALUES = ("", "0", "1", "-1", "-2", "+5", " 7 ", "1.5", "true", "compact", "gzip", "*", "9223372036854775807")
TOPIC_KEYS = (
    "cleanup.policy", "compression.type", "compression.gzip.level", "compression.lz4.level", "compression.zstd.level",
    "delete.retention.ms", "file.delete.delay.ms", "flush.messages", "flush.ms",
    "follower.replication.throttled.replicas", "index.interval.bytes", "leader.replication.throttled.replicas",
    "max.compaction.lag.ms", "max.message.bytes", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms",
    "message.timestamp.type", "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "min.insync.replicas",
    "preallocate", "retention.bytes", "retention.ms", "segment.bytes", "segment.index.bytes", "segment.jitter.ms",
    "segment.ms", "unclean.leader.election.enable", "no.such.key",
)  # fmt: skip


def _create(*topics: CreatableTopic, validate_only: bool = False) -> CreateTopicsRequest:
    return CreateTopicsRequest(topics=topics, timeout_ms=10_000, validate_only=validate_only)


def _topic(name: str, partitions: int = 1, replicas: int = 1, **more: object) -> CreatableTopic:
    return CreatableTopic(name=name, num_partitions=partitions, replication_factor=replicas, **more)


def _incremental(kind: int, name: str, *changes: tuple[str, int, str | None], validate_only: bool = False):
    configs = [IncrementalAlterableConfig(name=key, config_operation=step, value=value) for key, step, value in changes]
    resource = IncrementalAlterConfigsResource(resource_type=kind, resource_name=name, configs=configs)
    return IncrementalAlterConfigsRequest(resources=[resource], validate_only=validate_only)


def _whole(kind: int, name: str, **configs: str | None):
    named = [AlterableConfig(name=key.replace("_", "."), value=value) for key, value in configs.items()]
    return AlterConfigsRequest(resources=[AlterConfigsResource(resource_type=kind, resource_name=name, configs=named)])


def _describe(kind: int, name: str, *keys: str):
    resource = DescribeConfigsResource(resource_type=kind, resource_name=name, configuration_keys=list(keys) or None)
    return DescribeConfigsRequest(resources=[resource], include_synonyms=True)


def topics(recorder: Recorder) -> None:
    recorder.ask("three partitions", _create(_topic("topics", 3)))
    recorder.ask("again", _create(_topic("topics", 3)))
    recorder.ask_all("validated", _create(_topic("validated"), validate_only=True))
    for name in ("", ".", "..", "a b", "ä", "x" * 249, "x" * 250, "topics_", "to.pics", "__cluster_metadata", "a/b"):
        recorder.ask(f"name {name[:12]!r} {len(name)}", _create(_topic(name), validate_only=True))
    for partitions, replicas in ((0, 1), (-1, 1), (-2, 1), (1, 0), (1, -1), (1, -2), (1, 2), (-1, -1)):
        request = _create(_topic("counted", partitions, replicas), validate_only=True)
        recorder.ask(f"{partitions} partitions, {replicas} replicas", request)
    for label, assignments in {
        "one": [(0, [1])],
        "a gap": [(0, [1]), (2, [1])],
        "twice": [(0, [1]), (0, [1])],
        "no replicas": [(0, [])],
        "a broker twice": [(0, [1, 1])],
        "a broker that is not there": [(0, [7])],
        "not from zero": [(1, [1])],
    }.items():
        rows = [CreatableReplicaAssignment(partition_index=number, broker_ids=ids) for number, ids in assignments]
        recorder.ask(f"assigned: {label}", _create(_topic("assigned", -1, -1, assignments=rows), validate_only=True))
        recorder.ask(
            f"assigned and counted: {label}", _create(_topic("assigned", 1, 1, assignments=rows), validate_only=True)
        )
    recorder.ask("twice in a request", _create(_topic("twice"), _topic("twice"), _topic("once"), validate_only=True))
    recorder.ask("names that collide in a request", _create(_topic("c.x"), _topic("c_x"), validate_only=True))
    for label, configs in {
        "null": [("retention.ms", None)],
        "a key twice": [("retention.ms", "1"), ("retention.ms", "2")],
        "lags the wrong way round": [("min.compaction.lag.ms", "10"), ("max.compaction.lag.ms", "5")],
    }.items():
        rows = [CreatableTopicConfig(name=key, value=value) for key, value in configs]
        recorder.ask(f"configured: {label}", _create(_topic("configured", configs=rows), validate_only=True))
    recorder.ask_all(
        "described", DescribeTopicPartitionsRequest(topics=[TopicRequest(name="topics")], response_partition_limit=2)
    )
    for label, (count, assigned) in {
        "fewer": (2, None), "as many": (3, None), "zero": (0, None), "more": (4, None), "empty": (4, []),
        "assigned": (4, [[1]]), "assigned to nobody": (4, [[7]]), "too many assigned": (4, [[1], [1]]),
    }.items():  # fmt: skip
        rows = None if assigned is None else [CreatePartitionsAssignment(broker_ids=ids) for ids in assigned]
        request = CreatePartitionsRequest(
            topics=[CreatePartitionsTopic(name="topics", count=count, assignments=rows)],
            timeout_ms=5000,
            validate_only=True,
        )
        recorder.ask_all(f"grown: {label}", request)
    unknown = CreatePartitionsTopic(name="unknown", count=4, assignments=None)
    recorder.ask("grown: unknown", CreatePartitionsRequest(topics=[unknown], timeout_ms=5000))
    for name in ("topics", "unknown", "a b", ""):
        requested = [MetadataRequestTopic(name=name)]
        recorder.ask_all(
            f"metadata of {name!r}", MetadataRequest(topics=requested, allow_auto_topic_creation=False), range(4, 99)
        )
    recorder.ask_all("metadata of no topic", MetadataRequest(topics=[]))
    by_id = MetadataRequestTopic(topic_id=UNKNOWN_ID, name=None)
    recorder.ask("metadata by id", MetadataRequest(topics=[by_id], allow_auto_topic_creation=False))
    recorder.ask("deleted: unknown", DeleteTopicsRequest(topics=[DeleteTopicState(name="unknown")], timeout_ms=5000))
    recorder.ask(
        "deleted: unknown id", DeleteTopicsRequest(topics=[DeleteTopicState(topic_id=UNKNOWN_ID)], timeout_ms=5000)
    )
    recorder.ask("deleted: nothing named", DeleteTopicsRequest(topics=[DeleteTopicState()], timeout_ms=5000))
    twice = [DeleteTopicState(name="topics"), DeleteTopicState(name="topics")]
    recorder.ask("deleted: twice", DeleteTopicsRequest(topics=twice, timeout_ms=5000))
    recorder.ask("deleted", DeleteTopicsRequest(topics=[DeleteTopicState(name="topics")], timeout_ms=5000))


def keys_of_topics(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("keys")))
    for key in TOPIC_KEYS:
        for value in VALUES:
            recorder.ask(f"{key}={value!r}", _incremental(TOPIC, "keys", (key, SET, value), validate_only=True))
        recorder.ask(f"{key} deleted", _incremental(TOPIC, "keys", (key, DELETE, None)))
        recorder.ask(f"{key} appended", _incremental(TOPIC, "keys", (key, APPEND, "1"), validate_only=True))
    recorder.ask_all(
        "described", _describe(TOPIC, "keys", *(key for key in TOPIC_KEYS if key != "no.such.key")), range(1, 9)
    )


def configs(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("configs")))
    lags = (("min.compaction.lag.ms", SET, "10"), ("max.compaction.lag.ms", SET, "5"))
    throttled = "leader.replication.throttled.replicas"
    for label, changes in {
        "lags the wrong way round": lags,
        "throttled: x": ((throttled, SET, "x"),),
        "throttled: 0:1": ((throttled, SET, "0:1"),),
        "throttled: 0:1,1:2": ((throttled, SET, "0:1,1:2"),),
        "throttled: 0:x": ((throttled, SET, "0:x"),),
        "throttled: *": ((throttled, SET, "*"),),
        "a key twice": (("retention.ms", SET, "1"), ("retention.ms", SET, "2")),
        "null": (("retention.ms", SET, None),),
        "an unknown operation": (("retention.ms", 9, "1"),),
        "subtracted": (("cleanup.policy", SUBTRACT, "delete"),),
        "appended": (("cleanup.policy", APPEND, "compact"),),
        "nothing": (),
    }.items():
        recorder.ask_all(f"topic: {label}", _incremental(TOPIC, "configs", *changes, validate_only=True))
    recorder.ask("topic: nobody's", _incremental(TOPIC, "nobody", ("retention.ms", SET, "1")))
    recorder.ask("topic: no name", _incremental(TOPIC, "", ("retention.ms", SET, "1")))
    recorder.ask_all("whole", _whole(TOPIC, "configs", retention_ms="5"))
    recorder.ask("whole: null", _whole(TOPIC, "configs", retention_ms=None))
    recorder.ask("whole: unknown", _whole(TOPIC, "configs", no_such="1"))
    recorder.ask("whole: described", _describe(TOPIC, "configs", "retention.ms"))
    for key, value in (
        ("num.io.threads", "4"), ("num.io.threads", "x"), ("num.io.threads", "0"), ("num.network.threads", "4"),
        ("max.connections", "100"), ("max.connections", "-1"), ("log.cleaner.threads", "2"),
        ("log.cleaner.threads", "-1"),
        ("num.replica.fetchers", "2"), ("background.threads", "8"), ("num.recovery.threads.per.data.dir", "2"),
        ("message.max.bytes", "2000000"), ("message.max.bytes", "x"), ("log.retention.ms", "1000"),
        ("log.cleaner.backoff.ms", "5"), ("no.such.key", "1"), ("node.id", "5"), ("broker.id", "5"), ("log.dirs", "/x"),
        ("auto.create.topics.enable", "false"), ("min.insync.replicas", "1"), ("connections.max.idle.ms", "5000"),
        ("max.connections.per.ip", "10"), ("max.connection.creation.rate", "10"), ("listeners", "x"),
        ("producer.id.expiration.ms", "5000"), ("transaction.partition.verification.enable", "true"),
        ("leader.replication.throttled.rate", "1000"), ("unclean.leader.election.enable", "true"),
        ("num.partitions", "5"), ("default.replication.factor", "1"), ("metric.reporters", ""),
        ("log.cleaner.io.max.bytes.per.second", "10000"), ("log.cleaner.dedupe.buffer.size", "140000000"),
        ("group.consumer.session.timeout.ms", "50000"), ("offsets.retention.minutes", "5"),
        ("remote.log.manager.copier.thread.pool.size", "5"), ("socket.request.max.bytes", "1000"),
    ):  # fmt: skip
        for name in ("", "1"):
            changed = _incremental(BROKER, name, (key, SET, value), validate_only=True)
            recorder.ask(f"broker {name!r}: {key}={value!r}", changed)
    recorder.ask("broker: not there", _incremental(BROKER, "7", ("message.max.bytes", SET, "5")))
    recorder.ask("broker: no number", _incremental(BROKER, "x", ("message.max.bytes", SET, "5")))
    recorder.ask("broker: deleted", _incremental(BROKER, "1", ("num.io.threads", DELETE, None)))
    recorder.ask("broker: unknown deleted", _incremental(BROKER, "1", ("no.such.key", DELETE, None)))
    for kind, name in (
        (BROKER, "7"),
        (BROKER, "x"),
        (TOPIC, "nobody"),
        (TOPIC, ""),
        (TOPIC, "a b"),
        (1, "x"),
        (0, ""),
        (99, ""),
    ):
        recorder.ask(f"described: {kind} {name!r}", _describe(kind, name))
    recorder.ask("described: the broker", _describe(BROKER, "1", "broker.id", "node.id", "log.dirs", "num.io.threads"))
    recorder.ask_all("listed", ListConfigResourcesRequest(resource_types=[METRICS, GROUP, BROKER]))
    recorder.ask("listed: unknown type", ListConfigResourcesRequest(resource_types=[1]))


def configs_of_groups(recorder: Recorder) -> None:
    for key in (
        "consumer.session.timeout.ms", "consumer.heartbeat.interval.ms", "consumer.assignment.interval.ms",
        "consumer.assignor.offload.enable", "share.session.timeout.ms", "share.heartbeat.interval.ms",
        "share.record.lock.duration.ms", "share.auto.offset.reset", "share.isolation.level",
        "share.delivery.count.limit", "share.partition.max.record.locks", "share.renew.acknowledge.enable",
        "streams.session.timeout.ms", "streams.heartbeat.interval.ms", "streams.num.standby.replicas",
        "streams.initial.rebalance.delay.ms", "retention.ms",
    ):  # fmt: skip
        for value in (
            "1",
            "0",
            "-1",
            "x",
            "true",
            "500",
            "5000",
            "10000",
            "50000",
            "60000",
            "70000",
            "earliest",
            "read_committed",
        ):
            changed = _incremental(GROUP, "settings", (key, SET, value), validate_only=True)
            recorder.ask(f"{key}={value}", changed)
    recorder.ask("no name", _incremental(GROUP, "", ("consumer.session.timeout.ms", SET, "50000")))
    recorder.ask("described before", _describe(GROUP, "settings"))
    recorder.ask_all("set", _incremental(GROUP, "settings", ("consumer.session.timeout.ms", SET, "50000")))
    recorder.ask_all("described", _describe(GROUP, "settings"))
    recorder.ask("described: no name", _describe(GROUP, ""))
    recorder.ask("listed", ListConfigResourcesRequest(resource_types=[GROUP]))
    recorder.ask(
        "slower than its session", _incremental(GROUP, "settings", ("consumer.heartbeat.interval.ms", SET, "55000"))
    )
    recorder.ask("whole", _whole(GROUP, "settings", consumer_heartbeat_interval_ms="6000"))
    recorder.ask(
        "described again", _describe(GROUP, "settings", "consumer.heartbeat.interval.ms", "consumer.session.timeout.ms")
    )
    recorder.ask("removed", _incremental(GROUP, "settings", ("consumer.heartbeat.interval.ms", DELETE, None)))
    recorder.ask("removed: unknown", _incremental(GROUP, "settings", ("no.such", DELETE, None)))
    recorder.ask("described in the end", _describe(GROUP, "settings"))


def configs_of_metrics(recorder: Recorder) -> None:
    for key in ("interval.ms", "metrics", "match", "no.such"):
        for value in ("", "1", "99", "100", "60000", "3600000", "3600001", "x", "org.apache.kafka", "*",
                      "client_id=a", "client_id=[", "client_software_name=a.*,client_id=b", "nothing=a"):  # fmt: skip
            recorder.ask(f"{key}={value}", _incremental(METRICS, "some", (key, SET, value), validate_only=True))
    recorder.ask("no name", _incremental(METRICS, "", ("interval.ms", SET, "1000")))
    recorder.ask("described before", _describe(METRICS, "some"))
    recorder.ask("set", _incremental(METRICS, "some", ("interval.ms", SET, "1000"), ("metrics", SET, "org.apache")))
    recorder.ask("appended", _incremental(METRICS, "some", ("metrics", APPEND, "other")))
    recorder.ask("described", _describe(METRICS, "some"))
    recorder.ask_all("listed", ListConfigResourcesRequest(resource_types=[METRICS]))
    recorder.ask("removed", _incremental(METRICS, "some", ("interval.ms", DELETE, None), ("metrics", DELETE, None)))
    recorder.ask("listed again", ListConfigResourcesRequest(resource_types=[METRICS]))


def loggers(recorder: Recorder) -> None:
    for level in ("INFO", "info", "TRACE", "OFF", "LOUD", ""):
        recorder.ask(f"root={level}", _incremental(LOGGER, "1", ("root", SET, level)))
    recorder.ask("unknown logger", _incremental(LOGGER, "1", ("no.such.logger", SET, "INFO")))
    recorder.ask("root deleted", _incremental(LOGGER, "1", ("root", DELETE, None)))
    recorder.ask("appended", _incremental(LOGGER, "1", ("root", APPEND, "INFO")))
    recorder.ask("another broker's", _incremental(LOGGER, "7", ("root", SET, "INFO")))
    recorder.ask("no broker's", _incremental(LOGGER, "", ("root", SET, "INFO")))
    recorder.ask("whole", _whole(LOGGER, "1", root="INFO"))
    recorder.ask("described", _describe(LOGGER, "1", "root"))
    recorder.ask("described: another broker's", _describe(LOGGER, "7"))
    recorder.ask("described: no broker's", _describe(LOGGER, ""))
    recorder.ask("validated", _incremental(LOGGER, "1", ("root", SET, "LOUD"), validate_only=True))
    recorder.ask("listed", ListConfigResourcesRequest(resource_types=[LOGGER]))


def _commit(
    group_id: str, *partitions: int, topic: str = "orders", epoch: int = -1, member_id: str = "", **more: object
):
    rows = [
        OffsetCommitRequestPartition(partition_index=number, committed_offset=5, committed_metadata="m")
        for number in partitions
    ]
    return OffsetCommitRequest(
        group_id=group_id, generation_id_or_member_epoch=epoch, member_id=member_id,
        topics=[OffsetCommitRequestTopic(name=topic, partitions=rows)], **more
    )  # fmt: skip


def _fetch_offsets(group_id: str, topics: object, **more: object):
    return OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=group_id, topics=topics, **more)])


def _delete_offsets(group_id: str, topic: str, *partitions: int):
    rows = [OffsetDeleteRequestPartition(partition_index=number) for number in partitions]
    return OffsetDeleteRequest(group_id=group_id, topics=[OffsetDeleteRequestTopic(name=topic, partitions=rows)])


def _coordinator(recorder: Recorder, group_id: str) -> None:
    """Wait until the group has a coordinator."""
    recorder.until(
        FindCoordinatorRequest(coordinator_keys=[group_id]), lambda found: found.coordinators[0].error_code == 0
    )
    recorder.until(_fetch_offsets(group_id, None), lambda found: found.groups[0].error_code == 0, 8)


def offsets(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("orders", 2)))
    _coordinator(recorder, "simple")
    for version in recorder.versions(_commit("simple", 0)):
        if version < 10:
            recorder.ask("committed", _commit("simple", 0, 1, 9), version)
    recorder.ask("committed: unknown topic", _commit("simple", 0, topic="nobody"), 9)
    recorder.ask("committed: with a generation", _commit("nobody", 0, epoch=3), 9)
    recorder.ask("committed: with a generation, older", _commit("nobody", 0, epoch=3), 8)
    recorder.ask("committed: no name", _commit("", 0), 9)
    recorder.ask("committed: as somebody", _commit("simple", 0, member_id="somebody", epoch=1), 9)
    wanted = [OffsetFetchRequestTopics(name="orders", partition_indexes=[0, 1, 2])]
    for version in (8, 9):
        recorder.ask("read", _fetch_offsets("simple", wanted), version)
        recorder.ask("read: all", _fetch_offsets("simple", None), version)
        recorder.ask("read: unknown group", _fetch_offsets("nobody", wanted), version)
        recorder.ask("read: unknown group, all", _fetch_offsets("nobody", None), version)
        recorder.ask("read: no name", _fetch_offsets("", wanted), version)
    for version in range(1, 8):
        old = [OffsetFetchRequestTopic(name="orders", partition_indexes=[0, 7])]
        recorder.ask("read", OffsetFetchRequest(group_id="simple", topics=old), version)
    recorder.ask("as a member", _fetch_offsets("simple", wanted, member_id="somebody", member_epoch=2), 9)
    for version in recorder.versions(DescribeGroupsRequest()):
        recorder.ask("described", DescribeGroupsRequest(groups=["simple", "nobody"]), version)
    recorder.ask_all("listed", ListGroupsRequest())
    recorder.ask("deleted: unknown group", _delete_offsets("nobody", "orders", 0))
    recorder.ask("deleted", _delete_offsets("simple", "orders", 0, 1, 7))
    recorder.ask("deleted again", _delete_offsets("simple", "orders", 0))
    recorder.ask("listed in the end", ListGroupsRequest())
    recorder.ask_all("group deleted", DeleteGroupsRequest(groups_names=["simple", "nobody", ""]))


def _join(group_id: str, member_id: str = "", metadata: bytes = b"", **more: object):
    values = {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 5000, "protocol_type": "consumer", **more}
    protocols = values.pop("protocols", [JoinGroupRequestProtocol(name="range", metadata=metadata)])
    return JoinGroupRequest(group_id=group_id, member_id=member_id, protocols=protocols, **values)


def classic_groups(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("read", 2), _topic("unread")))
    _coordinator(recorder, "classic")
    for label, request in {
        "no name": _join(""),
        "short session": _join("classic", session_timeout_ms=1),
        "long session": _join("classic", session_timeout_ms=2**31 - 1),
        "no protocols": _join("classic", protocols=[]),
        "no protocol type": _join("classic", protocol_type=""),
        "unknown member": _join("classic", "somebody"),
        "unknown static member": _join("classic", "somebody", group_instance_id="i"),
    }.items():
        recorder.ask_all(f"join: {label}", request, (0, 3, 5, 9))
    for label, metadata in {
        "subscribed": encode_versioned(ConsumerProtocolSubscription(topics=["read"]), 1),
        "unreadable": b"\xff",
    }.items():
        group_id = f"classic-{label}"
        member_id = recorder.ask(f"{label}: first join", _join(group_id, metadata=metadata), 9).member_id
        joined = recorder.ask(f"{label}: joined", _join(group_id, member_id, metadata), 9)
        generation = joined.generation_id
        recorder.ask(
            f"{label}: before its sync",
            HeartbeatRequest(group_id=group_id, generation_id=generation, member_id=member_id),
        )
        recorder.ask(
            f"{label}: commit before its sync",
            _commit(group_id, 0, topic="read", epoch=generation, member_id=member_id),
            9,
        )
        recorder.ask(f"{label}: offsets deleted before its sync", _delete_offsets(group_id, "read", 0))
        for bad in (generation + 1, generation - 1):
            request = SyncGroupRequest(
                group_id=group_id,
                generation_id=bad,
                member_id=member_id,
                protocol_type="consumer",
                protocol_name="range",
            )
            recorder.ask(f"{label}: sync of {bad}", request)
        for protocol_type, name in (("connect", "range"), ("consumer", "other")):
            request = SyncGroupRequest(
                group_id=group_id,
                generation_id=generation,
                member_id=member_id,
                protocol_type=protocol_type,
                protocol_name=name,
            )
            recorder.ask(f"{label}: sync as {protocol_type} {name}", request)
        reported = [SyncGroupRequestAssignment(member_id=member_id, assignment=b"\0\1")]
        sync = SyncGroupRequest(
            group_id=group_id, generation_id=generation, member_id=member_id, protocol_type="consumer",
            protocol_name="range", assignments=reported,
        )  # fmt: skip
        recorder.ask_all(f"{label}: synced", sync)
        for epoch, who in (
            (generation, member_id),
            (generation + 1, member_id),
            (generation, "x"),
            (-1, ""),
            (-1, member_id),
        ):
            known = "a member" if who == member_id else repr(who)
            heartbeat = HeartbeatRequest(group_id=group_id, generation_id=epoch, member_id=who)
            recorder.ask_all(f"{label}: heartbeat of {known} at {epoch}", heartbeat)
            recorder.ask(
                f"{label}: commit of {known} at {epoch}",
                _commit(group_id, 0, topic="read", epoch=epoch, member_id=who),
                9,
            )
        recorder.ask(f"{label}: described", DescribeGroupsRequest(groups=[group_id]))
        recorder.ask(f"{label}: offsets deleted", _delete_offsets(group_id, "read", 0))
        recorder.ask(f"{label}: offsets of others deleted", _delete_offsets(group_id, "unread", 0))
        recorder.ask(f"{label}: group deleted", DeleteGroupsRequest(groups_names=[group_id]))
        recorder.ask(f"{label}: described as the other kind", ConsumerGroupDescribeRequest(group_ids=[group_id]))
        recorder.ask(
            f"{label}: another protocol",
            _join(group_id, protocols=[JoinGroupRequestProtocol(name="x", metadata=b"")]),
            3,
        )
        recorder.ask(f"{label}: another type", _join(group_id, protocol_type="connect"), 3)
        leaving = [
            MemberIdentity(member_id="x"),
            MemberIdentity(member_id=member_id),
            MemberIdentity(member_id="", group_instance_id="i"),
        ]
        recorder.ask(f"{label}: left", LeaveGroupRequest(group_id=group_id, members=leaving))
        recorder.ask(f"{label}: described when empty", DescribeGroupsRequest(groups=[group_id]))
        recorder.ask(f"{label}: offsets deleted when empty", _delete_offsets(group_id, "read", 0))
    unknown = LeaveGroupRequest(group_id="nobody", members=[MemberIdentity(member_id="x")])
    recorder.ask("left: unknown group", unknown)
    recorder.ask("heartbeat: unknown group", HeartbeatRequest(group_id="nobody", generation_id=1, member_id="x"))
    recorder.ask("listed: consumers", ListGroupsRequest(types_filter=["consumer"]))
    recorder.ask("listed: unknown type", ListGroupsRequest(types_filter=["strange"]))
    recorder.ask("listed: empty", ListGroupsRequest(states_filter=["empty"]))
    recorder.ask("listed: unknown state", ListGroupsRequest(states_filter=["strange"]))


def _beat(group_id: str, member_id: str, epoch: int, **more: object):
    return ConsumerGroupHeartbeatRequest(group_id=group_id, member_id=member_id, member_epoch=epoch, **more)


def consumer_groups(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("parts", 4), _topic("others")))
    _coordinator(recorder, "consumers")
    topic_id = recorder.metadata("parts").topic_id
    everything = {"subscribed_topic_names": ["parts"], "rebalance_timeout_ms": 30_000, "topic_partitions": []}
    for label, request in {
        "no group": _beat("", "m", 0, **everything),
        "no subscription": _beat("consumers", "m", 0, rebalance_timeout_ms=30_000, topic_partitions=[]),
        "no timeout": _beat("consumers", "m", 0, subscribed_topic_names=["parts"], topic_partitions=[]),
        "no partitions": _beat("consumers", "m", 0, subscribed_topic_names=["parts"], rebalance_timeout_ms=5),
        "partitions at once": _beat(
            "consumers", "m", 0, subscribed_topic_names=["parts"], rebalance_timeout_ms=5,
            topic_partitions=[TopicPartitions(topic_id=topic_id, partitions=[1])],
        ),
        "unknown assignor": _beat("consumers", "m", 0, server_assignor="mine", **everything),
        "unknown group": _beat("nobody", "m", 5),
        "unknown epoch": _beat("consumers", "m", -3),
        "leaves an unknown group": _beat("nobody", "m", -1),
        "a bad pattern": _beat(
            "consumers", "m", 0, subscribed_topic_regex="[", rebalance_timeout_ms=5, topic_partitions=[]
        ),
        "an empty rack": _beat("consumers", "m", 0, rack_id="", **everything),
        "an empty instance": _beat("consumers", "m", 0, instance_id="", **everything),
    }.items():  # fmt: skip
        recorder.ask_all(f"refused: {label}", request)
    recorder.ask("refused: no member", _beat("consumers", "", 0, **everything), 1)
    # Kafka's coordinator learns of a new topic slightly later than clients do, and would start with an empty
    # assignment.
    recorder.until(
        _beat("scouts", "scout", 0, **everything),
        lambda response: response.assignment is not None and response.assignment.topic_partitions,
    )
    first = recorder.ask("first member", _beat("readers", "one", 0, **everything)).member_epoch
    owned = [TopicPartitions(topic_id=topic_id, partitions=[0, 1, 2, 3])]
    recorder.ask("goes on", _beat("readers", "one", first, topic_partitions=owned))
    recorder.ask("second member", _beat("readers", "two", 0, **everything))
    recorder.ask("told to give up", _beat("readers", "one", first, topic_partitions=owned))
    recorder.ask("described while it gives up", ConsumerGroupDescribeRequest(group_ids=["readers", "nobody"]))
    recorder.ask(
        "commits what it gives up", _commit("readers", 0, 1, 2, 3, topic="parts", member_id="one", epoch=first), 9
    )
    kept = [TopicPartitions(topic_id=topic_id, partitions=[0, 1])]
    second = recorder.ask("gave up", _beat("readers", "one", first, topic_partitions=kept)).member_epoch
    epochs = {"before": first - 1, "then": first, "now": second, "after": second + 1, "none": -1}
    for when, epoch in epochs.items():
        for partition in (0, 3):
            request = _commit("readers", partition, topic="parts", member_id="one", epoch=epoch)
            recorder.ask(f"commits {partition} at the epoch {when}", request, 9)
    recorder.ask("commits in an old version", _commit("readers", 0, topic="parts", member_id="one", epoch=second), 8)
    recorder.ask("commits as nobody", _commit("readers", 0, topic="parts"), 9)
    recorder.ask("missed an answer", _beat("readers", "one", first, topic_partitions=kept))
    recorder.ask("at a wrong epoch", _beat("readers", "one", 99, topic_partitions=kept))
    recorder.ask("gets the rest", _beat("readers", "two", second, topic_partitions=[]))
    recorder.ask("described", ConsumerGroupDescribeRequest(group_ids=["readers"]))
    recorder.ask("described as the other kind", DescribeGroupsRequest(groups=["readers"]), 5)
    recorder.ask("reads offsets", _fetch_offsets("readers", None, member_id="one", member_epoch=second), 9)
    recorder.ask(
        "reads offsets at an old epoch", _fetch_offsets("readers", None, member_id="one", member_epoch=first), 9
    )
    recorder.ask("offsets deleted", _delete_offsets("readers", "parts", 0))
    recorder.ask("group deleted", DeleteGroupsRequest(groups_names=["readers"]))
    recorder.ask("one leaves", _beat("readers", "one", -1))
    recorder.ask("one leaves again", _beat("readers", "one", -1))
    recorder.ask("two leaves as if static", _beat("readers", "two", -2))
    recorder.ask("two leaves", _beat("readers", "two", -1))
    recorder.ask("described when empty", ConsumerGroupDescribeRequest(group_ids=["readers"]))
    recorder.ask("offsets deleted when empty", _delete_offsets("readers", "parts", 0))
    recorder.ask("deleted when empty", DeleteGroupsRequest(groups_names=["readers"]))


def records(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("log")))
    for version in recorder.versions(ProduceRequest()):
        if version < 13:
            data = [
                PartitionProduceData(index=0, records=batch("one", "two")),
                PartitionProduceData(index=5, records=batch("x")),
            ]
            request = ProduceRequest(
                acks=-1, timeout_ms=5000, topic_data=[TopicProduceData(name="log", partition_data=data)]
            )
            recorder.ask("written", request, version)
    for acks in (2, -2):
        data = [PartitionProduceData(index=0, records=batch("one"))]
        recorder.ask(
            f"acks {acks}",
            ProduceRequest(acks=acks, timeout_ms=5000, topic_data=[TopicProduceData(name="log", partition_data=data)]),
            9,
        )
    for timestamp in (-1, -2, -3, 0, 1_800_000_000_000, -9):
        requested = [ListOffsetsPartition(partition_index=number, timestamp=timestamp) for number in (0, 5)]
        request = ListOffsetsRequest(replica_id=-1, topics=[ListOffsetsTopic(name="log", partitions=requested)])
        recorder.ask_all(f"offset of {timestamp}", request, range(7, 99))
    for epoch in (0, 1, -1):
        rows = [OffsetForLeaderPartition(partition=number, leader_epoch=epoch) for number in (0, 5)]
        recorder.ask_all(
            f"end of epoch {epoch}",
            OffsetForLeaderEpochRequest(topics=[OffsetForLeaderTopic(topic="log", partitions=rows)]),
            range(3, 9),
        )
    for version in recorder.versions(FetchRequest()):
        if 4 <= version < 13:
            for offset in (0, 99_999, -1):
                wanted = FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=100_000)
                request = FetchRequest(
                    max_wait_ms=0, min_bytes=0, session_epoch=-1, topics=[FetchTopic(topic="log", partitions=[wanted])]
                )
                response = recorder.send_unrecorded(request, version).responses[0].partitions[0]
                recorder.record(
                    f"fetched from {offset} v{version}",
                    [response.error_code, response.high_watermark, response.log_start_offset],
                )
    for offset in (1, 0, -1, 99_999, -2):
        rows = [DeleteRecordsPartition(partition_index=number, offset=offset) for number in (0, 5)]
        recorder.ask_all(
            f"deleted before {offset}",
            DeleteRecordsRequest(topics=[DeleteRecordsTopic(name="log", partitions=rows)], timeout_ms=5000),
        )


def cluster(recorder: Recorder) -> None:
    recorder.ask("made", _create(_topic("placed")))
    recorder.ask_all("described", DescribeClusterRequest(endpoint_type=1))
    recorder.ask("described: unknown endpoints", DescribeClusterRequest(endpoint_type=9))
    for election_type in (0, 1, 9):
        for label, wanted in {
            "one": [ElectedPartitions(topic="placed", partitions=[0, 5])],
            "unknown": [ElectedPartitions(topic="nobody", partitions=[0])],
        }.items():
            recorder.ask_all(
                f"elected: {label} {election_type}",
                ElectLeadersRequest(election_type=election_type, topic_partitions=wanted, timeout_ms=5000),
            )
    for label, replicas in {
        "the same": [1],
        "nobody": [],
        "twice": [1, 1],
        "not there": [7],
        "cancelled": None,
    }.items():
        rows = [ReassignablePartition(partition_index=0, replicas=replicas)]
        request = AlterPartitionReassignmentsRequest(
            topics=[ReassignableTopic(name="placed", partitions=rows)], timeout_ms=5000
        )
        recorder.ask_all(f"moved: {label}", request)
    recorder.ask("moving", ListPartitionReassignmentsRequest(timeout_ms=5000, topics=None))
    one = [DescribableLogDirTopic(topic="placed", partitions=[0])]
    recorder.ask_all("log dirs", DescribeLogDirsRequest(topics=one))
    recorder.ask("quotas", DescribeClientQuotasRequest(components=[]))
    recorder.ask_all(
        "acls", DescribeAclsRequest(resource_type_filter=1, pattern_type_filter=1, operation=1, permission_type=1)
    )
    for key_type in (0, 1, 2, 9):
        recorder.ask_all(
            f"coordinator of {key_type}",
            FindCoordinatorRequest(key_type=key_type, key="x", coordinator_keys=["x"]),
            (0, 1, 4, 5, 6),
        )


SCENARIOS: tuple[Callable[[Recorder], None], ...] = (
    topics, keys_of_topics, configs, configs_of_groups, configs_of_metrics, loggers, offsets, classic_groups,
    consumer_groups, streams_groups, offsets_in_transactions,
    records_in_transactions, features, records, cluster,
)  # fmt: skip
