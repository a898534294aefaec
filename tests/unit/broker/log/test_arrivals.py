"""The notes of when records have arrived are few, never too early, and not much too late."""

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log.arrivals import arrived_by, noted, truncated
from broker.log.catalog.catalog import RUNNING_MS_UNWRITTEN_MAX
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


@pytest.mark.long
def test_a_month_of_notes_is_short_and_keeps_the_exact_one():
    notes = ()
    for number in range(1, 9000):
        notes = noted(notes, number, number * 300_000, 100)
    assert len(notes) < 50
    assert arrived_by(notes, 100) == 101 * 300_000


def test_offsets_that_are_written_again_after_a_truncation_have_no_note():
    notes = (Arrival(5, 10), Arrival(9, 20))
    assert [truncated(notes, end) for end in (0, 5, 7, 9)] == [(), ((5, 10),), ((5, 10), (7, 20)), notes]


def test_a_record_ages_while_a_broker_runs_and_not_while_none_does(tmp_path):
    broker, clock = Broker(tmp_path, SMALL), SimpleNamespace(now_ms=0)
    for number, boot_ms in enumerate((10**9, 5, 10**12), 1):
        clock.now_ms = boot_ms
        broker.log.listing.catalog.run_by(lambda: clock.now_ms)
        broker.log.append_as_leader(plain(b"x"), 0, NOW)
        broker.log.on_high_watermark(number)
        broker.log.note_arrivals()
        broker.flush()
        clock.now_ms += 100
        broker.stop()
        broker.start()
    assert [broker.log.stored_ms(offset) for offset in range(4)] == [300, 200, 100, None]


def test_the_running_time_of_an_idle_directory_is_written_now_and_then(tmp_path):
    broker, clock = Broker(tmp_path, SMALL), SimpleNamespace(now_ms=0)
    catalog = broker.log.listing.catalog
    catalog.run_by(lambda: clock.now_ms)
    catalog.commit().finish()
    for clock.now_ms in (RUNNING_MS_UNWRITTEN_MAX, RUNNING_MS_UNWRITTEN_MAX + 1):
        catalog.commit().finish()
        assert catalog.stored.running_ms == (clock.now_ms if clock.now_ms > RUNNING_MS_UNWRITTEN_MAX else 0)
