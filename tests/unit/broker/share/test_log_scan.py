"""Which record batches a share fetch delivers."""

from broker.log.storage.txn_index import AbortedTxn
from broker.share.log_scan import scan_batches
from cluster.records.record import NewRecord, build_batch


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
