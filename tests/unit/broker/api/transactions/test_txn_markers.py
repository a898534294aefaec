"""WriteTxnMarkers and DescribeProducers."""

from pathlib import Path

import pytest

from broker.log.config import LogConfig
from cluster.errors import ErrorCode
from cluster.wire.messages.transactions import (
    DescribeProducersRequest,
    DescribeProducersTopic,
    ProducerState,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from tests.unit.broker.api.rig import WALL_MS, Broker, batch, cluster_image, commit, partition_image
from tests.unit.broker.api.transactions.markers import marker


@pytest.fixture
def broker(tmp_path: Path) -> Broker:
    """Return a broker that leads t-0 and an offsets partition with followers, and t-1 without. Producers 7 and 8 write
    to t-0.
    """
    image = cluster_image(
        {
            "t": [partition_image(), partition_image(replicas=(1,)), partition_image(leader=2)],
            "__consumer_offsets": [partition_image()],
        }
    )
    broker = Broker(tmp_path, image)
    for topic, number in (("t", 0), ("t", 1), ("t", 2), ("__consumer_offsets", 0)):
        broker.replicas.add(topic, number)
    for producer_id in (7, 8):
        write(broker, producer_id)
    return broker


def write(broker: Broker, producer_id: int, *, epoch: int = 0, sequence: int = 0) -> None:
    data = batch("x", producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence, transactional=True)
    broker.replicas.append(broker.replicas.partition("t", 0), data, 1, WALL_MS, transaction_verified=True)


def codes(response: WriteTxnMarkersResponse) -> list[list[ErrorCode]]:
    return [
        [ErrorCode(item.error_code) for topic in each.topics for item in topic.partitions] for each in response.markers
    ]


def test_markers_are_answered_when_all_are_committed(broker: Broker) -> None:
    request = WriteTxnMarkersRequest(markers=[marker(7, 0, 1), marker(8, 0), marker(7, 0, topic="__consumer_offsets")])
    waiting = broker.ask_later(request, 2)
    data, offsets = broker.replicas.partition("t", 0), broker.replicas.partition("__consumer_offsets", 0)
    commit(data)
    assert not waiting.responses
    commit(offsets)
    assert codes(waiting.response) == [[ErrorCode.NONE] * 2, [ErrorCode.NONE], [ErrorCode.NONE]]
    assert [each.producer_id for each in waiting.response.markers] == [7, 8, 7]
    assert data.log.last_stable_offset(data.high_watermark) == 4
    assert [(each.producer_id, each.first_offset) for each in data.log.aborted_transactions(0, 4)] == [(8, 1)]
    assert offsets.log.log_end_offset == 1


def test_a_duplicate_marker_does_not_end_a_transaction_twice(broker: Broker) -> None:
    for _ in range(2):
        waiting = broker.ask_later(WriteTxnMarkersRequest(markers=[marker(8, 0)]), 2)
        commit(broker.replicas.partition("t", 0))
        assert codes(waiting.response) == [[ErrorCode.NONE]]
    assert len(broker.replicas.partition("t", 0).log.aborted_transactions(0, 9)) == 1


def test_a_late_marker_is_rejected_and_the_other_markers_are_written(broker: Broker) -> None:
    """KIP-1228: the marker of the previous transaction has the same epoch as the data of the current transaction."""
    late = marker(7, 0, epoch=0)
    waiting = broker.ask_later(WriteTxnMarkersRequest(markers=[late, marker(8, 0)]), 2)
    commit(broker.replicas.partition("t", 0))
    assert codes(waiting.response) == [[ErrorCode.INVALID_PRODUCER_EPOCH], [ErrorCode.NONE]]
    producers = broker.replicas.partition("t", 0).log.producers
    assert (producers.is_in_transaction(7, 0), producers.is_in_transaction(8, 0)) == (True, False)
    waiting = broker.ask_later(WriteTxnMarkersRequest(markers=[marker(7, 0, epoch=0, version=0)]), 1)
    commit(broker.replicas.partition("t", 0))
    assert codes(waiting.response) == [[ErrorCode.NONE]]


def test_markers_of_one_producer_are_validated_in_order(broker: Broker) -> None:
    requested = [marker(7, 0, epoch=2, coordinator=5), marker(7, 0, epoch=1), marker(7, 0, epoch=3, coordinator=4)]
    waiting = broker.ask_later(WriteTxnMarkersRequest(markers=requested), 2)
    commit(broker.replicas.partition("t", 0))
    assert codes(waiting.response) == [
        [ErrorCode.NONE],
        [ErrorCode.INVALID_PRODUCER_EPOCH],
        [ErrorCode.TRANSACTION_COORDINATOR_FENCED],
    ]


def test_unwritable_partitions_fail_immediately(broker: Broker) -> None:
    response = broker.ask(WriteTxnMarkersRequest(markers=[marker(7, 1, 2, 9)]), 2)
    assert codes(response) == [[ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]]
    assert broker.ask(WriteTxnMarkersRequest(), 2).markers == []


def test_a_marker_without_a_producer_is_rejected(broker: Broker) -> None:
    """Such a marker does not identify a transaction."""
    for nobody in (marker(-1, 1), marker(7, 1, epoch=-1)):
        assert codes(broker.ask(WriteTxnMarkersRequest(markers=[nobody]), 2)) == [[ErrorCode.INVALID_REQUEST]]
    assert broker.replicas.partition("t", 1).log.log_end_offset == 0


def test_markers_that_are_not_committed_in_time_time_out(broker: Broker) -> None:
    waiting = broker.ask_later(WriteTxnMarkersRequest(markers=[marker(7, 0)]), 2)
    broker.replicas.partition("t", 0).leading().on_tick(broker.clock.now_ms() + 30_000)
    assert codes(waiting.response) == [[ErrorCode.REQUEST_TIMED_OUT]]


def test_more_markers_than_a_segment_holds_are_several_appends(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image(replicas=(1,))]}))
    broker.replicas.add("t", 0, LogConfig(segment_bytes=400))
    response = broker.ask(WriteTxnMarkersRequest(markers=[marker(number, 0) for number in range(20)]), 2)
    assert codes(response) == [[ErrorCode.NONE]] * 20


# DescribeProducers (KIP-664).


def test_the_producers_of_a_partition_are_described(broker: Broker) -> None:
    broker.ask_later(WriteTxnMarkersRequest(markers=[marker(8, 0)]), 2)
    response = broker.ask(
        DescribeProducersRequest(
            topics=[
                DescribeProducersTopic(name="t", partition_indexes=[0, 1, 9]),
                DescribeProducersTopic(name="no/name", partition_indexes=[0]),
            ]
        ),
        0,
    )
    described, empty, unknown = response.topics[0].partitions
    clock_ms = broker.clock.wall_ms()
    assert described.active_producers == [
        ProducerState(
            producer_id=7,
            producer_epoch=0,
            last_sequence=0,
            last_timestamp=WALL_MS,
            coordinator_epoch=-1,
            current_txn_start_offset=0,
        ),
        ProducerState(
            producer_id=8,
            producer_epoch=1,
            last_sequence=-1,
            last_timestamp=clock_ms,
            coordinator_epoch=4,
            current_txn_start_offset=-1,
        ),
    ]
    assert (empty.error_code, empty.active_producers) == (0, [])
    assert unknown.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert response.topics[1].partitions[0].error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


@pytest.mark.parametrize(
    ("version", "epoch", "commits"), [(0, 0, True), (0, 1, False), (1, 1, False), (2, 1, True), (2, 2, False)]
)
def test_a_marker_commits_only_the_records_of_its_own_epoch(broker: Broker, version, epoch, commits) -> None:
    broker.ask_later(WriteTxnMarkersRequest(markers=[marker(7, 0, epoch=epoch, version=version)]), 2)
    log = broker.replicas.partition("t", 0).log
    assert not log.producers.is_in_transaction(7, 0)
    assert [each.producer_id for each in log.aborted_transactions(0, 9)] == ([] if commits else [7])
