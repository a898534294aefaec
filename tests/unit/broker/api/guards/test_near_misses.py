"""Each API is refused with every right but a needed one, and is served with the needed rights alone."""

import itertools
from functools import partial

import pytest

from broker.api.guards.table import GUARDS
from cluster.security.acls import CLUSTER_NAME, AclOperation, AclResourceType, Permission
from cluster.wire.messages import backup, share_fetch, share_groups
from cluster.wire.messages.topics import DeleteTopicsRequest
from tests.unit.broker.api.guards.guarded import codes, entry, guarded
from tests.unit.broker.api.guards.requests import GROUP, REFUSALS, SHARE_MEMBER, TOPIC, sample_requests
from tests.unit.broker.api.rig import topic_id
from tests.unit.broker.network.wire_rig import on_loop

pytestmark = pytest.mark.long

#: The rights that the first sample request of an API needs. `|` separates alternatives.
_APIS_BY_NEEDS = {
    "": """ApiVersions CreateDelegationToken RenewDelegationToken ExpireDelegationToken DescribeDelegationToken
        DescribeCluster ListGroups ListTransactions""",
    "topic:write": "Produce",
    "topic:read": "Fetch DescribeProducers",
    "topic:describe": "ListOffsets Metadata DescribeTopicPartitions",
    "topic:describe|cluster:cluster_action": "OffsetForLeaderEpoch",
    "topic:delete": "DeleteRecords",
    "topic:delete|cluster:delete": "DeleteTopics",
    "topic:create|cluster:create": "CreateTopics",
    "topic:alter": "CreatePartitions",
    "topic:describe_configs": "DescribeConfigs",
    "topic:alter_configs": "AlterConfigs IncrementalAlterConfigs",
    "topic:write|cluster:idempotent_write": "InitProducerId",
    "group:describe": "FindCoordinator DescribeGroups ConsumerGroupDescribe StreamsGroupDescribe ShareGroupDescribe",
    "group:read": "JoinGroup SyncGroup Heartbeat LeaveGroup StreamsGroupTopologyDescriptionUpdate",
    "group:delete": "DeleteGroups",
    "group:read topic:describe": "ConsumerGroupHeartbeat StreamsGroupHeartbeat ShareGroupHeartbeat",
    "group:read topic:read": "OffsetCommit ShareFetch ShareAcknowledge AlterShareGroupOffsets",
    "group:describe topic:describe": "OffsetFetch DescribeShareGroupOffsets",
    "group:delete topic:read": "OffsetDelete DeleteShareGroupOffsets",
    "transactional_id:describe": "DescribeTransactions",
    "transactional_id:write": "EndTxn",
    "transactional_id:write topic:write": "AddPartitionsToTxn",
    "transactional_id:write group:read": "AddOffsetsToTxn",
    "transactional_id:write group:read topic:read": "TxnOffsetCommit",
    "cluster:alter|cluster:cluster_action": "WriteTxnMarkers",
    "cluster:cluster_action": """InitializeShareGroupState ReadShareGroupState WriteShareGroupState
        DeleteShareGroupState ReadShareGroupStateSummary""",
    "cluster:alter": """ElectLeaders AlterPartitionReassignments AlterReplicaLogDirs AddRaftVoter RemoveRaftVoter
        UpdateFeatures UnregisterBroker UnregisterController CreateAcls DeleteAcls AlterUserScramCredentials""",
    "cluster:describe": """ListPartitionReassignments DescribeLogDirs DescribeQuorum DescribeAcls
        DescribeUserScramCredentials""",
    "cluster:describe_configs": "ListConfigResources DescribeClientQuotas",
    "cluster:alter_configs": "AlterClientQuotas",
    "cluster:alter cluster:cluster_action": "ExportMetadata HoldCommits RestoreMetadata",
    "cluster:alter cluster:cluster_action topic:write topic:delete": "RestoreBatches RestoreRemoteLog",
}
NEEDS = {
    api: [each.split("|") for each in needs.split()] for needs, apis in _APIS_BY_NEEDS.items() for api in apis.split()
}


def acl(right, permission=Permission.ALLOW):
    kind, operation = right.upper().split(":")
    name = CLUSTER_NAME if kind == "CLUSTER" else "*"
    return entry("alice", AclOperation[operation], AclResourceType[kind], name, permission=permission)


def requests():
    """Yield requests with their versions. The first ones name an existing topic, where their samples do not."""
    member, of_topic = {"group_id": GROUP, "member_id": SHARE_MEMBER}, {"topic_id": topic_id(TOPIC)}
    for kind, epoch, batches in (
        (partial(share_fetch.ShareFetchRequest, max_records=1, batch_size=1), 0, []),
        (share_fetch.ShareAcknowledgeRequest, 1, [share_fetch.AcknowledgementBatch(acknowledge_types=[1])]),
    ):
        partitions = [share_fetch.ShareTopicPartition(acknowledgement_batches=batches)]
        yield (
            kind(
                **member, share_session_epoch=epoch, topics=[share_fetch.ShareTopic(**of_topic, partitions=partitions)]
            ),
            2,
        )
    yield share_groups.ShareGroupHeartbeatRequest(**member, member_epoch=5, subscribed_topic_names=[TOPIC]), 1
    altered = share_groups.AlterShareOffsetsTopic(
        topic_name=TOPIC, partitions=[share_groups.AlterShareOffsetsPartition()]
    )
    yield share_groups.AlterShareGroupOffsetsRequest(group_id=GROUP, topics=[altered]), 0
    deleted = share_groups.DeleteShareOffsetsTopic(topic_name=TOPIC)
    yield share_groups.DeleteShareGroupOffsetsRequest(group_id=GROUP, topics=[deleted]), 0
    yield DeleteTopicsRequest(topic_names=[TOPIC], timeout_ms=1000), 5
    yield backup.RestoreBatchesRequest(**of_topic), 0
    yield backup.RestoreRemoteLogRequest(**of_topic), 0
    for each in sample_requests(topic_id(TOPIC)):
        yield each.request, each.version


#: The request that creates the session or the group of an API.
_BEFORE = {"ShareAcknowledge": "ShareFetch", "OffsetDelete": "OffsetCommit"}


async def is_refused(broker, api):
    def request_of(name):
        return next(each for each in requests() if each[0].api.name == name)

    if api in _BEFORE:
        await broker.answer("admin", *request_of(_BEFORE[api]))
    return not REFUSALS.isdisjoint(codes(await broker.answer("alice", *request_of(api))))


def test_every_api_has_its_needs():
    assert NEEDS.keys() == {api.name for api in GUARDS} - {"SaslHandshake", "SaslAuthenticate"}


@pytest.mark.parametrize("api", NEEDS)
@on_loop
async def test_an_api_needs_exactly_its_rights(tmp_path, api):
    broker = await guarded(tmp_path)
    everything = [acl(f"{kind}:all") for kind in ("topic", "group", "cluster", "transactional_id")]
    for alternatives in NEEDS[api]:
        broker.allow(*everything, *(acl(each, Permission.DENY) for each in alternatives))
        assert await is_refused(broker, api), alternatives
    for rights in itertools.product(*NEEDS[api]):
        broker.allow(*map(acl, rights))
        assert not await is_refused(broker, api), rights
