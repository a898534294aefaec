"""Tests for the fetcher: positions, prefetching, errors, transactions and truncation."""

from collections.abc import Sequence

import pytest

from client.consumer.fetched import FetchedBatches
from client.consumer.fetcher import Fetch, Fetcher, FetcherSettings
from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError, failure
from client.network.metadata import Leader
from client.offsets import EARLIEST, LATEST, READ_COMMITTED, READ_UNCOMMITTED, OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.records.batch import seal, stamp
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType, EndTxnMarker, NewRecord, build_batch, build_end_txn_marker
from cluster.wire.messages.fetch import (
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchResponse,
    PartitionData,
)

A, B = TopicPartition("orders", 0), TopicPartition("orders", 1)
ORDERS_ID = Uuid(b"o" * 16)


def fetcher(
    *, reset: int | None = LATEST, committed: bool = False, max_partition: int = 1000, fetch_max: int = 100_000
) -> Fetcher:
    return Fetcher(
        FetcherSettings(
            auto_offset_reset=reset,
            isolation_level=READ_COMMITTED if committed else READ_UNCOMMITTED,
            fetch_min_bytes=1,
            fetch_max_wait_ms=500,
            fetch_max_bytes=fetch_max,
            max_partition_fetch_bytes=max_partition,
            check_crcs=True,
            client_rack="",
            retry_backoff_ms=100,
            preferred_replica_ms=1000,
        )
    )


def at(offset: int, *, partition: TopicPartition = A, committed: bool = False, reset: int | None = LATEST) -> Fetcher:
    """Return a fetcher positioned at `offset` of `partition`."""
    made = fetcher(committed=committed, reset=reset)
    made.assign([partition])
    made.seek(partition, offset)
    return made


def ask(made: Fetcher, *, epoch: int = 3, now_ms: int = 0, topic_id: Uuid = ORDERS_ID) -> Fetch:
    wanted = [partition for partition, _ in made.fetchable(now_ms)]
    return made.fetch({partition: (Leader(1, epoch), topic_id) for partition in wanted})


def batch(
    base_offset: int, *values: str, epoch: int = 3, producer_id: int = -1, transactional: bool = False
) -> bytearray:
    return build_batch(
        [NewRecord(None, value.encode(), 7) for value in values],
        base_offset=base_offset,
        leader_epoch=epoch,
        producer_id=producer_id,
        producer_epoch=0 if producer_id >= 0 else -1,
        base_sequence=0 if producer_id >= 0 else -1,
        transactional=transactional,
    )


def marker(base_offset: int, producer_id: int, control_type: ControlType) -> bytearray:
    made = build_end_txn_marker(EndTxnMarker(control_type, 0), producer_id=producer_id, producer_epoch=0, timestamp=7)
    stamp(made, base_offset, 3)
    return made


def answer(partition: TopicPartition, *batches: bytes | bytearray, **fields: object) -> FetchResponse:
    data = PartitionData(
        partition_index=partition.partition,
        high_watermark=1000,
        last_stable_offset=900,
        records=memoryview(b"".join(batches)),
    )
    for name, value in fields.items():
        setattr(data, name, value)
    return FetchResponse(responses=[FetchableTopicResponse(topic=partition.topic, partitions=[data])])


def values(records: Sequence[ConsumerRecord]) -> list[tuple[int, str]]:
    return [(record.offset, (record.value or b"").decode()) for record in records]


def test_records_are_taken_in_order_and_the_position_follows() -> None:
    made = at(0)
    assert made.on_response(ask(made), answer(A, batch(0, "a", "b"), batch(2, "c")), 0) == []
    assert values(made.take(2)) == [(0, "a"), (1, "b")]
    assert made.position(A) == 2
    (record,) = made.take(100)
    assert (record.topic, record.partition, record.offset, record.timestamp, record.leader_epoch) == (
        "orders",
        0,
        2,
        7,
        3,
    )
    assert (made.position(A), made.high_watermark(A)) == (3, 1000)


def test_the_next_fetch_starts_after_the_prefetched_records() -> None:
    made = at(5)
    first = ask(made)
    assert made.fetchable(0) == [], "only one fetch is in flight per partition"
    made.on_response(first, answer(A, batch(5, "a", "b", epoch=2)), 0)
    (query,) = ask(made).request.topics[0].partitions
    assert (query.fetch_offset, query.last_fetched_epoch, query.current_leader_epoch) == (7, 2, 3)
    assert made.position(A) == 5


def test_records_before_the_position_are_skipped() -> None:
    made = at(1)
    made.on_response(ask(made), answer(A, batch(0, "a", "b", "c")), 0)
    assert values(made.take(10)) == [(1, "b"), (2, "c")]


def test_offsets_removed_by_compaction_are_skipped() -> None:
    made = at(0)
    tail_gone = batch(0, "a", "b", "c")
    tail_gone[23:27] = (9).to_bytes(4, "big")
    seal(tail_gone, 0, len(tail_gone))
    made.on_response(ask(made), answer(A, tail_gone), 0)
    assert [record.offset for record in made.take(10)] == [0, 1, 2]
    assert made.position(A) == 10


def test_a_partial_batch_is_fetched_again() -> None:
    made = at(0)
    made.on_response(ask(made), answer(A, batch(0, "a"), batch(1, "b")[:-1]), 0)
    assert values(made.take(10)) == [(0, "a")]
    assert ask(made).request.topics[0].partitions[0].fetch_offset == 1


def test_prefetching_respects_the_size_limits() -> None:
    made = fetcher(max_partition=60)
    made.assign([A])
    made.seek(A, 0)
    made.on_response(ask(made), answer(A, batch(0, "a")), 0)
    assert made.fetchable(0) == []
    made.take(1)
    assert [partition for partition, _ in made.fetchable(0)] == [A]
    whole = fetcher(fetch_max=60)
    whole.assign([A, B])
    whole.seek(A, 0)
    whole.seek(B, 0)
    whole.on_response(whole.fetch({A: (Leader(1, 3), ORDERS_ID)}), answer(A, batch(0, "a")), 0)
    assert whole.fetchable(0) == []


def test_partitions_take_turns() -> None:
    made = fetcher()
    made.assign([A, B])
    for partition in (A, B):
        made.seek(partition, 0)
    fetch = ask(made)
    made.on_response(fetch, answer(A, batch(0, "a0", "a1", "a2")), 0)
    made.on_response(fetch, answer(B, batch(0, "b0", "b1", "b2")), 0)
    assert [made.take(1)[0].value for _ in range(4)] == [b"a0", b"b0", b"a1", b"b1"]


def test_a_response_to_a_stale_fetch_is_dropped() -> None:
    made = at(0)
    fetch = ask(made)
    made.seek(A, 50)
    made.on_response(fetch, answer(A, batch(0, "a")), 0)
    assert made.take(10) == []
    assert ask(made).request.topics[0].partitions[0].fetch_offset == 50
    fetch = ask(made)
    made.assign([B])
    made.on_response(fetch, answer(A, batch(50, "a")), 0)
    assert made.take(10) == []


def test_reassigning_keeps_the_positions_of_retained_partitions() -> None:
    made = at(7)
    made.assign([A, B])
    assert (made.position(A), made.position(B)) == (7, None)
    assert made.resets_due(0) == {B: LATEST}


def test_a_paused_partition_keeps_its_prefetched_records() -> None:
    made = at(0)
    made.on_response(ask(made), answer(A, batch(0, "a")), 0)
    made.pause(A)
    assert (made.take(10), made.fetchable(0)) == ([], [])
    made.resume(A)
    assert values(made.take(10)) == [(0, "a")]


def test_an_unknown_position_is_looked_up_once() -> None:
    made = fetcher(reset=EARLIEST)
    made.assign([A])
    assert made.fetchable(0) == []
    assert made.resets_due(0) == {A: EARLIEST}
    assert made.resets_due(0) == {}
    made.on_offset(A, EARLIEST, 12)
    assert made.position(A) == 12


def test_a_failed_offset_lookup_is_retried_unless_the_error_is_fatal() -> None:
    made = fetcher()
    made.assign([A])
    made.resets_due(0)
    made.on_offset_failed(A, LATEST, failure(ErrorCode.LEADER_NOT_AVAILABLE), 0)
    assert (made.resets_due(99), made.next_event_ms(0)) == ({}, 100)
    assert made.resets_due(100) == {A: LATEST}
    made.on_offset_failed(A, LATEST, failure(ErrorCode.UNSUPPORTED_VERSION), 100)
    for _ in range(2):
        with pytest.raises(KafkaError, match="UNSUPPORTED_VERSION"):
            made.take(10)
    with pytest.raises(KafkaError):
        made.position(A)


def test_a_seek_overrides_a_pending_offset_lookup() -> None:
    made = fetcher()
    made.assign([A])
    made.resets_due(0)
    made.seek(A, 4)
    made.on_offset(A, LATEST, 99)
    made.on_offset_failed(A, LATEST, failure(ErrorCode.TOPIC_AUTHORIZATION_FAILED), 0)
    assert made.position(A) == 4


def test_a_timestamp_after_the_last_record_seeks_to_the_end() -> None:
    made = fetcher()
    made.assign([A])
    made.reset(A, 123456)
    assert made.resets_due(0) == {A: 123456}
    made.on_offset(A, 123456, -1)
    assert made.resets_due(0) == {A: LATEST}


@pytest.mark.parametrize("code", [3, 5, 6, 9, 56, 74, 75, 100, 103])
def test_a_moved_leader_is_looked_up_with_a_backoff(code: int) -> None:
    made = at(0)
    (effect,) = made.on_response(ask(made), answer(A, error_code=code), 0)
    assert effect.partition == A
    assert made.fetchable(99) == []
    assert [partition for partition, _ in made.fetchable(100)] == [A]


def test_a_lost_connection_triggers_a_leader_lookup() -> None:
    made = at(0)
    (effect,) = made.on_failure(ask(made), failure(ErrorCode.NETWORK_EXCEPTION), 0)
    assert (effect.partition, effect.partition_data) == (A, None)
    assert made.next_event_ms(0) == 100


def test_an_out_of_range_offset_is_reset_after_the_prefetched_records_are_consumed() -> None:
    made = at(0, reset=EARLIEST)
    made.on_response(ask(made), answer(A, batch(0, "a")), 0)
    made.on_response(ask(made), answer(A, error_code=ErrorCode.OFFSET_OUT_OF_RANGE), 0)
    assert made.resets_due(0) == {}
    assert values(made.take(10)) == [(0, "a")]
    made.on_response(ask(made, now_ms=100), answer(A, error_code=ErrorCode.OFFSET_OUT_OF_RANGE), 100)
    assert made.resets_due(200) == {A: EARLIEST}


def test_without_a_reset_policy_a_missing_position_raises() -> None:
    made = at(5, reset=None)
    made.on_response(ask(made), answer(A, error_code=ErrorCode.OFFSET_OUT_OF_RANGE), 0)
    with pytest.raises(ClientError, match=r"offset 5 is not in the log, and auto\.offset\.reset=none -> seek to"):
        made.take(1)
    made.seek(A, 0)
    assert made.take(1) == []
    fresh = fetcher(reset=None)
    fresh.assign([A])
    with pytest.raises(ClientError, match="newly assigned"):
        fresh.take(1)


def test_a_fatal_error_is_raised_after_the_preceding_records() -> None:
    made = at(0)
    made.on_response(ask(made), answer(A, batch(0, "a")), 0)
    made.on_response(ask(made), answer(A, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED), 0)
    assert values(made.take(10)) == [(0, "a")]
    with pytest.raises(KafkaError, match="orders/0: this user is not authorized for this operation on the topic"):
        made.take(10)


def test_a_denied_partition_is_read_once_the_permission_is_granted() -> None:
    made, denied = fetcher(), ErrorCode.TOPIC_AUTHORIZATION_FAILED

    def check_raised_once():
        assert not made.resets_due(10**6)
        with pytest.raises(KafkaError, match=denied.name):
            made.take(10)
        assert made.take(10) == []

    made.assign([A])
    made.resets_due(0)
    made.on_offset_failed(A, LATEST, failure(denied), 0)
    check_raised_once()
    assert made.resets_due(100) == {A: LATEST}
    made.on_offset(A, LATEST, 0)
    made.on_response(ask(made), answer(A, error_code=denied), 100)
    check_raised_once()
    assert made.fetchable(200) == [(A, None)]


def test_a_bad_checksum_stops_the_partition_after_the_valid_batches() -> None:
    made = at(0)
    bad = batch(1, "b", "c")
    bad[-2] ^= 1
    made.on_response(ask(made), answer(A, batch(0, "a"), bad, batch(3, "d")), 0)
    assert values(made.take(10)) == [(0, "a")]
    with pytest.raises(
        ClientError, match=r"orders/0 at offset 1: the record batch does not match.*seek to 3"
    ) as raised:
        made.take(10)
    assert raised.value.code is ErrorCode.CORRUPT_MESSAGE
    assert (made.position(A), made.fetchable(0)) == (1, [])
    made.seek(A, 3)
    assert made.fetchable(0) != []


def test_checksums_are_verified_only_if_enabled() -> None:
    bad = batch(0, "a")
    bad[17] ^= 1
    fetched = FetchedBatches(A, memoryview(bytes(bad)), None, check_crcs=False)
    assert values(fetched.take(0, 10)[0]) == [(0, "a")]


@pytest.mark.parametrize(("at_byte", "value"), [(16, 1), (23, 0xFF), (11, 3)])
def test_an_invalid_batch_header_stops_the_partition(at_byte: int, value: int) -> None:
    """The cases are an old format, a negative last offset delta and an impossible length."""
    made = at(0)
    bad = batch(0, "a")
    bad[at_byte] = value
    made.on_response(ask(made), answer(A, bad), 0)
    with pytest.raises(KafkaError, match="orders/0 at offset 0"):
        made.take(10)


def test_read_committed_skips_only_records_of_aborted_transactions() -> None:
    """KIP-98."""
    log = (
        batch(0, "plain"),
        batch(1, "aborted", producer_id=7, transactional=True),
        batch(2, "committed", producer_id=8, transactional=True),
        marker(3, 7, ControlType.ABORT),
        batch(4, "second", producer_id=7, transactional=True),
        marker(5, 7, ControlType.COMMIT),
        marker(6, 8, ControlType.COMMIT),
    )
    aborted = [AbortedTransaction(producer_id=7, first_offset=1)]
    made = at(0, committed=True)
    made.on_response(ask(made), answer(A, *log, aborted_transactions=aborted), 0)
    assert values(made.take(10)) == [(0, "plain"), (2, "committed"), (4, "second")]
    assert (made.position(A), made.high_watermark(A)) == (7, 900)


def test_read_uncommitted_returns_aborted_records_but_no_markers() -> None:
    made = at(0)
    log = (batch(0, "aborted", producer_id=7, transactional=True), marker(1, 7, ControlType.ABORT))
    made.on_response(ask(made), answer(A, *log), 0)
    assert values(made.take(10)) == [(0, "aborted")]
    assert made.position(A) == 2


def test_aborted_transactions_are_applied_in_offset_order() -> None:
    """Some brokers list aborted transactions in a different order."""
    log = (
        batch(0, "x", producer_id=7, transactional=True),
        marker(1, 7, ControlType.ABORT),
        batch(2, "y", producer_id=8, transactional=True),
        marker(3, 8, ControlType.ABORT),
        batch(4, "z"),
    )
    aborted = [AbortedTransaction(producer_id=producer, first_offset=first) for producer, first in ((8, 2), (7, 0))]
    made = at(0, committed=True)
    made.on_response(ask(made), answer(A, *log, aborted_transactions=aborted), 0)
    assert values(made.take(10)) == [(4, "z")]


def test_log_truncation_rewinds_the_position() -> None:
    """KIP-320, KIP-595: records already read beyond the truncation point no longer exist."""
    made = at(0)
    made.on_response(ask(made), answer(A, batch(0, "a", "b", "c", epoch=2)), 0)
    made.take(10)
    made.on_response(ask(made), answer(A, diverging_epoch=EpochEndOffset(epoch=1, end_offset=2)), 0)
    assert made.position(A) == 2
    assert ask(made).request.topics[0].partitions[0].last_fetched_epoch == 1


def test_truncation_beyond_the_position_drops_only_prefetched_records() -> None:
    made = at(0)
    made.on_response(ask(made), answer(A, batch(0, "a", epoch=2), batch(1, "b", "c", epoch=2)), 0)
    made.take(1)
    made.on_response(ask(made), answer(A, diverging_epoch=EpochEndOffset(epoch=2, end_offset=2)), 0)
    assert (made.take(10), made.position(A)) == ([], 1)
    assert ask(made).request.topics[0].partitions[0].last_fetched_epoch == 2


def test_without_a_reset_policy_truncation_raises() -> None:
    made = at(0, reset=None)
    made.on_response(ask(made), answer(A, batch(0, "a", "b", "c")), 0)
    made.take(10)
    made.on_response(ask(made), answer(A, diverging_epoch=EpochEndOffset(epoch=1, end_offset=2)), 0)
    with pytest.raises(ClientError, match="truncated at offset 2; records up to 3 that were read are gone"):
        made.take(10)


def test_the_preferred_read_replica_is_used_until_it_expires_or_fails() -> None:
    """KIP-392."""
    made = at(0)
    made.on_response(ask(made), answer(A, preferred_read_replica=5), 0)
    assert made.fetchable(0) == [(A, 5)]
    assert made.fetchable(1000) == [(A, None)]
    made.on_response(ask(made), answer(A, error_code=ErrorCode.OFFSET_NOT_AVAILABLE), 0)
    assert made.fetchable(100) == [(A, None)]


def test_fetch_uses_topic_ids_only_if_every_topic_has_one() -> None:
    """KIP-516."""
    made = at(0)
    fetch = ask(made)
    assert fetch.version_max is None
    by_id = answer(A, batch(0, "a"))
    by_id.responses[0].topic, by_id.responses[0].topic_id = "", ORDERS_ID
    made.on_response(fetch, by_id, 0)
    assert values(made.take(1)) == [(0, "a")]
    assert ask(made, topic_id=ZERO_UUID).version_max == 12


def test_a_partition_missing_from_the_response_is_fetched_again() -> None:
    made = at(0)
    made.on_response(ask(made), FetchResponse(), 0)
    assert made.fetchable(0) == []
    assert made.fetchable(100) != []


def test_a_response_from_before_a_revocation_is_dropped_after_the_partition_is_reassigned() -> None:
    made = fetcher()
    requests = []
    for committed in (10, 3):
        made.assign([])
        made.assign([A], from_committed=True)
        made.committed_lookups_due(0)
        made.on_committed_offset(A, OffsetAndMetadata(committed))
        requests.append(ask(made))
    late = PartitionData(partition_index=0, high_watermark=11, records=batch(10, "x"))
    made.on_response(
        requests[0], FetchResponse(responses=[FetchableTopicResponse(topic_id=ORDERS_ID, partitions=[late])]), 0
    )
    assert made.take(9) == []
    assert made.position(A) == 3


@pytest.mark.long
@pytest.mark.parametrize("records_max", [1, 3, 10_000])
@pytest.mark.parametrize("codec", [each for each in CompressionType if each is not CompressionType.NONE])
def test_compressed_batches_are_decoded_only_as_far_as_the_budget_allows(codec, records_max) -> None:
    """Twenty partitions have five batches of 40 kB each, and the budget is 100 kB."""
    made, partitions = fetcher(), [TopicPartition("orders", number) for number in range(20)]
    made.assign(partitions)
    batches = [
        build_batch([NewRecord(None, bytes(10_000), 7)] * 4, base_offset=4 * number, compression=codec)
        for number in range(5)
    ]
    for partition in partitions:
        made.seek(partition, 0)
        made.on_response(made.fetch({partition: (Leader(1, 3), ORDERS_ID)}), answer(partition, *batches), 0)
    offsets = {partition.partition: [] for partition in partitions}
    while records := made.take(records_max):
        for record in records:
            offsets[record.partition].append(record.offset)
        assert len(records) <= 12
        assert sum(len(each) % 4 != 0 for each in offsets.values()) <= 3, "batches that are decoded and kept"
    assert list(offsets.values()) == [list(range(20))] * 20


def test_the_prefetched_records_of_paused_partitions_do_not_stop_the_others() -> None:
    made = fetcher(fetch_max=60)
    made.assign([A, B])
    made.seek(A, 0)
    made.on_response(ask(made), answer(A, batch(0, "a")), 0)
    made.seek(B, 0)
    made.pause(A)
    made.on_response(ask(made), answer(B, batch(0, "b")), 0)
    assert values(made.take(10)) == [(0, "b")]
    made.resume(A)
    assert made.fetchable(0) == []
    assert values(made.take(10)) == [(0, "a")]
