"""Authorization of every API, for users with no rights, read rights, write rights and all rights."""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from broker.api.guards import metadata
from broker.api.guards.table import GUARDS
from broker.api.operations import GROUP_OPERATIONS, OPERATIONS_NOT_REQUESTED
from broker.requests.responses import CloseConnection, RequestContext, await_response
from broker.security.authorizer import bits_of
from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.results import CreatedTopic, TopicsCreated
from cluster.records.record import NewRecord, build_batch
from cluster.security.acls import CLUSTER_NAME, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.principals import node, user
from cluster.wire.messages.cluster_admin import DescribeClusterRequest
from cluster.wire.messages.consumer_groups import ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from cluster.wire.messages.groups import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest
from cluster.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)
from cluster.wire.messages.offsets import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
)
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.sasl import SASL_AUTHENTICATE, SASL_HANDSHAKE
from cluster.wire.messages.topic_partitions import Cursor, DescribeTopicPartitionsRequest, TopicRequest
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest, DeleteTopicsRequest, DeleteTopicState
from cluster.wire.messages.transactions import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from tests.unit.broker.api.guards.guarded import GuardedBroker, codes, commit_offsets, entry, guarded
from tests.unit.broker.api.guards.requests import GROUP, NOTHING, REFUSALS, RIGHTS, SECRET, TOPIC, sample_requests
from tests.unit.broker.api.rig import Awaited, topic_id, turn
from tests.unit.broker.network.wire_rig import on_loop


def test_there_is_a_sample_request_for_every_api() -> None:
    # The two SASL APIs are handled before the client has a principal.
    assert {query.request.api for query in sample_requests(topic_id(TOPIC))} == GUARDS.keys() - {
        SASL_HANDSHAKE,
        SASL_AUTHENTICATE,
    }


@pytest.mark.parametrize("who", RIGHTS)
@on_loop
async def test_every_api_denies_the_same_users_as_apache_kafka(tmp_path: Path, who: str) -> None:
    broker = GuardedBroker(tmp_path, (TOPIC, SECRET))
    await broker.start()
    broker.allow(*(entry(name, *right) for name, rights in RIGHTS.items() for right in rights))
    wrong = []
    for query in sample_requests(topic_id(TOPIC)):
        response = await broker.answer(who, query.request, query.version)
        expected = {query.refused[who]} if who in query.refused else set()
        if REFUSALS.intersection(codes(response)) != expected:
            wrong.append(f"{query.request} v{query.version}: {response}")
    assert not wrong, "\n".join(wrong)


def names_of(items: Iterable[Any]) -> list[str]:
    return [item.name for item in items]


@on_loop
async def test_errors_do_not_reveal_which_resources_exist(tmp_path: Path) -> None:
    """A user without rights gets the same responses whether or not the topics and groups exist."""
    full, empty = await guarded(tmp_path / "full"), await guarded(tmp_path / "empty", topics=())
    await commit_offsets(full, GROUP, TOPIC)
    # Topic ids cannot be guessed, so their existence need not be hidden.
    unknown_topic_id = Uuid(b"\7" * 16)
    for one, other in zip(sample_requests(unknown_topic_id), sample_requests(unknown_topic_id), strict=True):
        received = await full.answer(NOTHING, one.request, one.version)
        assert received == await empty.answer(NOTHING, other.request, other.version)


@on_loop
async def test_listing_all_topics_returns_only_authorized_topics(tmp_path: Path) -> None:
    read = entry("alice", AclOperation.READ, AclResourceType.TOPIC, TOPIC)
    broker = await guarded(tmp_path, read)
    for version in (0, 1, 12):
        for who, expected in (("alice", [TOPIC]), ("bob", [])):
            everything = MetadataRequest(topics=None if version else [])
            response = await broker.answer(who, everything, version)
            assert (names_of(response.topics), len(response.brokers)) == (expected, 3)
            assert set(codes(response)) <= {ErrorCode.NONE}
    page = await broker.answer("alice", DescribeTopicPartitionsRequest(), 0)
    assert names_of(page.topics) == [TOPIC]
    whole = await broker.answer("admin", MetadataRequest(topics=None), 12)
    assert {TOPIC, SECRET} < set(names_of(whole.topics))


@on_loop
async def test_a_delayed_topic_list_hides_topics_created_meanwhile(tmp_path: Path) -> None:
    broker = await guarded(tmp_path)
    known = list(broker.controller.image.topic_ids)
    broker.allow(*(entry("alice", AclOperation.DESCRIBE, AclResourceType.TOPIC, name) for name in known))

    async def answer_later(request: MetadataRequest, context: RequestContext) -> MetadataResponse:
        image = broker.controller.image
        broker.show(replace(image, topic_ids={**image.topic_ids, "new": topic_id("new")}))
        return MetadataResponse(topics=[MetadataResponseTopic(name=name) for name in (*known, "new")])

    context = RequestContext(12, "test", "PLAINTEXT", "here", principal=user("alice"))
    response = await await_response(metadata.topics(broker.access, answer_later, MetadataRequest(topics=None), context))
    assert sorted(names_of(response.topics)) == sorted(known)


@on_loop
async def test_paging_continues_after_a_cursor_topic_that_is_now_hidden(tmp_path: Path) -> None:
    """KIP-966. If the request names no topics, the cursor may point anywhere."""
    may_describe_topic = [entry("alice", AclOperation.DESCRIBE, AclResourceType.TOPIC, name) for name in ("a", "c")]
    broker = await guarded(tmp_path, *may_describe_topic, topics=("a", "b", "c"))

    async def page(*names: str, cursor: str) -> Any:
        begin = Cursor(topic_name=cursor, partition_index=0)
        request = DescribeTopicPartitionsRequest(topics=[TopicRequest(name=name) for name in names], cursor=begin)
        return await broker.answer("alice", request, 0)

    for names, cursor, expected in (((), "b", ["c"]), ((), "d", []), (("a", "b", "c"), "b", ["c", "b"])):
        response = await page(*names, cursor=cursor)
        assert names_of(response.topics) == expected
        assert response.next_cursor is None
    # An invalid cursor is rejected regardless of ACLs.
    assert set(codes(await page("a", "c", cursor="b"))) == {ErrorCode.INVALID_REQUEST}


@on_loop
async def test_authorized_operations_reflect_the_acls(tmp_path: Path) -> None:
    """KIP-430."""
    topic, group, cluster = AclResourceType.TOPIC, AclResourceType.GROUP, AclResourceType.CLUSTER
    broker = await guarded(
        tmp_path,
        entry("alice", AclOperation.WRITE, topic, TOPIC),
        entry("alice", AclOperation.ALL, group, GROUP),
        entry("alice", AclOperation.DELETE, group, GROUP, permission=Permission.DENY),
        entry("bob", AclOperation.ALTER, cluster, CLUSTER_NAME),
    )
    by_name = MetadataRequestTopic(name=TOPIC)
    everything = {"include_topic_authorized_operations": True, "include_cluster_authorized_operations": True}
    response = await broker.answer("alice", MetadataRequest(topics=[by_name], **everything), 9)
    expected = bits_of((AclOperation.WRITE, AclOperation.DESCRIBE))
    assert (response.topics[0].topic_authorized_operations, response.cluster_authorized_operations) == (expected, 0)
    page = await broker.answer("alice", DescribeTopicPartitionsRequest(), 0)
    assert page.topics[0].topic_authorized_operations == expected
    refused = await broker.answer("bob", MetadataRequest(topics=[by_name], **everything), 9)
    may_alter = bits_of((AclOperation.ALTER, AclOperation.DESCRIBE))
    assert (refused.topics[0].topic_authorized_operations, refused.cluster_authorized_operations) == (
        OPERATIONS_NOT_REQUESTED,
        may_alter,
    )
    cluster_request = DescribeClusterRequest(include_cluster_authorized_operations=True)
    assert (await broker.answer("bob", cluster_request, 1)).cluster_authorized_operations == may_alter
    await commit_offsets(broker, GROUP, TOPIC)
    described = await broker.answer(
        "alice", DescribeGroupsRequest(groups=[GROUP], include_authorized_operations=True), 5
    )
    assert described.groups[0].authorized_operations == GROUP_OPERATIONS & ~(1 << AclOperation.DELETE)


def records() -> bytearray:
    return build_batch([NewRecord(None, b"value", 1_700_000_000_000)])


def produce(*topics: str, acks: int = 1) -> ProduceRequest:
    return ProduceRequest(
        acks=acks,
        timeout_ms=1000,
        topic_data=[
            TopicProduceData(name=name, partition_data=[PartitionProduceData(index=0, records=records())])
            for name in topics
        ],
    )


@on_loop
async def test_produce_writes_authorized_topics_and_denies_the_rest(tmp_path: Path) -> None:
    broker = await guarded(tmp_path, entry("alice", AclOperation.WRITE, AclResourceType.TOPIC, TOPIC))
    response = await broker.answer("alice", produce(SECRET, TOPIC), 11)
    outcome = {item.name: item.partition_responses[0].error_code for item in response.responses}
    assert outcome == {TOPIC: ErrorCode.NONE, SECRET: ErrorCode.TOPIC_AUTHORIZATION_FAILED}
    assert [broker.end_of(name) for name in (TOPIC, SECRET)] == [1, 0]
    # With acks=0 there is no response, so the broker closes the connection to signal the error.
    for topics in ((SECRET, TOPIC), (SECRET,)):
        with pytest.raises(CloseConnection, match="not authorized"):
            broker.call_as("alice", produce(*topics, acks=0), 11)
    assert broker.call_as("alice", produce(TOPIC, acks=0), 11) is None
    assert [broker.end_of(name) for name in (TOPIC, SECRET)] == [3, 0]


@on_loop
async def test_a_waiting_fetch_returns_authorization_errors_with_its_records(tmp_path: Path) -> None:
    broker = await guarded(tmp_path, entry("alice", AclOperation.READ, AclResourceType.TOPIC, TOPIC))
    wanted = FetchPartition(partition=0, partition_max_bytes=1000)

    def fetch() -> Any:
        topics = [FetchTopic(topic=name, partitions=[wanted]) for name in (SECRET, TOPIC)]
        return broker.call_as("alice", FetchRequest(max_wait_ms=500, min_bytes=1, topics=topics), 12)

    # A fetch stops waiting when its client disconnects.
    fetch().abandon()
    assert not broker.replicas.partition(TOPIC, 0).watchers
    waiting = Awaited(fetch())
    assert not waiting.responses
    await broker.answer("admin", produce(TOPIC), 11)
    await turn()
    found = {item.topic: item.partitions[0] for item in waiting.response.responses}
    assert found[SECRET].error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
    assert found[TOPIC].error_code == ErrorCode.NONE
    assert found[TOPIC].records


@pytest.mark.parametrize("name", [None, "", TOPIC])
@on_loop
async def test_a_permitted_name_beside_an_id_does_not_reveal_the_topic_of_the_id(tmp_path, name):
    broker = await guarded(tmp_path, entry("alice", AclOperation.DESCRIBE, AclResourceType.TOPIC, TOPIC))
    topics = [MetadataRequestTopic(name=name, topic_id=topic_id(each)) for each in (TOPIC, SECRET)]
    response = await broker.answer("alice", MetadataRequest(topics=topics), 12)
    found = [(item.name, item.error_code) for item in response.topics]
    assert found == [(TOPIC, ErrorCode.NONE), (None, ErrorCode.TOPIC_AUTHORIZATION_FAILED)]


@on_loop
async def test_only_authorized_topics_are_auto_created(tmp_path: Path) -> None:
    broker = await guarded(
        tmp_path,
        entry("alice", AclOperation.CREATE, AclResourceType.TOPIC, "new-1"),
        entry("alice", AclOperation.DESCRIBE, AclResourceType.TOPIC, "new", pattern_type=PatternType.PREFIXED),
    )
    topics = [MetadataRequestTopic(name=name) for name in ("new-1", "new-2", SECRET)]
    response = await broker.answer("alice", MetadataRequest(topics=topics), 12)
    assert {item.name: item.error_code for item in response.topics} == {
        "new-1": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        "new-2": ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        SECRET: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    }
    (command,) = broker.controller.commands
    assert names_of(command.topics) == ["new-1"]


@on_loop
async def test_create_topics_hides_configs_from_users_who_may_not_describe_them(tmp_path: Path) -> None:
    broker = await guarded(tmp_path, entry("alice", AclOperation.CREATE, AclResourceType.TOPIC, "new"))
    created = CreatedTopic(name="new", topic_id=topic_id("new"), partitions=3, replication_factor=1)
    for who, partitions, code in (
        ("alice", -1, ErrorCode.TOPIC_AUTHORIZATION_FAILED),
        ("admin", 3, ErrorCode.NONE),
    ):
        broker.controller.script.append(TopicsCreated(topics=(created,)))
        request = CreateTopicsRequest(topics=[CreatableTopic(name="new", num_partitions=-1, replication_factor=-1)])
        (response,) = (await broker.answer(who, request, 7)).topics
        assert (response.error_code, response.num_partitions, response.topic_config_error_code) == (0, partitions, code)
        assert bool(response.configs) is (who == "admin")


@on_loop
async def test_delete_topics_is_authorized_by_name_and_by_id(tmp_path: Path) -> None:
    broker = await guarded(
        tmp_path,
        entry("alice", AclOperation.DELETE, AclResourceType.TOPIC, TOPIC),
        entry("alice", AclOperation.READ, AclResourceType.TOPIC, "read", pattern_type=PatternType.PREFIXED),
        topics=(TOPIC, SECRET, "read"),
    )
    refused, unknown = ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    decided = ErrorCode.NOT_CONTROLLER
    for state, expected in (
        ({"name": TOPIC}, (TOPIC, decided)),
        ({"name": SECRET}, (SECRET, refused)),
        ({"name": "absent"}, ("absent", refused)),
        ({"name": "read"}, ("read", refused)),
        # A user who may describe the topic may learn that it does not exist.
        ({"name": "read-2"}, ("read-2", unknown)),
        ({"name": None, "topic_id": topic_id(TOPIC)}, (None, decided)),
        ({"name": None, "topic_id": topic_id("read")}, ("read", refused)),
        # The response does not reveal the name that belongs to the id.
        ({"name": None, "topic_id": topic_id(SECRET)}, (None, refused)),
    ):
        request = DeleteTopicsRequest(topics=[DeleteTopicState(**state)])
        (response,) = (await broker.answer("alice", request, 6)).responses
        assert (response.name, response.error_code) == expected, state
    twice = DeleteTopicsRequest(topics=[DeleteTopicState(name=SECRET)] * 2)
    assert set(codes(await broker.answer("alice", twice, 6))) == {ErrorCode.INVALID_REQUEST}


@on_loop
async def test_add_partitions_to_txn_reports_other_errors_along_with_denials(tmp_path: Path) -> None:
    broker = await guarded(
        tmp_path,
        entry("alice", AclOperation.WRITE, AclResourceType.TRANSACTIONAL_ID, "copier"),
        *(entry("alice", AclOperation.WRITE, AclResourceType.TOPIC, name) for name in (TOPIC, "absent")),
    )
    topics = [AddPartitionsToTxnTopic(name=name, partitions=[0, 7]) for name in (TOPIC, "absent", SECRET)]
    request = AddPartitionsToTxnRequest(v3_and_below_transactional_id="copier", v3_and_below_topics=topics)
    unknown, refused = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.TOPIC_AUTHORIZATION_FAILED
    expected = [ErrorCode.OPERATION_NOT_ATTEMPTED, unknown, unknown, unknown, refused, refused]
    assert list(filter(None, codes(await broker.answer("alice", request, 3)))) == expected


@on_loop
async def test_a_group_that_is_named_twice_is_refused_once(tmp_path: Path) -> None:
    broker = await guarded(tmp_path)
    response = await broker.answer("alice", DeleteGroupsRequest(groups_names=[GROUP, GROUP]), 2)
    assert list(codes(response)) == [ErrorCode.GROUP_AUTHORIZATION_FAILED]


@on_loop
async def test_acls_take_effect_as_soon_as_they_are_in_the_metadata(tmp_path: Path) -> None:
    broker = await guarded(tmp_path)
    right = entry("alice", AclOperation.WRITE, AclResourceType.TOPIC, TOPIC)
    for entries, expected in (((), False), ((right,), True), ((), False)):
        broker.allow(*entries)
        response = await broker.answer("alice", produce(TOPIC), 11)
        assert (ErrorCode.TOPIC_AUTHORIZATION_FAILED not in codes(response)) is expected


@on_loop
async def test_brokers_need_no_acls(tmp_path: Path) -> None:
    """Coordinators ask leaders to write markers. No client can authenticate as a broker's principal."""
    broker = await guarded(tmp_path)
    context = RequestContext(1, "broker-2", "", "broker-2", principal=node("broker-2"))
    marker = WritableTxnMarker(
        producer_id=1, producer_epoch=0, topics=[WritableTxnMarkerTopic(name=TOPIC, partition_indexes=[0])]
    )
    request = WriteTxnMarkersRequest(markers=[marker])
    response = await await_response(broker.table[request.api.key].handle(request, context))
    assert ErrorCode.CLUSTER_AUTHORIZATION_FAILED not in codes(response)


def test_handlers_are_not_wrapped_without_an_authorizer(tmp_path: Path) -> None:
    broker = GuardedBroker(tmp_path, (TOPIC,), settings={})
    wrapped = [route.api.name for route in broker.table.values() if isinstance(route.handle, partial)]
    assert set(wrapped) == {"Fetch", "AddOffsetsToTxn", "AddPartitionsToTxn", "EndTxn"}, "for other purposes"


@on_loop
async def test_list_groups_returns_only_authorized_groups(tmp_path: Path) -> None:
    """KIP-231. A user who may describe the cluster sees all groups."""
    broker = await guarded(
        tmp_path,
        entry("alice", AclOperation.READ, AclResourceType.GROUP, GROUP),
        entry("bob", AclOperation.DESCRIBE, AclResourceType.CLUSTER, CLUSTER_NAME),
    )
    for group in (GROUP, "other"):
        await commit_offsets(broker, group, TOPIC)
    for who, expected in (("alice", {GROUP}), ("bob", {GROUP, "other"}), ("carol", set())):
        response = await broker.answer(who, ListGroupsRequest(), 4)
        assert {item.group_id for item in response.groups} == expected
        assert response.error_code == ErrorCode.NONE


@on_loop
async def test_offsets_of_topics_that_are_hidden_are_hidden_too(tmp_path: Path) -> None:
    broker = await guarded(
        tmp_path,
        entry("alice", AclOperation.READ, AclResourceType.GROUP, GROUP),
        entry("alice", AclOperation.READ, AclResourceType.TOPIC, TOPIC),
    )
    await commit_offsets(broker, GROUP, TOPIC, SECRET)
    refused = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    for names, expected in (
        (None, {TOPIC: (1, 0)}),
        ((TOPIC, SECRET, "absent"), {TOPIC: (1, 0), SECRET: (-1, refused), "absent": (-1, refused)}),
    ):
        topics = [OffsetFetchRequestTopics(name=name, partition_indexes=[0]) for name in names or ()]
        group = OffsetFetchRequestGroup(group_id=GROUP, topics=None if names is None else topics)
        (response,) = (await broker.answer("alice", OffsetFetchRequest(groups=[group]), 8)).groups
        reported = {item.name: item.partitions[0] for item in response.topics}
        assert {name: (item.committed_offset, item.error_code) for name, item in reported.items()} == expected
        older = [OffsetFetchRequestTopic(name=name, partition_indexes=[0]) for name in names or ()]
        request = OffsetFetchRequest(group_id=GROUP, topics=None if names is None else older)
        response = await broker.answer("alice", request, 7)
        reported = {item.name: item.partitions[0] for item in response.topics}
        assert {name: (item.committed_offset, item.error_code) for name, item in reported.items()} == expected


@on_loop
async def test_describing_a_consumer_group_requires_describe_on_its_topics(tmp_path: Path) -> None:
    broker = await guarded(
        tmp_path,
        *(entry(who, AclOperation.DESCRIBE, AclResourceType.GROUP, GROUP) for who in ("alice", "bob")),
        entry("bob", AclOperation.DESCRIBE, AclResourceType.TOPIC, TOPIC),
    )
    joins = ConsumerGroupHeartbeatRequest(
        group_id=GROUP,
        member_id="m",
        rebalance_timeout_ms=1000,
        subscribed_topic_names=[TOPIC],
        topic_partitions=[],
    )
    assert (await broker.answer("admin", joins, 1)).error_code == ErrorCode.NONE
    for who, members, code in (("alice", 0, ErrorCode.TOPIC_AUTHORIZATION_FAILED), ("bob", 1, ErrorCode.NONE)):
        (described,) = (await broker.answer(who, ConsumerGroupDescribeRequest(group_ids=[GROUP]), 1)).groups
        assert (described.group_id, len(described.members), described.error_code) == (GROUP, members, code)


@on_loop
async def test_an_empty_topic_name_is_not_taken_for_a_missing_id(tmp_path):
    broker = await guarded(tmp_path)
    for version, code in ((12, ErrorCode.TOPIC_AUTHORIZATION_FAILED), (13, ErrorCode.UNKNOWN_TOPIC_ID)):
        request = FetchRequest(topics=[FetchTopic(partitions=[FetchPartition()])])
        assert (await broker.answer("alice", request, version)).responses[0].partitions[0].error_code == code


@on_loop
async def test_unknown_topic_ids_come_last_among_committed_offsets_as_denied_topics_do(tmp_path):
    broker = await guarded(tmp_path)
    ids = [b"?" * 16, topic_id(TOPIC)]
    topics = [OffsetFetchRequestTopics(topic_id=each, partition_indexes=[0]) for each in ids]
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=GROUP, topics=topics)])
    assert [each.topic_id for each in (await broker.answer("admin", request, 10)).groups[0].topics] == ids[::-1]
