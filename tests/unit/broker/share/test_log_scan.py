"""Which record batches a share fetch delivers."""

from broker.log.storage.txn_index import AbortedTxn
from broker.share.log_scan import scan_batches, split_ranges
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.share_fetch import AcquiredRecords


def batch(base_offset, count, **options):
    return bytes(build_batch([NewRecord(None, b"job", 0)] * count, base_offset=base_offset, **options))


def test_compacted_and_aborted_offsets_are_skipped():
    transactional = {"producer_id": 7, "producer_epoch": 0, "base_sequence": 0, "transactional": True}
    data = batch(0, 2) + batch(5, 2, **transactional) + batch(8, 1, **transactional) + batch(50, 1)
    scan = scan_batches(data, range(1, 20), 10**6, [AbortedTxn(7, 5, 7, 8)], min_one_batch=True)
    assert [(each.first_offset, each.last_offset) for each in scan.batches] == [(0, 1), (8, 8)]
    assert scan.skipped == [(2, 4), (5, 6), (7, 7), (9, 49)]


def test_only_the_first_batch_of_a_response_may_exceed_its_size():
    data = batch(0, 2) + batch(2, 2)
    assert len(scan_batches(data, range(9), 1, (), min_one_batch=True).batches) == 1
    assert scan_batches(data, range(9), 1, (), min_one_batch=False) == ([], [], 0)


def test_acquired_ranges_are_split_only_between_batches():
    data = b"".join(batch(offset, 2) for offset in range(0, 12, 2))
    batches = scan_batches(data, range(12), 10**6, [], min_one_batch=True).batches
    parts = split_ranges([AcquiredRecords(first_offset=1, last_offset=8, delivery_count=2)], batches, 3)
    assert [(each.first_offset, each.last_offset, each.delivery_count) for each in parts] == [
        (1, 3, 2),
        (4, 7, 2),
        (8, 8, 2),
    ]
