"""Whatever the clocks are, nothing expires earlier than by Kafka's rule with the same clocks, or with the true time."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.clocks import SKEW_MS_MAX, AgreedClock, AgreedTime

DAY_MS = 86_400_000
NOW = 1000 * DAY_MS


def clock_with(own, others):
    """Return a clock at the true time NOW, given how far each machine's clock is off."""
    host = SimpleNamespace(now_ms=lambda: 7, wall_ms=lambda: NOW + own, sleep_ms="sleep", call_later_ms="call")
    clock = AgreedClock(host, Mock())
    if others:
        clock.set_origins([NOW + each - 7 for each in others])
    return clock


@pytest.mark.parametrize(
    ("own", "others", "earliest", "latest"),
    [
        (9, [], 9, 9),
        (0, [9], 0, 9),
        (0, [-9], -9, 0),
        (0, [9, 0], 0, 0),
        (0, [0, -9], 0, 0),
        (9, [1, 0], 1, 9),
        (-9, [1, 0], -9, 0),
        (0, [9, -9, 1], 0, 1),
        (0, [9, -9, -1], -1, 0),
        (0, [3, 4, 2, 1], 0, 2),
        (9, [3, 4, 2, 1], 3, 9),
        (0, [5, 3, 4, 2, 1], 0, 3),
    ],
)
def test_the_bounds_contain_the_own_clock_and_the_median(own, others, earliest, latest):
    clock = clock_with(own * DAY_MS, [each * DAY_MS for each in others])
    assert clock.bounds() == (NOW + earliest * DAY_MS, NOW + latest * DAY_MS)
    assert clock.wall_ms() == NOW + latest * DAY_MS


@pytest.mark.parametrize(("ahead_ms", "is_outvoted"), [(SKEW_MS_MAX, False), (SKEW_MS_MAX + 1, True)])
def test_new_timestamps_follow_the_other_machines_only_beyond_a_minute(ahead_ms, is_outvoted):
    clock = clock_with(0, [ahead_ms, ahead_ms])
    assert (clock.wall_ms(), clock.on_outvoted.called) == (NOW + ahead_ms * is_outvoted, is_outvoted)
    assert SKEW_MS_MAX == 60_000


def test_timers_are_those_of_the_host():
    clock = clock_with(0, [])
    assert (clock.now_ms(), clock.sleep_ms, clock.call_later_ms) == (7, "sleep", "call")


@pytest.mark.parametrize(
    ("own", "others", "disputed"),
    [
        (0, [SKEW_MS_MAX, -SKEW_MS_MAX], []),
        (0, [0, SKEW_MS_MAX + 1], [SKEW_MS_MAX + 1]),
        (DAY_MS, [0, 0], [0, 0]),
        (-DAY_MS, [0, 0], [-DAY_MS]),
    ],
)
def test_every_clock_that_disagrees_may_be_right(own, others, disputed):
    assert clock_with(own, others).disputed_times() == [NOW + each for each in disputed]


@pytest.mark.parametrize(
    ("timestamp", "stored_ms", "age_ms", "idle_ms"),
    [
        (NOW - 50, None, 50, 0),
        (NOW - 50, 20, 50, 20),
        (NOW - 50, 55, 55, 55),
        (NOW - 50, 70, 60, 60),
        (NOW + 10 + SKEW_MS_MAX, 20, -SKEW_MS_MAX, -SKEW_MS_MAX),
        (NOW + 11 + SKEW_MS_MAX, 20, -SKEW_MS_MAX - 1, 20),
        (-1, 20, 20, 20),
        (-1, None, NOW + 1, 0),
    ],
)
def test_the_stay_on_a_replica_decides_only_within_the_bounds_or_without_a_past_timestamp(
    timestamp, stored_ms, age_ms, idle_ms
):
    time = AgreedTime(NOW, NOW + 10)
    assert NOW - time.age_counts_from(timestamp, stored_ms) == age_ms
    assert NOW - time.idle_since(timestamp, stored_ms) == idle_ms


SKEWS = st.sampled_from([0, 0, 1, 2, 8, 30, 365]).flatmap(lambda days: st.sampled_from([-days * DAY_MS, days * DAY_MS]))
CLOCKS = st.tuples(SKEWS, st.lists(SKEWS, max_size=4))
AGES = st.integers(0, 400 * DAY_MS)


@given(CLOCKS, AGES, SKEWS, st.data())
def test_a_record_is_no_older_than_by_some_clock_or_by_its_true_stay(clocks, true_stay_ms, client_skew_ms, data):
    own, others = clocks
    timestamp, stored_ms = NOW - true_stay_ms + client_skew_ms, data.draw(st.none() | st.integers(0, true_stay_ms))
    time = clock_with(own, others).bounds()
    age_ms = time.earliest_ms - time.age_counts_from(timestamp, stored_ms)
    idle_ms = time.earliest_ms - time.idle_since(timestamp, stored_ms)
    assert idle_ms <= true_stay_ms
    assert idle_ms <= age_ms or timestamp > NOW + own + SKEW_MS_MAX
    # What this machine's clock alone does not allow needs both the true stay and another machine's clock.
    if age_ms > NOW + own - timestamp:
        assert age_ms <= true_stay_ms
        assert age_ms <= NOW + max(others) - timestamp


@given(CLOCKS, CLOCKS)
def test_an_offset_is_no_older_than_by_the_clocks_of_its_coordinators(at_commit, at_check):
    age_ms = clock_with(*at_check).bounds().earliest_ms - clock_with(*at_commit).wall_ms()
    assert age_ms <= at_check[0] - at_commit[0]


@given(SKEWS, SKEWS, st.integers(0, 2))
def test_one_wrong_clock_among_three_makes_nothing_older(at_commit, at_check, wrong):
    def clock(skew_ms):
        own, *others = [skew_ms * (node == wrong) for node in range(3)]
        return clock_with(own, others)

    assert clock(at_check).bounds().earliest_ms <= NOW <= clock(at_commit).wall_ms()
