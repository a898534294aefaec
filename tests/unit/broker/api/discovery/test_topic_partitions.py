"""DescribeTopicPartitions (KIP-966)."""

from dataclasses import replace
from pathlib import Path

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.image import PartitionImage
from cluster.metadata.records import PartitionChangeRecord
from cluster.wire.messages.topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    TopicRequest,
)
from tests.unit.broker.api.rig import Broker, broker_image, cluster_image, partition_image, topic_id

TOPICS = {"a": [partition_image()] * 2, "b": [partition_image()] * 3}


def describe(
    directory: Path, *names: str, limit: int = 2000, cursor: tuple[str, int] | None = None, limit_of_broker: int = 2000
) -> DescribeTopicPartitionsResponse:
    request = DescribeTopicPartitionsRequest(
        topics=[TopicRequest(name=name) for name in names],
        response_partition_limit=limit,
        cursor=None if cursor is None else Cursor(topic_name=cursor[0], partition_index=cursor[1]),
    )
    broker = Broker(directory, cluster_image(TOPICS), {"max.request.partition.size.limit": str(limit_of_broker)})
    response = broker.ask(request, 0)
    assert isinstance(response, DescribeTopicPartitionsResponse)
    return response


def page(
    response: DescribeTopicPartitionsResponse,
) -> tuple[list[tuple[str | None, list[int]]], tuple[str, int] | None]:
    """Return the partitions of each topic and the next cursor."""
    cursor = response.next_cursor
    return (
        [(topic.name, [partition.partition_index for partition in topic.partitions]) for topic in response.topics],
        None if cursor is None else (cursor.topic_name, cursor.partition_index),
    )


def test_topics_are_sorted_by_name_and_deduplicated(tmp_path: Path) -> None:
    response = describe(tmp_path, "b", "a", "b")
    assert page(response) == ([("a", [0, 1]), ("b", [0, 1, 2])], None)
    assert [topic.topic_id for topic in response.topics] == [topic_id("a"), topic_id("b")]
    assert {topic.topic_authorized_operations for topic in response.topics} == {3576}


def test_no_names_mean_all_topics(tmp_path: Path) -> None:
    assert page(describe(tmp_path)) == ([("a", [0, 1]), ("b", [0, 1, 2])], None)


@pytest.mark.parametrize(
    ("limit", "cursor", "expected"),
    [
        (3, None, ([("a", [0, 1]), ("b", [0])], ("b", 1))),
        (3, ("a", 1), ([("a", [1]), ("b", [0, 1])], ("b", 2))),
        (2, ("b", 1), ([("b", [1, 2])], None)),
        (2, None, ([("a", [0, 1])], ("b", 0))),
        (5, None, ([("a", [0, 1]), ("b", [0, 1, 2])], None)),
        (0, None, ([("a", [0])], ("a", 1))),
        (-1, None, ([("a", [0])], ("a", 1))),
        (5, ("a", 7), ([("a", []), ("b", [0, 1, 2])], None)),
    ],
)
def test_a_page_ends_at_the_limit_and_the_next_one_begins_there(
    tmp_path: Path, limit: int, cursor: tuple[str, int] | None, expected: object
) -> None:
    assert page(describe(tmp_path, "a", "b", limit=limit, cursor=cursor)) == expected
    assert page(describe(tmp_path, limit=limit, cursor=cursor)) == expected


def test_the_broker_has_a_limit_of_its_own(tmp_path: Path) -> None:
    assert page(describe(tmp_path, "a", limit_of_broker=1)) == ([("a", [0])], ("a", 1))


def test_listing_all_topics_continues_after_a_deleted_cursor_topic(tmp_path: Path) -> None:
    assert page(describe(tmp_path, cursor=("aa", 5))) == ([("b", [0, 1, 2])], None)


@pytest.mark.parametrize("cursor", [("aa", 0), ("a", -1)])
def test_an_invalid_cursor_is_an_invalid_request(tmp_path: Path, cursor: tuple[str, int]) -> None:
    response = describe(tmp_path, "a", "b", cursor=cursor)
    assert [(topic.name, topic.error_code) for topic in response.topics] == [
        ("a", ErrorCode.INVALID_REQUEST),
        ("b", ErrorCode.INVALID_REQUEST),
    ]


def test_missing_topics_get_per_topic_errors(tmp_path: Path) -> None:
    response = describe(tmp_path, "nope", "a", "no topic")
    assert [(topic.name, topic.error_code) for topic in response.topics] == [
        ("a", ErrorCode.NONE),
        ("no topic", ErrorCode.INVALID_TOPIC_EXCEPTION),
        ("nope", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ]


def test_eligible_leader_replicas_and_unavailable_leaders_are_reported(tmp_path: Path) -> None:
    waiting = PartitionImage(
        replicas=(2, 3), isr=(), leader=-1, leader_epoch=6, partition_epoch=9, elr=(3,), last_known_elr=(2,)
    )
    brokers = [broker_image(1), broker_image(2, fenced=True), broker_image(3, listeners=("OTHER",))]
    image = cluster_image({"a": [waiting, partition_image(leader=3, replicas=(1, 3))]}, brokers=brokers)
    response = Broker(tmp_path, image).ask(DescribeTopicPartitionsRequest(), 0)
    first, second = response.topics[0].partitions
    assert (first.error_code, first.leader_id) == (ErrorCode.LEADER_NOT_AVAILABLE, -1)
    assert (first.eligible_leader_replicas, first.last_known_elr, first.offline_replicas) == ((3,), (2,), [2, 3])
    assert (second.error_code, second.leader_id, second.leader_epoch) == (ErrorCode.LISTENER_NOT_FOUND, -1, 5)


def test_eligible_leader_replicas_are_hidden_at_level_0(tmp_path):
    waiting = PartitionImage(
        replicas=(2, 3), isr=(), leader=-1, leader_epoch=6, partition_epoch=9, elr=(3,), last_known_elr=(2,)
    )
    image = replace(cluster_image({"a": [waiting]}), features={"eligible.leader.replicas.version": 0})
    (partition,) = Broker(tmp_path, image).ask(DescribeTopicPartitionsRequest(), 0).topics[0].partitions
    assert (partition.eligible_leader_replicas, partition.last_known_elr) == ((), ())


def test_the_last_leader_is_named_until_there_is_a_new_one(tmp_path):
    broker, partition = Broker(tmp_path), partition_image(leader=2)
    for change, expected in (({"leader": -1}, (2,)), ({"elr": (3,)}, (2,)), ({"leader": 3}, ())):
        partition = partition.changed(PartitionChangeRecord(topic_id=topic_id("a"), partition=0, **change))
        broker.controller.image = cluster_image({"a": [partition]})
        assert broker.ask(DescribeTopicPartitionsRequest(), 0).topics[0].partitions[0].last_known_elr == expected
