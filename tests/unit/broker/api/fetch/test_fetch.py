"""Fetch: which records are visible, when a fetch waits, and which events complete it."""

import gc
from pathlib import Path

import pytest

from broker.api.fetch.handler import SMALL_RESPONSE_BYTES, UNSENT_BYTES_MAX
from broker.api.fetch.shared_reads import KEPT_MS_MAX
from broker.log.append.validator import AppendOrigin
from broker.log.config import LogConfig
from broker.log.partition_log import PartitionLog
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID
from cluster.records.batch import stamp
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker
from cluster.wire.messages.fetch import (
    FetchRequest,
    PartitionData,
    ReplicaState,
)
from tests.unit.broker.api.fetch.rig import SIZE, broker_with, fetch_request, offsets, partitions_of, put
from tests.unit.broker.api.rig import (
    WALL_MS,
    Broker,
    batch,
    broker_image,
    cluster_image,
    commit,
    partition_image,
    topic_id,
    turn,
)
from tests.unit.broker.network.wire_rig import on_loop

# Visibility.


def test_consumers_see_only_committed_records(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    put(broker, "a", "b")
    put(broker, "c", committed=False)
    (data,) = partitions_of(broker.ask(fetch_request(0), 12))
    assert offsets(data) == [0, 1]
    assert (data.error_code, data.high_watermark, data.last_stable_offset, data.log_start_offset) == (0, 2, 2, 0)


@pytest.mark.parametrize("offset", [2, 3])
def test_a_fetch_between_high_watermark_and_log_end_is_empty_without_error(tmp_path: Path, offset: int) -> None:
    broker = broker_with(tmp_path)
    put(broker, "a", "b")
    put(broker, "c", committed=False)
    (data,) = partitions_of(broker.ask(fetch_request(offset), 12))
    assert (data.error_code, data.records) == (0, b"")


@pytest.mark.parametrize("offset", [-1, 3, 100])
def test_an_offset_outside_of_the_log_is_out_of_range(tmp_path: Path, offset: int) -> None:
    broker = broker_with(tmp_path)
    put(broker, "a", "b")
    (data,) = partitions_of(broker.ask(fetch_request(offset), 12))
    assert (data.error_code, data.high_watermark, data.partition_index) == (ErrorCode.OFFSET_OUT_OF_RANGE, -1, 0)


def test_records_are_never_null(tmp_path: Path) -> None:
    """librdkafka treats null records as a malformed response, even if the partition has an error."""
    broker = broker_with(tmp_path)
    for response in (broker.ask(fetch_request(0), 4), broker.ask(fetch_request(99), 4)):
        (data,) = partitions_of(response)
        assert data.records == b""


def test_every_partition_asked_for_is_answered_in_order(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, partitions=3)
    put(broker, "a", partition=1)
    responses = partitions_of(broker.ask(fetch_request(0, 0, 9, 0), 12))
    assert [data.partition_index for data in responses] == [0, 1, 2, 3]
    assert [data.error_code for data in responses] == [0, 0, ErrorCode.OFFSET_OUT_OF_RANGE, 3]


# Sizes.


def test_the_first_batch_is_whole_however_small_the_limits(tmp_path: Path) -> None:
    """KIP-74: a batch larger than the limits must not stop a consumer for ever."""
    broker = broker_with(tmp_path, partitions=2)
    put(broker, "a", "b")
    put(broker, "c", partition=1)
    first, second = partitions_of(broker.ask(fetch_request(0, 0, max_bytes=1, partition_max_bytes=1), 12))
    assert offsets(first) == [0]
    assert second.records == b""


def test_size_limits_apply_at_batch_boundaries(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, partitions=2)
    put(broker, "a", "b", "c")
    put(broker, "d", "e", partition=1)
    first, second = partitions_of(broker.ask(fetch_request(0, 0, partition_max_bytes=2 * SIZE + 1), 12))
    assert (offsets(first), offsets(second)) == ([0, 1], [0, 1])
    first, second = partitions_of(broker.ask(fetch_request(0, 0, max_bytes=4 * SIZE), 12))
    assert (offsets(first), offsets(second)) == ([0, 1, 2], [0])


def test_the_broker_limits_a_response_whatever_the_client_asks_for(tmp_path: Path) -> None:
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()]}), {"fetch.max.bytes": "1024"})
    broker.replicas.add("t", 0)
    put(broker, *["x" * 400] * 5)
    (data,) = partitions_of(broker.ask(fetch_request(0), 12))
    assert offsets(data) == [0, 1]


def test_responses_are_small_while_much_output_is_buffered_for_slow_clients(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    put(broker, *["x" * 400_000] * 5)
    request = fetch_request(0, max_bytes=1 << 24, partition_max_bytes=1 << 24)
    broker.unsent_bytes = UNSENT_BYTES_MAX - (1 << 24)
    assert len(offsets(partitions_of(broker.ask(request, 12))[0])) == 5
    broker.unsent_bytes = 2 * UNSENT_BYTES_MAX
    assert len(offsets(partitions_of(broker.ask(request, 12))[0])) == SMALL_RESPONSE_BYTES // 400_000


@on_loop
async def test_fetched_records_are_freed_without_the_garbage_collector(tmp_path: Path) -> None:
    """A reference cycle would retain megabytes of records per request."""
    broker = broker_with(tmp_path)
    put(broker, "a")
    gc.collect()
    gc.disable()
    try:
        broker.ask(fetch_request(0), 12)
        waiting = broker.ask_later(fetch_request(0, max_wait_ms=500, min_bytes=2 * SIZE), 12)
        put(broker, "b")
        await turn()
        assert offsets(partitions_of(waiting.response)[0]) == [0, 1]
        del waiting
        broker.clock.advance(500)  # the clock keeps cancelled timers until they are due
        assert not any(isinstance(each, PartitionData) for each in gc.get_objects())
    finally:
        gc.enable()


# Waiting.


@on_loop
async def test_an_empty_fetch_waits_for_the_high_watermark_not_for_the_append(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    put(broker, "a", committed=False)
    await turn()
    assert waiting.responses == []
    commit(broker.replicas.partition("t", 0))
    await turn()
    (data,) = partitions_of(waiting.response)
    assert (offsets(data), data.high_watermark) == ([0], 1)
    assert not broker.replicas.partition("t", 0).watchers
    broker.clock.advance(KEPT_MS_MAX)
    assert broker.clock.pending == 0


@on_loop
async def test_a_fetch_returns_empty_after_max_wait(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    broker.clock.advance(499)
    assert waiting.responses == []
    broker.clock.advance(1)
    (data,) = partitions_of(waiting.response)
    assert (data.error_code, data.records, data.high_watermark) == (0, b"", 0)
    assert not broker.replicas.partition("t", 0).watchers


@on_loop
async def test_a_fetch_waits_for_min_bytes_over_all_its_partitions(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, partitions=2)
    put(broker, "a")
    waiting = broker.ask_later(fetch_request(0, 0, max_wait_ms=500, min_bytes=3 * SIZE), 12)
    put(broker, "b", partition=1)
    await turn()
    assert waiting.responses == []
    put(broker, "c")
    await turn()
    assert [offsets(data) for data in partitions_of(waiting.response)] == [[0, 1], [0]]


@pytest.mark.parametrize(
    ("limits", "config"),
    [({"partition_max_bytes": 100}, None), ({"max_bytes": 100}, None), ({}, LogConfig(segment_bytes=100))],
    ids=["the limit of the partition", "the limit of the response", "the end of a segment"],
)
def test_a_backlog_does_not_wait_for_min_bytes_that_whole_batches_cannot_fill(tmp_path, limits, config):
    broker = broker_with(tmp_path, config=config)
    put(broker, "a", "b", "c")
    response = broker.ask(fetch_request(0, max_wait_ms=500, min_bytes=100, **limits), 12)
    assert offsets(response.responses[0].partitions[0]) == [0]


@on_loop
async def test_available_records_are_returned_after_max_wait(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500, min_bytes=1000), 12)
    put(broker, "a")
    await turn()
    broker.clock.advance(500)
    (data,) = partitions_of(waiting.response)
    assert offsets(data) == [0]


@on_loop
async def test_commits_in_one_loop_iteration_cause_one_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    reads, read = [], PartitionLog.read_to_send
    monkeypatch.setattr(
        PartitionLog, "read_to_send", lambda log, *what, **how: (reads.append(what), read(log, *what, **how))[1]
    )
    for value in "abcdef":
        put(broker, value)
    await turn()
    (data,) = partitions_of(waiting.response)
    assert offsets(data) == [0, 1, 2, 3, 4, 5]
    assert len(reads) == 1


@pytest.mark.parametrize(("max_wait_ms", "min_bytes"), [(0, 1), (500, 0), (-1, 1)])
def test_a_fetch_without_max_wait_or_min_bytes_returns_immediately(
    tmp_path: Path, max_wait_ms: int, min_bytes: int
) -> None:
    (data,) = partitions_of(
        broker_with(tmp_path).ask(fetch_request(0, max_wait_ms=max_wait_ms, min_bytes=min_bytes), 12)
    )
    assert data.records == b""


def test_an_error_in_one_partition_completes_the_fetch_immediately(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    codes = [data.error_code for data in partitions_of(broker.ask(fetch_request(0, 0, max_wait_ms=500), 12))]
    assert codes == [0, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]


def test_a_fetch_without_partitions_returns_immediately(tmp_path: Path) -> None:
    assert broker_with(tmp_path).ask(FetchRequest(max_wait_ms=500, min_bytes=1), 12).responses == []


@on_loop
async def test_a_leader_change_completes_waiting_fetches(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    broker.replicas.partition("t", 0).on_image(partition_image(leader=2, epoch=6), 0)
    await turn()
    (data,) = partitions_of(waiting.response)
    assert data.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@on_loop
async def test_a_stopped_replica_completes_waiting_fetches(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    broker.replicas.partition("t", 0).stop()
    await turn()
    (data,) = partitions_of(waiting.response)
    assert data.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@on_loop
async def test_a_client_disconnect_cancels_its_waiting_fetch(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    put(broker, "a")
    waiting.later.abandon()
    await turn()
    assert waiting.responses == []
    assert not broker.replicas.partition("t", 0).watchers
    assert broker.clock.pending == 0


# Epochs, ids, sessions, codecs.


@pytest.mark.parametrize(
    ("epoch", "code"), [(-1, 0), (5, 0), (4, ErrorCode.FENCED_LEADER_EPOCH), (6, ErrorCode.UNKNOWN_LEADER_EPOCH)]
)
def test_a_mismatched_leader_epoch_is_rejected(tmp_path: Path, epoch: int, code: int) -> None:
    """KIP-320."""
    (data,) = partitions_of(broker_with(tmp_path).ask(fetch_request(0, current_leader_epoch=epoch), 12))
    assert data.error_code == code


def test_a_client_that_read_truncated_records_gets_the_diverging_epoch(tmp_path: Path) -> None:
    """KIP-595: the response has the diverging epoch and no records."""
    broker = broker_with(tmp_path)
    put(broker, "a", "b")
    partition = broker.replicas.partition("t", 0)
    partition.on_image(partition_image(epoch=8), 0)
    put(broker, "c")
    (same,) = partitions_of(broker.ask(fetch_request(2, last_fetched_epoch=5), 12))
    assert (offsets(same), same.diverging_epoch) == ([2], None)
    (other,) = partitions_of(broker.ask(fetch_request(3, last_fetched_epoch=6, max_wait_ms=500), 12))
    assert (other.error_code, other.records) == (0, b"")
    assert other.diverging_epoch is not None
    assert (other.diverging_epoch.epoch, other.diverging_epoch.end_offset) == (5, 2)


def test_topics_are_found_by_id(tmp_path: Path) -> None:
    """KIP-516: from version 13 on the name is not sent."""
    broker = broker_with(tmp_path)
    put(broker, "a")
    request = fetch_request(0)
    request.topics[0].topic = ""
    response = broker.ask(request, 13)
    assert response.responses[0].topic_id == topic_id("t")
    assert offsets(partitions_of(response)[0]) == [0]
    request.topics[0].topic_id = ZERO_UUID
    assert partitions_of(broker.ask(request, 13))[0].error_code == ErrorCode.UNKNOWN_TOPIC_ID


def test_a_zstd_topic_is_served_in_every_version(tmp_path: Path) -> None:
    broker = broker_with(tmp_path, config=LogConfig(compression_type=CompressionType.ZSTD))
    assert partitions_of(broker.ask(fetch_request(0), 9))[0].error_code == ErrorCode.NONE
    assert partitions_of(broker.ask(fetch_request(0), 10))[0].error_code == ErrorCode.NONE


def test_the_new_leader_is_named_from_version_16_on(tmp_path: Path) -> None:
    """KIP-951."""
    image = cluster_image({"t": [partition_image(leader=2, epoch=9)]}, brokers=[broker_image(1), broker_image(2)])
    broker = Broker(tmp_path, image)
    broker.replicas.add("t", 0)
    request = fetch_request(0, current_leader_epoch=8)
    request.replica_state = ReplicaState()
    response = broker.ask(request, 16)
    (data,) = partitions_of(response)
    assert data.error_code == ErrorCode.FENCED_LEADER_EPOCH
    assert data.current_leader is not None
    assert (data.current_leader.leader_id, data.current_leader.leader_epoch) == (2, 9)
    assert [endpoint.host for endpoint in response.node_endpoints] == ["host-2"]
    assert partitions_of(broker.ask(fetch_request(0, current_leader_epoch=8), 15))[0].current_leader is None


# Isolation.


def with_transactions(directory: Path) -> Broker:
    """Return a broker with this log: plain records at 0 and 4, an aborted transaction at 1 with its marker at 2, and an
    open transaction at 3.
    """
    broker = broker_with(directory)
    log = broker.replicas.partition("t", 0).log
    put(broker, "plain")
    transactional = {"producer_id": 7, "producer_epoch": 0, "transactional": True}
    log.append_as_leader(batch("a", base_sequence=0, **transactional), 5, WALL_MS, transaction_verified=True)
    marker = build_end_txn_marker(
        EndTxnMarker(ControlType.ABORT, 0), producer_id=7, producer_epoch=0, timestamp=WALL_MS
    )
    log.append_as_leader(marker, 5, WALL_MS, origin=AppendOrigin.COORDINATOR)
    log.append_as_leader(batch("b", base_sequence=1, **transactional), 5, WALL_MS, transaction_verified=True)
    put(broker, "plain")
    log.on_high_watermark(broker.replicas.partition("t", 0).high_watermark)
    return broker


def test_read_uncommitted_returns_all_records_and_no_aborted_transactions(tmp_path: Path) -> None:
    (data,) = partitions_of(with_transactions(tmp_path).ask(fetch_request(0), 12))
    assert offsets(data) == [0, 1, 2, 3, 4]
    assert data.aborted_transactions is None


def test_read_committed_stops_at_the_last_stable_offset_and_lists_aborted_transactions(tmp_path: Path) -> None:
    """KIP-98."""
    (data,) = partitions_of(with_transactions(tmp_path).ask(fetch_request(0, isolation_level=1), 12))
    assert offsets(data) == [0, 1, 2]
    assert (data.high_watermark, data.last_stable_offset) == (5, 3)
    assert data.aborted_transactions is not None
    assert [(item.producer_id, item.first_offset) for item in data.aborted_transactions] == [(7, 1)]


def test_read_committed_without_records_lists_nothing(tmp_path: Path) -> None:
    (data,) = partitions_of(with_transactions(tmp_path).ask(fetch_request(3, isolation_level=1), 12))
    assert (data.records, data.aborted_transactions) == (b"", ())


@on_loop
async def test_read_committed_waits_for_the_end_of_a_transaction(tmp_path: Path) -> None:
    """Neither more replicated records nor an unreplicated marker complete the fetch."""
    broker = with_transactions(tmp_path)
    partition = broker.replicas.partition("t", 0)
    waiting = broker.ask_later(fetch_request(3, isolation_level=1, max_wait_ms=1000), 18)
    put(broker, "more")
    await turn()
    marker = build_end_txn_marker(
        EndTxnMarker(ControlType.COMMIT, 0), producer_id=7, producer_epoch=1, timestamp=WALL_MS
    )
    broker.replicas.append_as_coordinator(partition, marker, WALL_MS)
    await turn()
    assert not waiting.responses
    commit(partition)
    await turn()
    (data,) = partitions_of(waiting.response)
    assert (offsets(data), data.last_stable_offset, data.aborted_transactions) == ([3, 4, 5, 6], 7, ())


# Failing disks.


def test_a_damaged_log_is_not_served_any_more(tmp_path: Path) -> None:
    broker = broker_with(tmp_path)
    put(broker, "a")
    (log_file,) = tmp_path.glob("t-0/*.log")
    log_file.write_bytes(log_file.read_bytes()[:20])
    assert partitions_of(broker.ask(fetch_request(0), 12))[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert len(broker.replicas.storage_errors) == 1
    assert partitions_of(broker.ask(fetch_request(0), 12))[0].error_code == ErrorCode.KAFKA_STORAGE_ERROR


# Fetching from the nearest replica (KIP-392).

RACKS = cluster_image(
    {"t": [partition_image(isr=(1, 2))]},
    brokers=[broker_image(broker_id, rack=f"rack-{broker_id}") for broker_id in (1, 2, 3)],
)
SELECTOR = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}


def leader_in_racks(directory: Path, settings: dict[str, str] | None = None) -> Broker:
    """Return the leader. Broker n is in rack-n, and follower 3 has no records yet."""
    broker = Broker(directory, RACKS, SELECTOR if settings is None else settings)
    partition = broker.replicas.add("t", 0)
    partition.leading().append(batch("a"), 1, WALL_MS)
    partition.leading().on_follower_end_offset(2, 20, 1, 0)
    partition.leading().on_follower_end_offset(3, 30, 0, 0)
    return broker


@pytest.mark.parametrize(
    ("rack", "offset", "expected"),
    [
        ("rack-2", 0, 2),
        ("rack-2", 1, 2),  # broker 2 has all earlier records, so the consumer waits there
        ("rack-3", 0, -1),  # broker 3 is not in the ISR
        ("rack-3", 1, -1),  # broker 3 has not reached this offset yet
        ("rack-1", 0, -1),
        ("elsewhere", 0, -1),
        ("", 0, -1),
    ],
)
def test_a_leader_sends_consumers_to_the_replica_in_their_rack(
    tmp_path: Path, rack: str, offset: int, expected: int
) -> None:
    (data,) = partitions_of(leader_in_racks(tmp_path).ask(fetch_request(offset, rack=rack), 11))
    assert (data.error_code, data.preferred_read_replica, data.high_watermark) == (0, expected, 1)
    assert offsets(data) == ([0] if expected < 0 and offset == 0 else [])


def test_a_redirect_to_a_replica_is_returned_immediately(tmp_path: Path) -> None:
    broker = leader_in_racks(tmp_path)
    (data,) = partitions_of(broker.ask(fetch_request(1, rack="rack-2", max_wait_ms=1000), 11))
    assert data.preferred_read_replica == 2


def test_the_leader_rejects_an_out_of_range_offset_without_redirecting(tmp_path: Path) -> None:
    broker = leader_in_racks(tmp_path)
    for offset in (-1, 2):
        (data,) = partitions_of(broker.ask(fetch_request(offset, rack="rack-2"), 11))
        assert (data.error_code, data.preferred_read_replica) == (ErrorCode.OFFSET_OUT_OF_RANGE, -1)


def test_no_redirect_to_a_disconnected_or_fenced_follower_or_without_a_selector(tmp_path: Path) -> None:
    broker = leader_in_racks(tmp_path / "1")
    broker.replicas.partition("t", 0).leading().on_follower_disconnected(2, 20, 0)
    fenced = leader_in_racks(tmp_path / "2")
    fenced.controller.image = cluster_image(
        {"t": [partition_image(isr=(1, 2))]},
        brokers=[broker_image(1, rack="rack-1"), broker_image(2, rack="rack-2", fenced=True)],
    )
    for other in (broker, fenced, leader_in_racks(tmp_path / "3", {})):
        (data,) = partitions_of(other.ask(fetch_request(0, rack="rack-2"), 11))
        assert (data.preferred_read_replica, offsets(data)) == (-1, [0])


def follower(directory: Path) -> Broker:
    """Return a follower with offsets 0 to 2 and high watermark 2. Broker 2 leads in epoch 5."""
    broker = Broker(directory, cluster_image({"t": [partition_image(leader=2)]}))
    partition = broker.replicas.add("t", 0)
    for offset in range(3):
        data = batch("a")
        stamp(data, offset, 5)
        partition.append_from_leader(memoryview(data), min(offset, 2), 0)
    return broker


def test_a_follower_serves_records_below_its_high_watermark(tmp_path: Path) -> None:
    broker = follower(tmp_path)
    (data,) = partitions_of(broker.ask(fetch_request(0), 11))
    assert (data.error_code, data.high_watermark, offsets(data)) == (0, 2, [0, 1])


@pytest.mark.parametrize(("offset", "code"), [(-1, 1), (2, 0), (3, 0), (4, 1)])
def test_offsets_outside_a_followers_log_are_out_of_range(tmp_path: Path, offset: int, code: int) -> None:
    """Apache Kafka does the same. The client then fetches from the leader."""
    (data,) = partitions_of(follower(tmp_path).ask(fetch_request(offset), 12))
    assert (data.error_code, offsets(data)) == (code, [])


def test_a_follower_checks_epochs_and_refuses_old_clients(tmp_path: Path) -> None:
    broker = follower(tmp_path)
    for version, epoch, code in (
        (10, -1, ErrorCode.NOT_LEADER_OR_FOLLOWER),
        (12, 4, ErrorCode.FENCED_LEADER_EPOCH),
        (12, 5, ErrorCode.NONE),
        (12, 6, ErrorCode.UNKNOWN_LEADER_EPOCH),
    ):
        (data,) = partitions_of(broker.ask(fetch_request(0, current_leader_epoch=epoch), version))
        assert data.error_code == code


@on_loop
async def test_a_fetch_at_a_follower_completes_when_its_high_watermark_advances(tmp_path: Path) -> None:
    broker = follower(tmp_path)
    response = broker.ask_later(fetch_request(2, max_wait_ms=1000), 11)
    broker.replicas.partition("t", 0).append_from_leader(memoryview(b""), 3, 0)
    await turn()
    assert offsets(partitions_of(response.response)[0]) == [2]


def test_a_follower_lists_aborted_transactions_and_stops_at_an_open_one(tmp_path: Path) -> None:
    (tmp_path / "leader").mkdir()
    source = with_transactions(tmp_path / "leader").replicas.partition("t", 0).log
    (tmp_path / "follower").mkdir()
    broker = Broker(tmp_path / "follower", cluster_image({"t": [partition_image(leader=2)]}))
    partition = broker.replicas.add("t", 0)
    partition.append_from_leader(memoryview(source.read(0, 1 << 20).data), 5, 0)
    (data,) = partitions_of(broker.ask(fetch_request(0, isolation_level=1), 18))
    assert (offsets(data), data.last_stable_offset) == ([0, 1, 2], 3)
    assert data.aborted_transactions is not None
    assert [(item.producer_id, item.first_offset) for item in data.aborted_transactions] == [(7, 1)]
