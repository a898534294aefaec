"""Timers fire although a test has frozen `time.monotonic`."""

import asyncio
import time

from cluster.host.steady_clock import SteadyClock, SteadyEventLoop


def test_a_sleep_ends_and_is_measured(monkeypatch):
    monkeypatch.setattr(time, "monotonic", lambda: 0.0)
    monkeypatch.setattr(time, "monotonic_ns", lambda: 0)
    clock = SteadyClock()
    before_ms = clock.now_ms()
    with asyncio.Runner(loop_factory=SteadyEventLoop) as runner:
        runner.run(clock.sleep_ms(3))
    assert clock.now_ms() > before_ms
