"""The wall time of a broker follows the other machines only if they outvote its own."""

from types import SimpleNamespace

import pytest

from broker.agreement.clock import SKEW_MS_MAX, AgreedClock

DAY_MS = 86_400_000


@pytest.mark.parametrize(
    ("own", "others", "expected"),
    [
        (DAY_MS, [], DAY_MS),
        (SKEW_MS_MAX, [0, 0], SKEW_MS_MAX),
        (DAY_MS, [0, 5], 5),
        (-DAY_MS, [0, 5], 0),
        (0, [0, DAY_MS], 0),
        (0, [-DAY_MS, 0], 0),
        (0, [DAY_MS], DAY_MS),
        (0, [-DAY_MS], 0),
        (0, [0, 0, DAY_MS, DAY_MS], 0),
    ],
)
def test_the_wall_time_is_the_upper_median_unless_the_own_clock_is_close(own, others, expected):
    clock = AgreedClock(SimpleNamespace(now_ms=lambda: 7, wall_ms=lambda: own + 7, sleep_ms=None, call_later_ms=None))
    clock.set_origins(others)
    assert clock.wall_ms() == expected + 7
