"""The scrubber reads each file once in each period of running time."""

import asyncio
from collections import Counter
from itertools import accumulate, pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log.catalog.catalog import Catalog
from broker.log.catalog.edits import parse, render_whole
from broker.maintenance.repair.scrub_schedule import PAUSE_MS_MAX, ScrubWindow
from broker.maintenance.repair.scrubber import Scrubber
from cluster.config.properties import BrokerProperties
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.maintenance.maintained_broker import House
from tests.unit.broker.unprotected import ignore

NAMES = [f"orders-{number % 10}/{number // 10 * 5000}" for number in range(700)]
HOUR_MS = 3_600_000


@given(st.integers(0, 2**40), st.lists(st.integers(1, 10**8), min_size=1, max_size=8))
def test_however_a_period_is_divided_each_file_is_due_once(start_ms, lengths_ms):
    ends = pairwise(accumulate(lengths_ms, initial=start_ms))
    windows = [ScrubWindow(start, end, sum(lengths_ms)) for start, end in ends]
    assert Counter(name for window in windows for name in NAMES if window.includes(name)) == Counter(NAMES)


def test_the_files_are_spread_over_the_period():
    days = [ScrubWindow(day * 24 * HOUR_MS, (day + 1) * 24 * HOUR_MS, 7 * 24 * HOUR_MS) for day in range(7)]
    assert all(70 <= sum(map(day.includes, NAMES)) <= 130 for day in days)


def test_a_scrubber_that_is_restarted_every_few_minutes_reads_all_bytes_about_once_in_a_period(tmp_path):
    async def main():
        house = House(tmp_path)
        house.fill()
        properties = BrokerProperties.of({"blumfeld.log.scrub.backoff.ms": str(HOUR_MS)})
        verified_bytes = 0
        for _ in range(6):
            scrubber = Scrubber(
                logs=house.logs, clock=LoopClock(), properties=properties, flusher=house.flusher, on_storage_error=print
            )
            task = asyncio.ensure_future(scrubber.run())
            await asyncio.sleep((HOUR_MS / 6 + PAUSE_MS_MAX / 100) / 1000)
            task.cancel()
            verified_bytes += scrubber.verified_bytes
        assert house.partition.log.size_bytes <= verified_bytes < 1.5 * house.partition.log.size_bytes

    run(main, limit_s=7200)


@pytest.mark.parametrize("period_ms", [10 * PAUSE_MS_MAX, HOUR_MS])
def test_files_that_were_due_before_a_restart_are_read_after_it(tmp_path, period_ms):
    async def main():
        house = House(tmp_path)
        house.fill()
        for rate, duration_ms in ((1, period_ms), (2**30, 2 * PAUSE_MS_MAX)):
            settings = {"backoff.ms": period_ms, "bytes.per.second": rate}
            properties = BrokerProperties.of({f"blumfeld.log.scrub.{key}": str(n) for key, n in settings.items()})
            scrubber = Scrubber(
                logs=house.logs, clock=LoopClock(), properties=properties, flusher=house.flusher, on_storage_error=print
            )
            task = asyncio.ensure_future(scrubber.run())
            await asyncio.sleep(duration_ms / 1000)
            task.cancel()
            await house.logs.catalog.commit().wait()
            stored, _ = parse(render_whole(house.logs.catalog.stored))
            house.logs.catalog.scrubbed_until_ms = Catalog(house.logs.disk, stored, {}, ignore).scrubbed_until_ms
        assert scrubber.verified_bytes >= house.partition.log.size_bytes

    run(main, limit_s=7200)
