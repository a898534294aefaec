"""ConsumerGroupHeartbeat and ConsumerGroupDescribe: request validation and routing to the coordinator (KIP-848)."""

from typing import Any

import pytest

from broker.api.discovery.api_versions import ApiVersionsApi
from broker.api.groups.consumer_groups import ConsumerGroupsApi
from broker.api.groups.protocols import GroupProtocols
from broker.api.operations import GROUP_OPERATIONS
from broker.coordinator.effects import Effects, Waiter
from broker.coordinator.groups.coordinator import GroupEvent
from broker.requests.registry import ApiTable
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_message
from cluster.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from cluster.wire.messages.consumer_groups import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)
from tests.unit.broker.api.rig import ScriptedController, cluster_image
from tests.unit.broker.coordinator.groups.consumer_rig import GROUP, Rig, topic_id

#: The first heartbeat of a member.
JOIN: dict[str, Any] = {
    "group_id": GROUP,
    "member_id": "m1",
    "member_epoch": 0,
    "rebalance_timeout_ms": 1000,
    "subscribed_topic_names": ["a"],
    "topic_partitions": [],
}


class OneShard:
    """An in-memory coordinator with one partition. If `refusal` is set, every request fails with that error."""

    partitions = (0,)

    def __init__(self) -> None:
        self.rig = Rig({"a": 2})
        self.refusal: ErrorCode | None = None

    def submit(self, key: str, event: GroupEvent, waiter: Waiter) -> None:
        if self.refusal is not None:
            waiter.fail(self.refusal)
            return
        try:
            effects = event(self.rig.shard, self.rig.now)
        except KafkaError as error:
            waiter.fail(error.code)
            return
        assert isinstance(effects, Effects)
        for reply in effects.replies:
            reply.waiter.respond(reply.response)

    def query(self, key: str, query, waiter: Waiter) -> None:
        self.submit(key, lambda shard, now: query(shard), waiter)

    def query_partition(self, partition: int, query, waiter: Waiter) -> None:
        self.query("", query, waiter)


@pytest.fixture
def groups() -> OneShard:
    return OneShard()


@pytest.fixture
def api(groups: OneShard) -> ConsumerGroupsApi:
    protocols = GroupProtocols(ScriptedController(cluster_image()), ["consumer"])
    return ConsumerGroupsApi(groups=groups, protocols=protocols, assignors=("uniform", "range"))


def beat(api: ConsumerGroupsApi, version: int = 1, **fields: Any) -> ConsumerGroupHeartbeatResponse:
    context = RequestContext(version, "client", "PLAINTEXT", "127.0.0.1:5")
    response = api.heartbeat(ConsumerGroupHeartbeatRequest(**{**JOIN, **fields}), context)
    assert isinstance(response, ConsumerGroupHeartbeatResponse)
    return response


def describe(
    api: ConsumerGroupsApi, *group_ids: str, operations: bool = False, history: bool = False
) -> ConsumerGroupDescribeResponse:
    request = ConsumerGroupDescribeRequest(
        group_ids=group_ids, include_authorized_operations=operations, include_history=history
    )
    response = api.describe(request, RequestContext(1, "client", "PLAINTEXT", "127.0.0.1:5"))
    assert isinstance(response, ConsumerGroupDescribeResponse)
    return response


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"group_id": ""}, "GroupId can't be empty."),
        ({"group_id": " "}, "GroupId can't be empty."),
        ({"instance_id": ""}, "InstanceId can't be empty."),
        ({"rack_id": ""}, "RackId can't be empty."),
        ({"member_id": ""}, "MemberId can't be empty."),
        ({"member_id": "", "member_epoch": 3}, "MemberId can't be empty."),
        ({"rebalance_timeout_ms": -1}, "RebalanceTimeoutMs must be provided in first request."),
        ({"topic_partitions": None}, "TopicPartitions must be empty when (re-)joining."),
        (
            {"topic_partitions": [TopicPartitions(topic_id=topic_id("a"), partitions=[1])]},
            "TopicPartitions must be empty when (re-)joining.",
        ),
        (
            {"subscribed_topic_names": None},
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        ),
        ({"member_epoch": -2}, "InstanceId can't be null."),
        ({"member_epoch": -3}, "MemberEpoch is invalid."),
        ({"member_id": "m" * 9000}, "Ids must not be longer than 8192 bytes."),
    ],
)
def test_an_invalid_request_is_rejected_with_kafkas_message(
    api: ConsumerGroupsApi, groups: OneShard, fields: dict[str, Any], message: str
) -> None:
    response = beat(api, **fields)
    assert (response.error_code, response.error_message) == (ErrorCode.INVALID_REQUEST, message)
    assert groups.rig.shard.group_count == 0


def test_an_unknown_assignor_is_rejected(api: ConsumerGroupsApi) -> None:
    response = beat(api, server_assignor="sticky")
    assert response.error_code == ErrorCode.UNSUPPORTED_ASSIGNOR
    assert response.error_message == "ServerAssignor sticky is not supported. Supported assignors: uniform, range."
    assert beat(api, server_assignor="range").error_code == 0


def test_a_member_of_version_0_is_given_an_id(api: ConsumerGroupsApi) -> None:
    """KIP-1082: in later versions the member generates its own id."""
    response = beat(api, version=0, member_id="")
    assert response.error_code == 0
    assert len(response.member_id or "") == 22


def test_a_rejection_by_the_group_has_an_error_message(api: ConsumerGroupsApi) -> None:
    beat(api)
    response = beat(api, member_id="m2", member_epoch=7)
    assert response.error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert response.error_message == "Member m2 is not a member of group g."


def test_a_broker_that_is_not_the_coordinator_returns_not_coordinator(api: ConsumerGroupsApi, groups: OneShard) -> None:
    groups.refusal = ErrorCode.NOT_COORDINATOR
    assert beat(api).error_code == ErrorCode.NOT_COORDINATOR
    assert [group.error_code for group in describe(api, GROUP).groups] == [ErrorCode.NOT_COORDINATOR]


def test_groups_are_described_one_by_one(api: ConsumerGroupsApi) -> None:
    beat(api)
    found, missing, nameless = describe(api, GROUP, "other", "", operations=True).groups
    assert (found.error_code, found.group_state, found.assignor_name) == (0, "Stable", "uniform")
    assert found.authorized_operations == GROUP_OPERATIONS
    assert [member.member_id for member in found.members] == ["m1"]
    assert (missing.error_code, missing.error_message) == (ErrorCode.GROUP_ID_NOT_FOUND, "Group other not found.")
    assert nameless.error_code == ErrorCode.INVALID_GROUP_ID


@pytest.mark.parametrize(("version", "supported"), [(3, []), (4, [("group.version", 0, 1)])])
def test_the_group_version_feature_is_advertised(
    api: ConsumerGroupsApi, version: int, supported: list[tuple[str, int, int]]
) -> None:
    """KIP-584. A feature with minimum level 0 is advertised only from version 4."""
    versions = ApiVersionsApi(ApiTable([api]).advertised)
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    encoded = versions.api_versions(request, RequestContext(version, "client", "PLAINTEXT", "127.0.0.1:5"))
    response = decode_message(ApiVersionsResponse, version, encoded.body)
    features = [(feature.name, feature.min_version, feature.max_version) for feature in response.supported_features]
    assert [each for each in features if each[0] == "group.version"] == supported
    finalized = [(feature.name, feature.max_version_level) for feature in response.finalized_features]
    assert finalized == [("metadata.version", 29), ("group.version", 1), ("eligible.leader.replicas.version", 1)]
    assert {(key.api_key, key.min_version, key.max_version) for key in response.api_keys} >= {(68, 0, 1), (69, 0, 1)}


def test_rebalance_history_is_returned_on_request(api: ConsumerGroupsApi) -> None:
    beat(api)
    beat(api, member_epoch=-1)
    (reported,) = describe(api, GROUP, history=True).groups
    assert [each.text for each in reported.history] == ["member m1 joined", "member m1 left"]
    assert describe(api, GROUP).groups[0].history == ()
