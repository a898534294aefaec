"""DescribeCluster, ElectLeaders, AlterReplicaLogDirs, DescribeLogDirs, ApiVersions and the table of APIs."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from broker.requests.registry import ApiTable, serves
from broker.requests.responses import Encoded, RequestContext
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.commands import ElectionType, ElectLeaders, UnregisterBroker
from cluster.metadata.results import Done, ElectedLeader, LeadersElected
from cluster.wire.codec import decode_message
from cluster.wire.headers import decode_response
from cluster.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from cluster.wire.messages.cluster_admin import (
    DescribeClusterRequest,
    ElectLeadersRequest,
    TopicPartitions,
    UnregisterBrokerRequest,
)
from cluster.wire.messages.groups import HEARTBEAT, HeartbeatRequest, HeartbeatResponse
from cluster.wire.messages.log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirTopic,
    DescribableLogDirTopic,
    DescribeLogDirsRequest,
)
from cluster.wire.registry import APIS
from tests.unit.broker.api.rig import CLUSTER_ID, WALL_MS, Broker, batch, broker_image, cluster_image, partition_image
from tests.unit.broker.network.wire_rig import on_loop

# DescribeCluster.


def test_describe_cluster_matches_the_metadata_response(tmp_path: Path) -> None:
    """KIP-700."""
    brokers = [broker_image(1, listeners=("PLAINTEXT", "EXTERNAL")), broker_image(2), broker_image(3, fenced=True)]
    response = Broker(tmp_path, cluster_image(brokers=brokers)).ask(DescribeClusterRequest(), 1)
    assert (response.error_code, response.cluster_id, response.controller_id) == (0, CLUSTER_ID, 1)
    assert [(b.broker_id, b.host, b.port) for b in response.brokers] == [(1, "host-1", 9092), (2, "host-2", 9092)]
    assert response.cluster_authorized_operations == -(1 << 31)


def test_fenced_brokers_are_described_on_request(tmp_path: Path) -> None:
    """KIP-1073."""
    brokers = [broker_image(1), broker_image(2, fenced=True), broker_image(3, fenced=True, listeners=("OTHER",))]
    broker = Broker(tmp_path, cluster_image(brokers=brokers))
    response = broker.ask(DescribeClusterRequest(include_fenced_brokers=True), 2)
    assert [(b.broker_id, b.host, b.is_fenced) for b in response.brokers] == [(1, "host-1", False), (2, "host-2", True)]
    assert [b.broker_id for b in broker.ask(DescribeClusterRequest(), 2).brokers] == [1]


@pytest.mark.parametrize(
    ("kind", "code"), [(2, ErrorCode.MISMATCHED_ENDPOINT_TYPE), (3, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE)]
)
def test_only_brokers_are_described(tmp_path: Path, kind: int, code: ErrorCode) -> None:
    """KIP-919."""
    response = Broker(tmp_path).ask(DescribeClusterRequest(endpoint_type=kind), 1)
    assert response.error_code == code


# ElectLeaders.


@on_loop
async def test_elections_are_forwarded_to_the_controller(tmp_path: Path) -> None:
    """KIP-460."""
    broker = Broker(tmp_path)
    broker.controller.script = [
        LeadersElected(
            partitions=(
                ElectedLeader(topic="a", partition=0),
                ElectedLeader(
                    topic="b", partition=1, error_code=ErrorCode.ELECTION_NOT_NEEDED, error_message="it leads"
                ),
                ElectedLeader(topic="a", partition=2),
            )
        )
    ]
    wanted = [TopicPartitions(topic="a", partitions=[0, 2]), TopicPartitions(topic="b", partitions=[1])]
    response = await broker.await_answer(
        ElectLeadersRequest(election_type=1, topic_partitions=wanted, timeout_ms=5000), 2
    )
    (command,) = broker.controller.commands
    assert isinstance(command, ElectLeaders)
    assert command.election is ElectionType.UNCLEAN
    assert command.partitions == (TopicPartition("a", 0), TopicPartition("a", 2), TopicPartition("b", 1))
    assert not command.all_partitions
    assert [
        (topic.topic, [(p.partition_id, p.error_code, p.error_message) for p in topic.partition_result])
        for topic in response.replica_election_results
    ] == [("a", [(0, 0, None), (2, 0, None)]), ("b", [(1, ErrorCode.ELECTION_NOT_NEEDED, "it leads")])]


@on_loop
async def test_null_partitions_mean_all_partitions(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.controller.script = [LeadersElected(partitions=())]
    response = await broker.await_answer(ElectLeadersRequest(topic_partitions=None, timeout_ms=5000), 0)
    (command,) = broker.controller.commands
    assert isinstance(command, ElectLeaders)
    assert command.all_partitions
    assert response.replica_election_results == []


@on_loop
async def test_an_election_that_fails_as_a_whole_fails_for_every_partition(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.controller.refuse(ErrorCode.REQUEST_TIMED_OUT)
    wanted = [TopicPartitions(topic="a", partitions=[0])]
    response = await broker.await_answer(ElectLeadersRequest(topic_partitions=wanted, timeout_ms=5000), 2)
    assert response.error_code == ErrorCode.REQUEST_TIMED_OUT
    assert response.replica_election_results[0].partition_result[0].error_code == ErrorCode.REQUEST_TIMED_OUT


@on_loop
async def test_an_unknown_election_type_is_an_invalid_request(tmp_path: Path) -> None:
    response = await Broker(tmp_path).await_answer(ElectLeadersRequest(election_type=7, timeout_ms=5000), 2)
    assert response.error_code == ErrorCode.INVALID_REQUEST


# DescribeLogDirs.


def test_replica_sizes_are_reported(tmp_path: Path) -> None:
    """KIP-827: the response also has the total and usable bytes of the disk."""
    image = cluster_image({"a": [partition_image()] * 2, "b": [partition_image()]})
    broker = Broker(tmp_path, image)
    for topic, number in (("b", 0), ("a", 1), ("a", 0)):
        broker.replicas.add(topic, number)
    broker.replicas.partition("a", 1).leading().append(batch("x"), 1, WALL_MS)
    (result,) = broker.ask(DescribeLogDirsRequest(topics=None), 4).results
    assert (result.error_code, result.log_dir) == (0, "/data")
    assert result.total_bytes >= result.usable_bytes > 0
    assert result.usable_bytes > 0
    assert [topic.name for topic in result.topics] == ["a", "b"]
    sizes = {p.partition_index: (p.partition_size, p.offset_lag, p.is_future_key) for p in result.topics[0].partitions}
    assert sizes == {0: (0, 0, False), 1: (len(batch("x")), 0, False)}


def test_log_dirs_are_filtered_by_partition(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"a": [partition_image()] * 2}))
    for number in (0, 1):
        broker.replicas.add("a", number)
    wanted = [DescribableLogDirTopic(topic="a", partitions=[1, 5]), DescribableLogDirTopic(topic="z", partitions=[0])]
    (result,) = broker.ask(DescribeLogDirsRequest(topics=wanted), 4).results
    assert [p.partition_index for topic in result.topics for p in topic.partitions] == [1]


def test_a_hung_disk_is_reported_without_a_call_to_the_disk(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.is_disk_hung = True
    broker.replicas.image = broker.controller.image
    broker.replicas.leaderless = SimpleNamespace(ends=dict)
    (result,) = broker.ask(DescribeLogDirsRequest(topics=None, include_strays=True), 4).results
    assert (result.is_hung, result.error_code, result.total_bytes, result.usable_bytes) == (True, 0, -1, -1)
    assert not broker.ask(DescribeLogDirsRequest(topics=None), 4).results[0].is_hung


def test_no_directory_is_cordoned_off(tmp_path: Path) -> None:
    """KIP-1066."""
    (result,) = Broker(tmp_path).ask(DescribeLogDirsRequest(topics=None), 5).results
    assert (result.error_code, result.is_cordoned) == (ErrorCode.NONE, False)


# AlterReplicaLogDirs.


def test_a_replica_cannot_move_to_another_log_dir(tmp_path: Path) -> None:
    """KIP-113: there is one log directory."""
    broker = Broker(tmp_path, cluster_image({"a": [partition_image()] * 2}))
    broker.replicas.add("a", 0)
    here = [AlterReplicaLogDirTopic(name="a", partitions=[0, 1, 2]), AlterReplicaLogDirTopic(name="z", partitions=[0])]
    there = [AlterReplicaLogDirTopic(name="b", partitions=[0])]
    dirs = [AlterReplicaLogDir(path="/data", topics=here), AlterReplicaLogDir(path="/other", topics=there)]
    response = broker.ask(AlterReplicaLogDirsRequest(dirs=dirs), 2)
    assert {
        (topic.topic_name, p.partition_index): p.error_code for topic in response.results for p in topic.partitions
    } == {
        ("a", 0): ErrorCode.NONE,
        ("a", 1): ErrorCode.REPLICA_NOT_AVAILABLE,
        ("a", 2): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ("z", 0): ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ("b", 0): ErrorCode.LOG_DIR_NOT_FOUND,
    }


# ApiVersions.


def api_versions(broker: Broker, version: int, name: str = "lib", software_version: str = "1.0") -> ApiVersionsResponse:
    request = ApiVersionsRequest(client_software_name=name, client_software_version=software_version)
    response = broker.call(request, version)
    assert isinstance(response, Encoded)
    return decode_response(ApiVersionsResponse, version, bytes(4) + response.body)


@pytest.mark.parametrize("version", range(5))
def test_advertised_versions_match_the_api_table(tmp_path: Path, version: int) -> None:
    broker = Broker(tmp_path)
    response = api_versions(broker, version)
    reported = [(key.api_key, key.min_version, key.max_version) for key in response.api_keys]
    assert response.error_code == ErrorCode.NONE
    assert reported == list(broker.table.advertised)
    assert (18, 0, 5) in reported


def test_advertised_ranges_include_the_versions_that_clients_probe_for(tmp_path: Path) -> None:
    """librdkafka before 2.11 treats a feature as unsupported unless these exact versions are in the range."""
    ranges = {key: range(low, high + 1) for key, low, high in Broker(tmp_path).table.advertised}
    for key, version in ((0, 3), (1, 4), (0, 7), (1, 10), (0, 0), (2, 1), (22, 0)):
        assert version in ranges[key], (APIS[key].name, version)


def test_no_version_is_served_that_the_codec_does_not_know(tmp_path: Path) -> None:
    for key, route in Broker(tmp_path).table.items():
        assert set(route.versions) <= set(APIS[key].versions)
        assert route.advertised.max_version == route.versions[-1]


@pytest.mark.parametrize("name", ["", "-x", "x-", "a b", "ü"])
def test_an_invalid_client_software_name_is_rejected(tmp_path: Path, name: str) -> None:
    """KIP-511."""
    broker = Broker(tmp_path)
    assert api_versions(broker, 3, name=name).error_code == ErrorCode.INVALID_REQUEST
    assert api_versions(broker, 3, software_version=name).error_code == ErrorCode.INVALID_REQUEST
    assert api_versions(broker, 2, name=name).error_code == ErrorCode.NONE


@pytest.mark.parametrize(
    ("cluster_id", "node_id", "code"),
    [
        (None, -1, ErrorCode.NONE),
        (CLUSTER_ID, 1, ErrorCode.NONE),
        (CLUSTER_ID, 2, ErrorCode.REBOOTSTRAP_REQUIRED),
        ("another", 1, ErrorCode.REBOOTSTRAP_REQUIRED),
        (CLUSTER_ID, -1, ErrorCode.INVALID_REQUEST),
        (None, 1, ErrorCode.INVALID_REQUEST),
    ],
)
def test_a_client_that_expects_another_broker_is_sent_back(tmp_path, cluster_id, node_id, code):
    """KIP-1242."""
    request = ApiVersionsRequest(
        client_software_name="a", client_software_version="1", cluster_id=cluster_id, node_id=node_id
    )
    assert decode_message(ApiVersionsResponse, 5, Broker(tmp_path).call(request, 5).body).error_code == code


def test_api_versions_reports_finalized_features(tmp_path: Path) -> None:
    """KIP-584, KIP-890: clients choose the transaction protocol by transaction.version. Level 0 is omitted."""
    broker = Broker(tmp_path)
    supported = [
        ("metadata.version", 29, 33),
        ("transaction.version", 0, 2),
        ("group.version", 0, 1),
        ("share.version", 0, 2),
        ("streams.version", 0, 1),
        ("kraft.version", 0, 1),
        ("eligible.leader.replicas.version", 0, 1),
    ]
    for offset, level in ((5, 0), (6, 2), (7, 1)):
        broker.controller.image = replace(
            broker.controller.image, offset=offset, features={"transaction.version": level}
        )
        response = api_versions(broker, 4)
        assert [(each.name, each.min_version, each.max_version) for each in response.supported_features] == supported
        finalized = {each.name: each.max_version_level for each in response.finalized_features}
        always = {"metadata.version": 29, "eligible.leader.replicas.version": 1, "group.version": 1}
        assert finalized == always | ({"transaction.version": level} if level else {})
        assert response.finalized_features_epoch == offset


def test_features_with_min_level_0_are_hidden_from_older_clients(tmp_path: Path) -> None:
    """Older clients cannot parse a minimum level of 0 (KAFKA-17011)."""
    response = api_versions(Broker(tmp_path), 3)
    assert [each.name for each in response.supported_features] == ["metadata.version"]


@on_loop
async def test_a_broker_can_be_unregistered(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.controller.script.append(Done())
    broker.controller.refuse(ErrorCode.BROKER_ID_NOT_REGISTERED)
    assert (await broker.await_answer(UnregisterBrokerRequest(broker_id=3), 0)).error_code == ErrorCode.NONE
    assert broker.controller.commands == [UnregisterBroker(broker_id=3)]
    unknown = await broker.await_answer(UnregisterBrokerRequest(broker_id=9), 0)
    assert unknown.error_code == ErrorCode.BROKER_ID_NOT_REGISTERED


def test_two_handlers_for_one_api_are_a_programming_error() -> None:
    class One:
        @serves(HEARTBEAT, "0-4")
        def heartbeat(self, request: HeartbeatRequest, context: RequestContext) -> HeartbeatResponse:
            return HeartbeatResponse()

    with pytest.raises(AssertionError, match="served twice"):
        ApiTable([One(), One()])


def test_a_version_without_codec_cannot_be_served() -> None:
    with pytest.raises(AssertionError, match="no codec"):
        serves(HEARTBEAT, "0-99")
