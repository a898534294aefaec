"""Metadata: topic selection, broker addresses and automatic topic creation."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from broker.requests.responses import ClientSoftware, Encoded, RequestContext
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID
from cluster.metadata.commands import CreateTopics, NewTopic
from cluster.metadata.image import MetadataImage
from cluster.metadata.results import CreatedTopic, TopicsCreated
from cluster.wire.headers import decode_response
from cluster.wire.messages.metadata import METADATA, MetadataRequest, MetadataRequestTopic, MetadataResponse
from tests.unit.broker.api.rig import (
    CLUSTER_ID,
    Broker,
    broker_image,
    cluster_image,
    partition_image,
    topic_id,
)
from tests.unit.broker.network.wire_rig import on_loop

NO_CREATION = {"auto.create.topics.enable": "false"}


def metadata_request(*names: str | None, ids: tuple[Any, ...] = (), **fields: Any) -> MetadataRequest:
    topics = [MetadataRequestTopic(name=name) for name in names]
    topics += [MetadataRequestTopic(name=None, topic_id=each) for each in ids]
    return MetadataRequest(topics=topics, **fields)


def answer(broker: Broker, request: MetadataRequest, version: int, listener: str = "PLAINTEXT") -> MetadataResponse:
    """Send the request and return the decoded response."""
    encoded = broker.call(request, version, listener=listener)
    assert isinstance(encoded, Encoded)
    return decode_response(MetadataResponse, version, bytes(4) + encoded.body)


def broker_with(directory: Path, image: MetadataImage) -> Broker:
    return Broker(directory, image, NO_CREATION)


def two_topics() -> MetadataImage:
    return cluster_image({"a": [partition_image()], "b": [partition_image(leader=2), partition_image(leader=3)]})


# Topic selection.


@pytest.mark.parametrize(
    ("topics", "version", "names"),
    [([], 0, ["a", "b"]), ([], 1, []), (None, 1, ["a", "b"]), (None, 13, ["a", "b"]), ([], 12, [])],
)
def test_all_topics_are_an_empty_list_in_version_0_and_null_later(
    tmp_path: Path, topics: list[Any] | None, version: int, names: list[str]
) -> None:
    response = answer(broker_with(tmp_path, two_topics()), MetadataRequest(topics=topics), version)
    assert [topic.name for topic in response.topics] == names


@pytest.mark.parametrize("version", range(14))
def test_every_version_returns_brokers_and_leaders(tmp_path: Path, version: int) -> None:
    response = answer(broker_with(tmp_path, two_topics()), metadata_request("b"), version)
    assert [(b.node_id, b.host, b.port) for b in response.brokers] == [
        (1, "host-1", 9092),
        (2, "host-2", 9092),
        (3, "host-3", 9092),
    ]
    (topic,) = response.topics
    assert [p.leader_id for p in topic.partitions] == [2, 3]
    assert [list(p.replica_nodes) for p in topic.partitions] == [[1, 2, 3]] * 2
    if version >= 7:
        assert [p.leader_epoch for p in topic.partitions] == [5, 5]
    if version >= 10:
        assert topic.topic_id == topic_id("b")
    if version >= 2:
        assert response.cluster_id == CLUSTER_ID


def test_an_unknown_topic_is_echoed_with_its_error(tmp_path: Path) -> None:
    (topic,) = answer(broker_with(tmp_path, two_topics()), metadata_request("c"), 9).topics
    assert (topic.name, topic.error_code) == ("c", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


@pytest.mark.parametrize("name", ["", ".", "..", "a/b", "x" * 250, "ü"])
def test_an_illegal_name_is_an_invalid_topic(tmp_path: Path, name: str) -> None:
    (topic,) = answer(broker_with(tmp_path, two_topics()), metadata_request(name), 9).topics
    assert topic.error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


def test_a_topic_asked_for_twice_is_answered_once(tmp_path: Path) -> None:
    assert len(answer(broker_with(tmp_path, two_topics()), metadata_request("a", "a"), 9).topics) == 1


def test_topics_are_found_by_id(tmp_path: Path) -> None:
    """KIP-516: the entry for an unknown id has no name."""
    response = answer(broker_with(tmp_path, two_topics()), metadata_request(ids=(topic_id("a"), topic_id("gone"))), 12)
    assert [(topic.name, topic.error_code) for topic in response.topics] == [
        ("a", ErrorCode.NONE),
        (None, ErrorCode.UNKNOWN_TOPIC_ID),
    ]


def test_coordinator_topics_are_marked_internal(tmp_path: Path) -> None:
    image = cluster_image({"__consumer_offsets": [partition_image()]})
    (topic,) = answer(broker_with(tmp_path, image), MetadataRequest(topics=None), 9).topics
    assert topic.is_internal


# Leaders and addresses.


def test_a_partition_without_leader_stays_in_the_list(tmp_path: Path) -> None:
    """If a partition were missing, a consumer would conclude that the topic shrank."""
    image = cluster_image({"t": [partition_image(leader=-1), partition_image()]})
    (topic,) = answer(broker_with(tmp_path, image), metadata_request("t"), 9).topics
    assert topic.error_code == ErrorCode.NONE
    assert [(p.partition_index, p.leader_id, p.error_code) for p in topic.partitions] == [
        (0, -1, ErrorCode.LEADER_NOT_AVAILABLE),
        (1, 1, ErrorCode.NONE),
    ]


@pytest.mark.parametrize("name", [None, "", "b", "new"])
def test_an_id_decides_whatever_the_name_is(tmp_path, name):
    """Java sends an empty name beside the id."""
    request = MetadataRequest(topics=[MetadataRequestTopic(name=name, topic_id=topic_id("a"))])
    (topic,) = answer(Broker(tmp_path, two_topics()), request, 12).topics
    assert (topic.name, topic.error_code) == ("a", ErrorCode.NONE)


def listeners_apart() -> MetadataImage:
    """Return an image in which the leader, broker 2, has no EXTERNAL listener."""
    brokers = [
        broker_image(1, listeners=("PLAINTEXT", "EXTERNAL")),
        broker_image(2),
        broker_image(3, listeners=("PLAINTEXT", "EXTERNAL")),
    ]
    return cluster_image({"t": [partition_image(leader=2)]}, brokers=brokers)


def test_addresses_match_the_clients_listener(tmp_path: Path) -> None:
    """KIP-103: a broker that has no such listener is left out, because the client could not reach it."""
    broker = broker_with(tmp_path, listeners_apart())
    response = answer(broker, metadata_request("t"), 9, "EXTERNAL")
    assert [(b.node_id, b.port) for b in response.brokers] == [(1, 9093), (3, 9093)]
    (partition,) = response.topics[0].partitions
    assert (partition.leader_id, partition.error_code) == (-1, ErrorCode.LISTENER_NOT_FOUND)
    assert list(partition.offline_replicas) == [2]
    assert list(partition.replica_nodes) == [1, 2, 3]
    (inside,) = answer(broker, metadata_request("t"), 9).topics[0].partitions
    assert (inside.leader_id, inside.error_code) == (2, ErrorCode.NONE)


def test_older_versions_report_a_missing_listener_as_leader_not_available(tmp_path: Path) -> None:
    (partition,) = (
        answer(broker_with(tmp_path, listeners_apart()), metadata_request("t"), 5, "EXTERNAL").topics[0].partitions
    )
    assert partition.error_code == ErrorCode.LEADER_NOT_AVAILABLE


def test_fenced_brokers_are_left_out_and_their_replicas_are_offline(tmp_path: Path) -> None:
    brokers = [broker_image(1), broker_image(2, fenced=True), broker_image(3)]
    image = cluster_image({"t": [partition_image(isr=(1, 3))]}, brokers=brokers)
    response = answer(broker_with(tmp_path, image), metadata_request("t"), 9)
    assert [b.node_id for b in response.brokers] == [1, 3]
    (partition,) = response.topics[0].partitions
    assert (list(partition.isr_nodes), list(partition.offline_replicas)) == ([1, 3], [2])


def test_the_oldest_version_lists_only_replicas_that_can_be_reached(tmp_path: Path) -> None:
    brokers = [broker_image(1), broker_image(2, fenced=True), broker_image(3)]
    image = cluster_image({"t": [partition_image(isr=(1, 3))]}, brokers=brokers)
    (partition,) = answer(broker_with(tmp_path, image), metadata_request("t"), 0).topics[0].partitions
    assert list(partition.replica_nodes) == [1, 3]
    assert (partition.leader_id, partition.error_code) == (1, ErrorCode.REPLICA_NOT_AVAILABLE)


def test_a_missing_rack_is_null(tmp_path: Path) -> None:
    image = cluster_image(brokers=[broker_image(1), broker_image(2, rack="r")])
    assert [b.rack for b in answer(broker_with(tmp_path, image), metadata_request(), 9).brokers] == [None, "r"]


def test_the_controller_is_a_broker_that_the_client_can_reach(tmp_path: Path) -> None:
    """KIP-590: every broker forwards admin requests, so a broker can name itself as the controller."""
    assert answer(broker_with(tmp_path, two_topics()), metadata_request(), 9).controller_id == 1
    image = cluster_image(brokers=[broker_image(1, fenced=True), broker_image(2)])
    assert answer(broker_with(tmp_path, image), metadata_request(), 9).controller_id == 2
    assert answer(broker_with(tmp_path, cluster_image(brokers=[])), metadata_request(), 9).controller_id == -1


def test_authorized_operations_are_returned_on_request(tmp_path: Path) -> None:
    """KIP-430."""
    broker = broker_with(tmp_path, two_topics())
    asking = metadata_request("a", include_cluster_authorized_operations=True, include_topic_authorized_operations=True)
    reported, quiet = answer(broker, asking, 8), answer(broker, metadata_request("a"), 8)
    assert reported.cluster_authorized_operations == 0b1111110100000
    assert reported.topics[0].topic_authorized_operations == 0b110111111000
    assert quiet.cluster_authorized_operations == quiet.topics[0].topic_authorized_operations == -(1 << 31)


# Response cache.


def test_a_response_is_cached_until_the_metadata_changes(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, two_topics())
    first = broker.call(metadata_request("a"), 9)
    assert broker.call(metadata_request("a"), 9) is first
    assert broker.call(metadata_request("a"), 8) is not first
    assert broker.call(metadata_request("b"), 9) is not first
    broker.controller.image = cluster_image({"a": [partition_image(leader=3)]})
    assert answer(broker, metadata_request("a"), 9).topics[0].partitions[0].leader_id == 3


# Creation.


def creates(broker: Broker, *names: str) -> None:
    """Let the next command create topics."""
    new = cluster_image({name: [partition_image()] for name in (*broker.controller.image.topic_ids, *names)}, offset=2)
    broker.controller.script.append(TopicsCreated(topics=tuple(CreatedTopic(name=name) for name in names)))

    def appear(command: object) -> None:
        broker.controller.image = new

    broker.controller.on_command = appear


@on_loop
async def test_a_missing_topic_is_created_and_returned_with_its_leader(tmp_path: Path) -> None:
    broker = Broker(tmp_path, two_topics())
    creates(broker, "new")
    response = await broker.await_answer(metadata_request("a", "new"), 9)
    assert [(topic.name, topic.error_code) for topic in response.topics] == [("a", 0), ("new", 0)]
    assert response.topics[1].partitions[0].leader_id == 1
    assert broker.controller.commands == [CreateTopics(topics=(NewTopic(name="new"),))]


@pytest.mark.parametrize("version", [0, 3, 4])
@on_loop
async def test_up_to_version_3_every_request_allows_creation(tmp_path: Path, version: int) -> None:
    broker = Broker(tmp_path, two_topics())
    creates(broker, "new")
    response = await broker.await_answer(metadata_request("new"), version)
    assert response.topics[0].error_code == ErrorCode.NONE


@pytest.mark.parametrize(
    ("request_", "settings"),
    [
        (metadata_request("new", allow_auto_topic_creation=False), {}),
        (metadata_request("new"), NO_CREATION),
        (metadata_request("__consumer_offsets"), {}),
        (metadata_request("not/legal"), {}),
        (metadata_request(ids=(topic_id("new"),)), {}),
        (MetadataRequest(topics=None), {}),
    ],
)
def test_no_topic_is_created_unless_request_and_config_allow_it(
    tmp_path: Path, request_: MetadataRequest, settings: dict[str, str]
) -> None:
    broker = Broker(tmp_path, two_topics(), settings)
    answer(broker, request_, 12)
    assert broker.controller.commands == []


@on_loop
async def test_concurrent_requests_for_a_missing_topic_share_one_command(tmp_path: Path) -> None:
    broker = Broker(tmp_path, two_topics())
    creates(broker, "new")
    responses = await asyncio.gather(*(broker.await_answer(metadata_request("new"), 9) for _ in range(5)))
    assert [response.topics[0].error_code for response in responses] == [0] * 5
    assert len(broker.controller.commands) == 1


@on_loop
async def test_a_client_disconnect_does_not_cancel_a_shared_creation(tmp_path: Path) -> None:
    broker = Broker(tmp_path, two_topics())
    creates(broker, "new")
    leaving = asyncio.ensure_future(broker.await_answer(metadata_request("new"), 9))
    staying = asyncio.ensure_future(broker.await_answer(metadata_request("new"), 9))
    await asyncio.sleep(0)
    leaving.cancel()
    assert (await staying).topics[0].error_code == ErrorCode.NONE
    await broker.spawner.join()


@pytest.mark.parametrize(
    ("code", "expected_code"),
    [
        (ErrorCode.REQUEST_TIMED_OUT, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (ErrorCode.INVALID_REPLICATION_FACTOR, ErrorCode.INVALID_REPLICATION_FACTOR),
        (ErrorCode.POLICY_VIOLATION, ErrorCode.POLICY_VIOLATION),
    ],
)
@on_loop
async def test_a_creation_error_is_returned_unless_it_is_retriable(
    tmp_path: Path, code: ErrorCode, expected_code: ErrorCode
) -> None:
    broker = Broker(tmp_path, two_topics())
    broker.controller.refuse(code)
    (topic,) = (await broker.await_answer(metadata_request("new"), 9)).topics
    assert (topic.error_code, topic.topic_id) == (expected_code, ZERO_UUID)


@on_loop
async def test_a_topic_created_concurrently_is_not_an_error(tmp_path: Path) -> None:
    broker = Broker(tmp_path, two_topics())
    creates(broker, "new")
    broker.controller.script = [
        TopicsCreated(topics=(CreatedTopic(name="new", error_code=ErrorCode.TOPIC_ALREADY_EXISTS),))
    ]
    (topic,) = (await broker.await_answer(metadata_request("new"), 9)).topics
    assert topic.error_code == ErrorCode.NONE


@pytest.mark.parametrize(
    ("static", "dynamic", "expected"),
    [
        ({}, {}, (-1, -1)),
        ({"num.partitions": "5", "default.replication.factor": "2"}, {}, (5, 2)),
        ({"num.partitions": "5", "default.replication.factor": "2"}, {"num.partitions": "9"}, (-1, 2)),
    ],
)
@on_loop
async def test_the_defaults_in_the_file_of_a_broker_go_with_an_automatic_creation(tmp_path, static, dynamic, expected):
    broker = Broker(tmp_path, cluster_image(broker_configs={"": dynamic}), static)
    creates(broker, "new")
    await broker.await_answer(metadata_request("new"), 12)
    (topic,) = broker.controller.commands[0].topics
    assert (topic.partitions, topic.replication_factor) == expected


def test_java_gets_an_empty_name_for_an_unknown_id_because_its_consumer_fails_on_null(tmp_path):
    handle = broker_with(tmp_path, two_topics()).table[METADATA.key].handle
    context = RequestContext(12, None, "PLAINTEXT", "here", software=ClientSoftware())
    for software, name in (("librdkafka", None), ("apache-kafka-java", "")):
        context.software.identify(software)
        body = handle(metadata_request(ids=(topic_id("gone"),)), context).body
        assert decode_response(MetadataResponse, 12, bytes(4) + body).topics[0].name == name
