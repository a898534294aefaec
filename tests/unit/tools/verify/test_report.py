"""Tests the verdict on a workload's writes and reads."""

import pytest

from client.network.metadata import Leader
from tools.verify.history import Kind, Operation
from tools.verify.report import Write, make_report


def acknowledged(count, **fields):
    """Records 0, 1, ... at offsets 0, 1, ..., sent a second apart and acknowledged after 10 ms."""
    return [Write(n, 0, 0, n, kind=Kind.OK, ended_s=n + 0.01, offset=n, **fields) for n in range(count)]


def stored(*numbers):
    reads = tuple(("0", offset, number) for offset, number in enumerate(numbers))
    return [Operation(process="final", kind=Kind.OK, reads=reads, final=True)]


def test_a_complete_log_has_no_finding():
    report = make_report(acknowledged(3), stored(0, 1, 2), idempotent=True)
    assert (report.lost, report.duplicated, report.reordered, report.violations) == (0, 0, 0, ())
    assert report.latency_ms == {"p50": 10.0, "p99": 10.0, "max": 10.0}


def test_records_missing_in_the_middle_and_at_the_end_are_lost():
    assert make_report(acknowledged(4), stored(0, 2), idempotent=True).lost == 2


def test_a_missing_record_that_was_never_acknowledged_is_not_lost():
    report = make_report([*acknowledged(1), Write(1, 0, 0, 1.0)], stored(0), idempotent=True)
    assert (report.lost, report.sent, report.acknowledged) == (0, 2, 1)


def test_duplicates_and_reordering_are_violations_only_with_idempotence():
    writes = acknowledged(2)
    writes[0].offset, writes[0].ended_s, writes[1].offset = 2, 1.5, 0
    for idempotent, names in ((True, {"duplicate", "nonmonotonic-send"}), (False, set())):
        report = make_report(writes, stored(1, 0, 0), idempotent=idempotent)
        assert (report.duplicated, report.reordered) == (1, 1)
        assert {anomaly.name for anomaly in report.violations} == names


def test_a_visible_record_of_an_aborted_transaction_is_a_violation():
    report = make_report([Write(0, 0, 0, 0.0, 0, Kind.FAIL, 0.1)], stored(0), idempotent=True)
    assert [anomaly.name for anomaly in report.violations] == ["G1a"]


def test_a_transaction_with_an_unknown_outcome_must_be_visible_wholly_or_not_at_all():
    writes = [Write(number, 0, 0, 0.0, transaction=0) for number in range(2)]
    assert not make_report(writes, stored(), idempotent=True).violations
    assert not make_report(writes, stored(0, 1), idempotent=True).violations
    assert [each.name for each in make_report(writes, stored(0), idempotent=True).violations] == ["partial-transaction"]


def test_a_stall_counts_only_the_time_in_which_a_write_was_pending():
    writes = acknowledged(3)
    writes[1].ended_s = 1.7
    assert make_report(writes, stored(0, 1, 2), idempotent=True).longest_stall_ms == 700


def test_records_that_were_read_are_lost_if_their_whole_partition_is_empty_in_the_end():
    live = Operation(process="reader", kind=Kind.OK, reads=(("0", 0, 0), ("0", 1, 1)))
    report = make_report(acknowledged(3), [live, *stored()], idempotent=True)
    assert (report.lost, len(report.losses)) == (3, 3)


def test_a_stall_that_no_acknowledgement_ends_counts_until_its_write_is_given_up():
    writes = [*acknowledged(1), Write(1, 0, 0, 1.0, ended_s=26.0)]
    assert make_report(writes, stored(0), idempotent=True).longest_stall_ms == 25_000


@pytest.mark.parametrize(("acks", "final_epoch", "is_explained"), [("1", 5, True), ("1", 4, False), ("all", 5, False)])
def test_a_loss_is_explained_only_by_acks_1_and_a_new_leader(acks, final_epoch, is_explained):
    writes = acknowledged(3, leader=Leader(1, 4))
    writes[2].offset = 1
    report = make_report(writes, stored(0, 2), idempotent=False, acks=acks, leaders={0: Leader(2, final_epoch)})
    assert str(report.losses[0]).startswith("lost-write: record 1, partition 0, offset 1, acknowledged at 1.010 s")
    assert (report.explanation or "").startswith("Broker 1 acknowledged 1 record with acks=1") == is_explained
    assert bool(report.violations) != is_explained
