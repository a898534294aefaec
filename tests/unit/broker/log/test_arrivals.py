"""The notes of when records have arrived are few, never too early, and not much too late."""

from hypothesis import given
from hypothesis import strategies as st

from broker.log.arrivals import arrived_by, capped, noted, truncated
from broker.log.catalog.entry import Arrival
from tests.unit.broker.log.logs import NOW, SMALL, Broker, plain


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 10_000)), max_size=200))
def test_an_arrival_is_never_early_and_late_by_at_most_half_its_age(steps):
    notes, times, now_ms = (), [], 0
    for appended, pause_ms in steps:
        now_ms += pause_ms
        times += [now_ms] * appended
        notes = noted(notes, len(times), now_ms, 0)
    for offset, true_ms in enumerate(times):
        assert true_ms <= arrived_by(notes, offset) <= true_ms + (now_ms - true_ms) / 2
    assert arrived_by(notes, len(times)) is None


def test_a_month_of_notes_is_short_and_keeps_the_exact_one():
    notes = ()
    for number in range(1, 9000):
        notes = noted(notes, number, number * 300_000, 100)
    assert len(notes) < 50
    assert arrived_by(notes, 100) == 101 * 300_000


def test_a_note_from_the_future_is_replaced():
    assert noted((Arrival(5, 10), Arrival(9, 999)), 9, 20, 0) == ((5, 10), (9, 20))


def test_offsets_that_are_written_again_after_a_truncation_have_no_note():
    notes = (Arrival(5, 10), Arrival(9, 20))
    assert [truncated(notes, end) for end in (0, 5, 7, 9)] == [(), ((5, 10),), ((5, 10), (7, 20)), notes]


def test_only_a_missing_or_later_timestamp_is_replaced_by_the_arrival():
    assert [capped((Arrival(5, 10),), 4, each) for each in (-1, 3, 99)] == [10, 3, 10]
    assert [capped((Arrival(5, 10),), 5, each) for each in (-1, 3, 99)] == [-1, 3, 99]


def test_arrivals_survive_later_edits_of_the_catalog_and_a_restart(tmp_path):
    broker = Broker(tmp_path, SMALL)
    for end_offset in (1, 2):
        broker.log.append_as_leader(plain(b"x"), 0, NOW)
        broker.log.on_high_watermark(end_offset)
        broker.log.set_arrivals((Arrival(1, NOW),))
        broker.flush()
    broker.stop()
    assert broker.start().arrivals == ((1, NOW),)
