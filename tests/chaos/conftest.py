"""Skips tests that this machine cannot run, and prints a table of results at the end."""

from collections.abc import Generator

import pytest

from tests.chaos.experiment import ROWS, table
from tests.chaos.machine import NotAllowed


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call() -> Generator[None, object, object]:
    try:
        return (yield)
    except NotAllowed as reason:
        pytest.skip(str(reason))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if ROWS:
        terminalreporter.section("chaos results")
        for line in table(ROWS):
            terminalreporter.write_line(line)
