"""Tests that a role exits with a one-line error when its disk fails, even during shutdown."""

import asyncio
import logging
import os
import signal
from collections.abc import Iterator

import pytest

from controller.raft.barrier import StorageFailed
from node.runtime.roles import EXIT_FAIL_STOP, _serve


class Stopping:
    """A server that sends itself SIGTERM on start, and raises `error` on stop."""

    def __init__(self, error: Exception | None) -> None:
        self._error = error

    async def start(self) -> None:
        os.kill(os.getpid(), signal.SIGTERM)

    async def stop(self) -> None:
        if self._error is not None:
            raise self._error


@pytest.fixture(autouse=True)
def _own_signals() -> Iterator[None]:
    """Restore the signal handlers after each test, because a role replaces them."""
    numbers = (signal.SIGINT, signal.SIGHUP, signal.SIGTERM)
    before = [signal.getsignal(number) for number in numbers]
    yield
    for number, handler in zip(numbers, before, strict=True):
        signal.signal(number, handler)


@pytest.mark.parametrize("error", [OSError(5, "Input/output error"), StorageFailed("writing raft/journal: no more")])
def test_a_disk_failure_during_shutdown_is_logged_in_one_line(
    error: Exception, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    assert asyncio.run(_serve("broker-1", lambda: Stopping(error))) == EXIT_FAIL_STOP
    assert f"broker-1 stopped but could not flush all data: {error}" in caplog.messages
    assert all(record.exc_info is None for record in caplog.records)


def test_a_clean_shutdown_exits_with_zero() -> None:
    assert asyncio.run(_serve("broker-1", lambda: Stopping(None))) == 0
