"""Tests for the metadata cache."""

from client.network.metadata import Leader, MetadataCache
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.wire.messages.metadata import (
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from cluster.wire.messages.produce import LeaderIdAndEpoch, NodeEndpoint

ONE, OTHER = Uuid(b"1" * 16), Uuid(b"2" * 16)
ORDERS = TopicPartition("orders", 0)


def metadata_response(
    leader_id: int, leader_epoch: int, topic_id: Uuid = ONE, error_code: int = ErrorCode.NONE
) -> MetadataResponse:
    return MetadataResponse(
        brokers=[MetadataResponseBroker(node_id=number, host="h", port=9000 + number) for number in (1, 2)],
        topics=[
            MetadataResponseTopic(
                error_code=error_code,
                name="orders",
                topic_id=topic_id,
                partitions=[
                    MetadataResponsePartition(partition_index=0, leader_id=leader_id, leader_epoch=leader_epoch)
                ],
            )
        ],
    )


def test_a_leader_epoch_never_goes_back() -> None:
    """KIP-320: a response from a lagging broker does not overwrite newer metadata."""
    cache = MetadataCache()
    cache.apply(metadata_response(2, 5))
    cache.apply(metadata_response(1, 4))
    assert cache.leader(ORDERS) == Leader(2, 5)
    cache.apply(metadata_response(1, 6))
    assert cache.leader(ORDERS) == Leader(1, 6)


def test_a_recreated_topic_starts_with_new_epochs() -> None:
    cache = MetadataCache()
    cache.apply(metadata_response(2, 5))
    cache.apply(metadata_response(1, 0, OTHER))
    assert cache.leader(ORDERS) == Leader(1, 0)
    assert (cache.topic_name(ONE), cache.topic_name(OTHER)) == (None, "orders")


def test_without_topic_ids_the_latest_response_wins() -> None:
    cache = MetadataCache()
    cache.apply(metadata_response(2, 5, ZERO_UUID))
    cache.apply(metadata_response(1, 0, ZERO_UUID))
    assert cache.leader(ORDERS) == Leader(1, 0)


def test_a_partition_with_an_unknown_leader_has_no_leader() -> None:
    cache = MetadataCache()
    assert cache.leader(ORDERS) is None
    for leader_id in (-1, 3):
        cache.apply(metadata_response(leader_id, 1, OTHER))
        assert cache.leader(ORDERS) is None


def test_a_topic_with_an_error_is_forgotten_and_its_error_kept() -> None:
    cache = MetadataCache()
    cache.apply(metadata_response(1, 1))
    cache.apply(metadata_response(1, 1, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
    assert (cache.topics, cache.leader(ORDERS)) == ({}, None)
    assert cache.errors == {"orders": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
    cache.apply(metadata_response(1, 1))
    assert cache.errors == {}


def test_a_leader_hint_applies_only_with_a_newer_epoch() -> None:
    """KIP-951."""
    cache = MetadataCache()
    cache.apply(metadata_response(1, 3))
    node = NodeEndpoint(node_id=7, host="new", port=1)
    assert not cache.apply_hint(ORDERS, LeaderIdAndEpoch(leader_id=7, leader_epoch=3), [node])
    assert not cache.apply_hint(ORDERS, None, [])
    assert cache.apply_hint(ORDERS, LeaderIdAndEpoch(leader_id=7, leader_epoch=4), [node])
    assert cache.leader(ORDERS) == Leader(7, 4)
    assert not cache.apply_hint(ORDERS, LeaderIdAndEpoch(leader_id=9, leader_epoch=5), [])


def test_untracked_topics_are_removed_from_the_cache() -> None:
    cache = MetadataCache()
    cache.apply(metadata_response(1, 3))
    cache.forget_topics([])
    assert (cache.topics, cache.topic_name(ONE)) == ({}, None)
