"""Tests that client-supplied text cannot inject lines or control characters into a node's log."""

import io
import logging
from collections.abc import Iterator

import pytest

from node.runtime.logs import set_up_logging


@pytest.fixture
def written(monkeypatch: pytest.MonkeyPatch) -> Iterator[io.StringIO]:
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    stream = io.StringIO()
    monkeypatch.setattr("sys.stderr", stream)
    set_up_logging("node-1")
    yield stream
    root.handlers[:] = handlers
    root.setLevel(level)


def test_newlines_and_control_characters_are_escaped(written: io.StringIO) -> None:
    logging.getLogger("broker.x").info("group %s is gone", "a\n2026 ERROR \x1b[2J")
    assert written.getvalue().endswith("broker.x: group a\\n2026 ERROR \\x1b[2J is gone\n")


def test_a_traceback_keeps_its_lines(written: io.StringIO) -> None:
    try:
        raise ValueError("\x1b[2J")
    except ValueError:
        logging.getLogger("broker.x").exception("this should not happen")
    lines = written.getvalue().splitlines()
    assert lines[1] == "Traceback (most recent call last):"
    assert lines[-1] == "ValueError: \\x1b[2J"
