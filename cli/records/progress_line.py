"""One line on a terminal's standard error that says how far a long scan is."""

import sys
import time
from collections.abc import Callable
from typing import Final

import click

_INTERVAL_S: Final = 0.5


class ProgressLine:
    def __init__(self, *, quiet: bool) -> None:
        self._is_wanted = sys.stderr.isatty() and not quiet
        self._due_s = time.monotonic() + _INTERVAL_S
        self._is_shown = False

    def show(self, describe: Callable[[], str]) -> None:
        if self._is_wanted and time.monotonic() >= self._due_s:
            self._due_s, self._is_shown = time.monotonic() + _INTERVAL_S, True
            click.echo(f"\r{describe()}\x1b[K", nl=False, err=True)

    def clear(self) -> None:
        """Call this before any other output."""
        if self._is_shown:
            self._is_shown = False
            click.echo("\r\x1b[K", nl=False, err=True)
