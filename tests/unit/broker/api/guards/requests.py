"""Sample requests for every API, each with the users that Apache Kafka denies.

`tests/unit/broker/api/guards/test_guards.py` sends them to an in-process broker, and
`tests/interop/test_same_authorization.py` sends them to Apache Kafka.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.records import ResourceType
from cluster.records.record import NewRecord, build_batch
from cluster.security.acls import CLUSTER_NAME, AclOperation, AclResourceType
from cluster.wire.messages import backup, cluster_admin, consumer_groups, share_fetch, share_groups, share_state
from cluster.wire.messages.acls import (
    AclCreation,
    CreateAclsRequest,
    DeleteAclsFilter,
    DeleteAclsRequest,
    DescribeAclsRequest,
)
from cluster.wire.messages.api_versions import ApiVersionsRequest
from cluster.wire.messages.configs import (
    AlterConfigsRequest,
    AlterConfigsResource,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
    ListConfigResourcesRequest,
)
from cluster.wire.messages.delegation_tokens import (
    CreateDelegationTokenRequest,
    DescribeDelegationTokenRequest,
    ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
)
from cluster.wire.messages.features import FeatureUpdateKey, UpdateFeaturesRequest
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
)
from cluster.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from cluster.wire.messages.log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirTopic,
    DescribeLogDirsRequest,
)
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
from cluster.wire.messages.quorum import (
    AddRaftVoterRequest,
    DescribeQuorumRequest,
    QuorumPartition,
    QuorumTopic,
    RemoveRaftVoterRequest,
    UnregisterControllerRequest,
)
from cluster.wire.messages.quotas import (
    AlterClientQuotasRequest,
    AlterQuotaEntry,
    DescribeClientQuotasRequest,
    QuotaEntity,
)
from cluster.wire.messages.scram import (
    AlterUserScramCredentialsRequest,
    DescribeUserScramCredentialsRequest,
    ScramCredentialDeletion,
)
from cluster.wire.messages.streams_groups import (
    StreamsGroupDescribeRequest,
    StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest,
    Subtopology,
    Topology,
)
from cluster.wire.messages.topic_partitions import DescribeTopicPartitionsRequest, TopicRequest
from cluster.wire.messages.topics import (
    CreatableTopic,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
    CreateTopicsRequest,
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
    DeleteTopicsRequest,
    DeleteTopicState,
)
from cluster.wire.messages.transactions import (
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
    DescribeProducersRequest,
    DescribeProducersTopic,
    DescribeTransactionsRequest,
    EndTxnRequest,
    InitProducerIdRequest,
    ListTransactionsRequest,
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from cluster.wire.schema import Request

TOPIC: Final = "orders"
#: A topic that only the administrator may access.
SECRET: Final = "secret"
GROUP: Final = "billing"
TRANSACTION: Final = "copier"

NOTHING, READ, WRITE, ALL = "nothing", "read", "write", "all"
#: The ACLs of each user.
RIGHTS: Final[Mapping[str, Sequence[tuple[AclOperation, AclResourceType, str]]]] = {
    NOTHING: (),
    READ: (
        (AclOperation.READ, AclResourceType.TOPIC, TOPIC),
        (AclOperation.READ, AclResourceType.GROUP, GROUP),
    ),
    WRITE: (
        (AclOperation.WRITE, AclResourceType.TOPIC, TOPIC),
        (AclOperation.WRITE, AclResourceType.TRANSACTIONAL_ID, TRANSACTION),
    ),
    ALL: tuple(
        (AclOperation.ALL, kind, CLUSTER_NAME if kind is AclResourceType.CLUSTER else "*")
        for kind in AclResourceType
        if kind is not AclResourceType.ANY
    ),
}

SHARE_MEMBER = "AQEBAQEBAQEBAQEBAQEBAQ"

_TOPIC = ErrorCode.TOPIC_AUTHORIZATION_FAILED
_GROUP = ErrorCode.GROUP_AUTHORIZATION_FAILED
_CLUSTER = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
_TRANSACTION = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
REFUSALS: Final = frozenset((_TOPIC, _GROUP, _CLUSTER, _TRANSACTION))

#: Which users are refused, and with which error.
Refused = Mapping[str, ErrorCode]
NOBODY: Final[Refused] = {}
BUT_ADMINISTRATORS: Final[Refused] = dict.fromkeys((NOTHING, READ, WRITE), _CLUSTER)


def but(*users: str, code: ErrorCode) -> Refused:
    """Return a mapping that denies every user with `code`, except `users` and the user with all rights."""
    return dict.fromkeys({NOTHING, READ, WRITE} - set(users), code)


class VerificationParams(NamedTuple):
    request: Request[Any]
    version: int
    refused: Refused


def sample_requests(topic_id: Uuid) -> Iterator[VerificationParams]:
    """Yield new requests for every API. They refer to the topic with `topic_id` and to the resources named above."""
    yield VerificationParams(ApiVersionsRequest(client_software_name="test", client_software_version="1"), 3, NOBODY)
    for tokens in (
        CreateDelegationTokenRequest(renewers=[], max_lifetime_ms=-1),
        RenewDelegationTokenRequest(),
        ExpireDelegationTokenRequest(),
        DescribeDelegationTokenRequest(),
    ):
        yield VerificationParams(tokens, 2, NOBODY)
    yield from _records(topic_id)
    yield from _what_there_is(topic_id)
    yield from _groups(topic_id)
    yield from _share_groups(topic_id)
    yield from _transactions(topic_id)
    yield from _topics_and_configurations()
    yield from _the_cluster()


def _records(topic_id: Uuid) -> Iterator[VerificationParams]:
    for named, version in (({"name": TOPIC}, 11), ({"topic_id": topic_id}, 13)):
        yield VerificationParams(_produce(named), version, but(WRITE, code=_TOPIC))
    yield VerificationParams(_produce({"name": TOPIC}, TRANSACTION), 11, but(WRITE, code=_TRANSACTION))
    yield VerificationParams(_produce({"name": TOPIC}, None), 11, dict.fromkeys(RIGHTS, _TRANSACTION))
    fetched = FetchPartition(partition=0, partition_max_bytes=1000)
    for named, version in (({"topic": TOPIC}, 12), ({"topic_id": topic_id}, 16)):
        topics = [FetchTopic(partitions=[fetched], **named)]
        yield VerificationParams(FetchRequest(topics=topics), version, but(READ, code=_TOPIC))
    # A client that claims to be a replica.
    topics = [FetchTopic(partitions=[fetched], topic=TOPIC)]
    yield VerificationParams(FetchRequest(replica_id=1, topics=topics), 12, but(code=_TOPIC))
    yield VerificationParams(
        ListOffsetsRequest(
            replica_id=-1,
            topics=[ListOffsetsTopic(name=TOPIC, partitions=[ListOffsetsPartition(partition_index=0, timestamp=-1)])],
        ),
        9,
        but(READ, WRITE, code=_TOPIC),
    )
    epoch = OffsetForLeaderPartition(partition=0, leader_epoch=0)
    yield VerificationParams(
        OffsetForLeaderEpochRequest(topics=[OffsetForLeaderTopic(topic=TOPIC, partitions=[epoch])]),
        4,
        but(READ, WRITE, code=_TOPIC),
    )
    deleted = DeleteRecordsPartition(partition_index=0, offset=0)
    yield VerificationParams(
        DeleteRecordsRequest(topics=[DeleteRecordsTopic(name=TOPIC, partitions=[deleted])], timeout_ms=1000),
        2,
        but(code=_TOPIC),
    )
    yield VerificationParams(
        DescribeProducersRequest(topics=[DescribeProducersTopic(name=TOPIC, partition_indexes=[0])]),
        0,
        but(READ, code=_TOPIC),
    )


def _produce(named: Mapping[str, Any], transactional_id: str | None = "") -> ProduceRequest:
    """Return a Produce request, which is transactional unless `transactional_id` is the empty string."""
    settings: dict[str, Any] = {}
    if transactional_id != "":
        settings = {"transactional": True, "producer_id": 5, "producer_epoch": 0, "base_sequence": 0}
    records = build_batch([NewRecord(None, b"value", 1_700_000_000_000)], **settings)
    return ProduceRequest(
        transactional_id=transactional_id or None,
        acks=1,
        timeout_ms=1000,
        topic_data=[TopicProduceData(partition_data=[PartitionProduceData(index=0, records=records)], **named)],
    )


def _what_there_is(topic_id: Uuid) -> Iterator[VerificationParams]:
    for version, named in (
        (0, MetadataRequestTopic(name=TOPIC)),
        (9, MetadataRequestTopic(name=TOPIC)),
        (12, MetadataRequestTopic(name=None, topic_id=topic_id)),
    ):
        request = MetadataRequest(topics=[named], allow_auto_topic_creation=False)
        yield VerificationParams(request, version, but(READ, WRITE, code=_TOPIC))
    for version in (0, 12):
        yield VerificationParams(MetadataRequest(topics=None if version else []), version, NOBODY)
    topics = [TopicRequest(name=TOPIC)]
    yield VerificationParams(DescribeTopicPartitionsRequest(topics=topics), 0, but(READ, WRITE, code=_TOPIC))
    yield VerificationParams(DescribeTopicPartitionsRequest(topics=[]), 0, NOBODY)
    yield VerificationParams(cluster_admin.DescribeClusterRequest(), 1, NOBODY)
    for version in (3, 4):
        of_group = FindCoordinatorRequest(key=GROUP, coordinator_keys=[GROUP], key_type=0)
        of_transaction = FindCoordinatorRequest(key=TRANSACTION, coordinator_keys=[TRANSACTION], key_type=1)
        yield VerificationParams(of_group, version, but(READ, code=_GROUP))
        yield VerificationParams(of_transaction, version, but(WRITE, code=_TRANSACTION))


def _groups(topic_id: Uuid) -> Iterator[VerificationParams]:
    members = but(READ, code=_GROUP)
    protocols = [JoinGroupRequestProtocol(name="range", metadata=b"")]
    for version in (5, 9):
        request = JoinGroupRequest(
            group_id=GROUP, session_timeout_ms=10_000, protocol_type="consumer", protocols=protocols
        )
        yield VerificationParams(request, version, members)
    named = {"protocol_type": "consumer", "protocol_name": "range"}
    yield VerificationParams(SyncGroupRequest(group_id=GROUP, generation_id=1, member_id="m", **named), 5, members)
    # The protocol is missing, and that error is reported before authorization.
    yield VerificationParams(SyncGroupRequest(group_id=GROUP, generation_id=1, member_id="m"), 5, NOBODY)
    yield VerificationParams(HeartbeatRequest(group_id=GROUP, generation_id=1, member_id="m"), 4, members)
    for version in (2, 5):
        yield VerificationParams(
            LeaveGroupRequest(group_id=GROUP, member_id="m", members=[MemberIdentity(member_id="m")]), version, members
        )
    for topic, refused in ((TOPIC, members), (SECRET, {**members, READ: _TOPIC})):
        request = consumer_groups.ConsumerGroupHeartbeatRequest(
            group_id=GROUP, member_id="m", member_epoch=5, subscribed_topic_names=[topic]
        )
        yield VerificationParams(request, 1, refused)
        topology = Topology(subtopologies=[Subtopology(source_topics=[topic])])
        streams_heartbeat = StreamsGroupHeartbeatRequest(
            group_id=GROUP, member_id="m", member_epoch=5, topology=topology
        )
        yield VerificationParams(streams_heartbeat, 0, refused)
    yield VerificationParams(StreamsGroupTopologyDescriptionUpdateRequest(group_id=GROUP), 0, members)
    yield VerificationParams(StreamsGroupDescribeRequest(group_ids=[GROUP]), 0, members)
    yield VerificationParams(DescribeGroupsRequest(groups=[GROUP]), 5, members)
    yield VerificationParams(consumer_groups.ConsumerGroupDescribeRequest(group_ids=[GROUP]), 1, members)
    yield VerificationParams(ListGroupsRequest(), 4, NOBODY)
    yield VerificationParams(DeleteGroupsRequest(groups_names=["nobody"]), 2, but(code=_GROUP))
    yield from _committed_offsets(topic_id, members)


def _committed_offsets(topic_id: Uuid, members: Refused) -> Iterator[VerificationParams]:
    committed = OffsetCommitRequestPartition(partition_index=0, committed_offset=1)
    for version, named, refused in (
        (8, {"name": TOPIC}, members),
        (10, {"topic_id": topic_id}, members),
        (8, {"name": SECRET}, {**members, READ: _TOPIC}),
    ):
        topics = [OffsetCommitRequestTopic(partitions=[committed], **named)]
        yield VerificationParams(OffsetCommitRequest(group_id=GROUP, topics=topics), version, refused)
    for topic, refused in ((TOPIC, members), (SECRET, {**members, READ: _TOPIC})):
        fetched = OffsetFetchRequestTopic(name=topic, partition_indexes=[0])
        for version in (1, 7):
            yield VerificationParams(OffsetFetchRequest(group_id=GROUP, topics=[fetched]), version, refused)
        group = OffsetFetchRequestGroup(
            group_id=GROUP, topics=[OffsetFetchRequestTopics(name=topic, partition_indexes=[0])]
        )
        yield VerificationParams(OffsetFetchRequest(groups=[group]), 8, refused)
    yield VerificationParams(
        OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=GROUP, topics=None)]), 8, members
    )
    deleted = OffsetDeleteRequestTopic(name=TOPIC, partitions=[OffsetDeleteRequestPartition(partition_index=0)])
    yield VerificationParams(OffsetDeleteRequest(group_id=GROUP, topics=[deleted]), 0, but(code=_GROUP))


def _share_groups(topic_id: Uuid) -> Iterator[VerificationParams]:
    readers = but(READ, code=_GROUP)
    leave = share_groups.ShareGroupHeartbeatRequest(group_id=GROUP, member_id=SHARE_MEMBER, member_epoch=-1)
    yield VerificationParams(leave, 1, readers)
    yield VerificationParams(share_groups.ShareGroupDescribeRequest(group_ids=[GROUP]), 1, readers)
    for session_request in (share_fetch.ShareFetchRequest, share_fetch.ShareAcknowledgeRequest):
        yield VerificationParams(
            session_request(group_id=GROUP, member_id=SHARE_MEMBER, share_session_epoch=7), 2, readers
        )
    for name, refused in ((TOPIC, readers), (SECRET, {**readers, READ: _TOPIC})):
        query = share_groups.ShareOffsetsQuery(
            group_id=GROUP, topics=[share_groups.ShareOffsetsQueryTopic(topic_name=name, partitions=[0])]
        )
        yield VerificationParams(share_groups.DescribeShareGroupOffsetsRequest(groups=[query]), 1, refused)
    yield VerificationParams(share_groups.AlterShareGroupOffsetsRequest(group_id=""), 0, but(code=_GROUP))
    yield VerificationParams(share_groups.DeleteShareGroupOffsetsRequest(group_id=GROUP), 0, but(code=_GROUP))
    for request, topic, partition in (
        (
            share_state.InitializeShareGroupStateRequest,
            share_state.InitializeStateTopic,
            share_state.InitializeStatePartition,
        ),
        (share_state.ReadShareGroupStateRequest, share_state.ReadStateTopic, share_state.ReadStatePartition),
        (share_state.WriteShareGroupStateRequest, share_state.WriteStateTopic, share_state.WriteStatePartition),
        (share_state.DeleteShareGroupStateRequest, share_state.StateTopic, share_state.StatePartition),
        (share_state.ReadShareGroupStateSummaryRequest, share_state.ReadStateTopic, share_state.ReadStatePartition),
    ):
        topics = [topic(topic_id=topic_id, partitions=[partition(partition=7)])]
        yield VerificationParams(request(group_id=GROUP, topics=topics), 0, BUT_ADMINISTRATORS)


def _transactions(topic_id: Uuid) -> Iterator[VerificationParams]:
    writers = but(WRITE, code=_TRANSACTION)
    # Neither user has access to the group.
    with_group = {**writers, WRITE: _GROUP}
    producer = {"producer_id": 5, "producer_epoch": 0}
    yield VerificationParams(
        InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=1000), 4, but(WRITE, code=_CLUSTER)
    )
    yield VerificationParams(
        InitProducerIdRequest(transactional_id=TRANSACTION, transaction_timeout_ms=1000), 4, writers
    )
    for topic, refused in ((TOPIC, writers), (SECRET, {**writers, WRITE: _TOPIC})):
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=TRANSACTION,
            v3_and_below_producer_id=5,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[0])],
        )
        yield VerificationParams(request, 3, refused)
    joined = [AddPartitionsToTxnTopic(name=TOPIC, partitions=[0])]
    of_brokers = AddPartitionsToTxnTransaction(transactional_id=TRANSACTION, topics=joined, **producer)
    yield VerificationParams(AddPartitionsToTxnRequest(transactions=[of_brokers]), 5, BUT_ADMINISTRATORS)
    yield VerificationParams(
        AddOffsetsToTxnRequest(transactional_id=TRANSACTION, group_id=GROUP, **producer), 3, with_group
    )
    committed = TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=1)
    topics = [TxnOffsetCommitRequestTopic(name=TOPIC, partitions=[committed])]
    yield VerificationParams(
        TxnOffsetCommitRequest(transactional_id=TRANSACTION, group_id=GROUP, topics=topics, **producer), 4, with_group
    )
    by_id = [TxnOffsetCommitRequestTopic(topic_id=topic_id, partitions=[committed])]
    yield VerificationParams(
        TxnOffsetCommitRequest(transactional_id=TRANSACTION, group_id=GROUP, topics=by_id, **producer), 6, with_group
    )
    yield VerificationParams(EndTxnRequest(transactional_id=TRANSACTION, committed=False, **producer), 4, writers)
    marked = WritableTxnMarker(topics=[WritableTxnMarkerTopic(name=TOPIC, partition_indexes=[0])], **producer)
    yield VerificationParams(WriteTxnMarkersRequest(markers=[marked]), 1, BUT_ADMINISTRATORS)
    yield VerificationParams(DescribeTransactionsRequest(transactional_ids=[TRANSACTION]), 0, writers)
    yield VerificationParams(ListTransactionsRequest(), 1, NOBODY)


def _topics_and_configurations() -> Iterator[VerificationParams]:
    topics = but(code=_TOPIC)
    created = CreatableTopic(name="new", num_partitions=1, replication_factor=1)
    yield VerificationParams(CreateTopicsRequest(topics=[created], validate_only=True), 7, topics)
    yield VerificationParams(
        CreatePartitionsRequest(
            topics=[CreatePartitionsTopic(name=TOPIC, count=9)], timeout_ms=1000, validate_only=True
        ),
        3,
        topics,
    )
    for version in (5, 6):
        request = DeleteTopicsRequest(
            topic_names=["unknown"], topics=[DeleteTopicState(name="unknown")], timeout_ms=1000
        )
        yield VerificationParams(request, version, topics)
    for kind, name, refused in (
        (ResourceType.TOPIC, TOPIC, topics),
        (ResourceType.GROUP, GROUP, but(code=_GROUP)),
        (ResourceType.BROKER, "1", BUT_ADMINISTRATORS),
        (ResourceType.CLIENT_METRICS, "metrics", BUT_ADMINISTRATORS),
    ):
        resource = {"resource_type": kind, "resource_name": name}
        yield VerificationParams(DescribeConfigsRequest(resources=[DescribeConfigsResource(**resource)]), 4, refused)
        replaced = AlterConfigsRequest(resources=[AlterConfigsResource(**resource)], validate_only=True)
        yield VerificationParams(replaced, 2, refused)
        altered = IncrementalAlterConfigsResource(**resource)
        yield VerificationParams(IncrementalAlterConfigsRequest(resources=[altered], validate_only=True), 1, refused)
    yield VerificationParams(ListConfigResourcesRequest(), 1, BUT_ADMINISTRATORS)


def _the_cluster() -> Iterator[VerificationParams]:
    partitions = [cluster_admin.TopicPartitions(topic=TOPIC, partitions=[0])]
    moved = [
        cluster_admin.ReassignableTopic(name=TOPIC, partitions=[cluster_admin.ReassignablePartition(replicas=None)])
    ]
    directory = AlterReplicaLogDir(path="/elsewhere", topics=[AlterReplicaLogDirTopic(name=TOPIC, partitions=[0])])
    voter = {"cluster_id": "another", "voter_id": 77, "voter_directory_id": Uuid(bytes([7] * 16))}
    metadata = QuorumTopic(topic_name="__cluster_metadata", partitions=[QuorumPartition(partition_index=0)])
    nothing = {
        "resource_type_filter": AclResourceType.TOPIC,
        "resource_name_filter": "nothing",
        "operation": AclOperation.ALL,
        "permission_type": 3,
    }
    # This ACL is invalid, so it is rejected even if the request is authorized.
    senseless = AclCreation(
        resource_type=AclResourceType.CLUSTER,
        resource_name="wrong",
        principal="User:x",
        host="*",
        operation=AclOperation.ALL,
        permission_type=3,
    )
    quota = AlterQuotaEntry(entity=[QuotaEntity(entity_type="user", entity_name="x")])
    requests: tuple[tuple[Request[Any], int], ...] = (
        (cluster_admin.ElectLeadersRequest(topic_partitions=partitions, timeout_ms=1000), 2),
        (cluster_admin.AlterPartitionReassignmentsRequest(topics=moved), 0),
        (cluster_admin.ListPartitionReassignmentsRequest(topics=None), 0),
        (AlterReplicaLogDirsRequest(dirs=[directory]), 2),
        (DescribeLogDirsRequest(topics=None), 4),
        (DescribeQuorumRequest(topics=[metadata]), 1),
        (AddRaftVoterRequest(timeout_ms=100, listeners=[], **voter), 0),
        (RemoveRaftVoterRequest(**voter), 0),
        (UpdateFeaturesRequest(feature_updates=[FeatureUpdateKey(feature="x", max_version_level=1)]), 1),
        (cluster_admin.UnregisterBrokerRequest(broker_id=77), 0),
        (UnregisterControllerRequest(controller_id=77), 0),
        (DescribeAclsRequest(**nothing), 3),
        (CreateAclsRequest(creations=[senseless]), 3),
        (DeleteAclsRequest(filters=[DeleteAclsFilter(**nothing)]), 3),
        (DescribeUserScramCredentialsRequest(users=[]), 0),
        (AlterUserScramCredentialsRequest(deletions=[ScramCredentialDeletion(name="x", mechanism=1)]), 0),
        (backup.ExportMetadataRequest(), 0),
        (backup.HoldCommitsRequest(), 0),
        (backup.RestoreMetadataRequest(), 0),
        (backup.RestoreBatchesRequest(), 0),
        (backup.RestoreRemoteLogRequest(), 0),
        (DescribeClientQuotasRequest(), 1),
        (AlterClientQuotasRequest(entries=[quota], validate_only=True), 1),
    )
    for request, version in requests:
        yield VerificationParams(request, version, BUT_ADMINISTRATORS)
