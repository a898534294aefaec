"""Tests that client-supplied text cannot inject lines or control characters into a node's log."""

import io
import json
import logging
from collections.abc import Iterator

import pytest

from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from node.runtime.logs import as_text_line, set_up_logging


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


def test_json_logs_have_one_object_per_line(written: io.StringIO, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stderr", written)
    set_up_logging("node-1", node_config(BrokerProperties.of({"blumfeld.log.format": "json"})))
    logging.getLogger("broker.x").error("group %s is gone", "a\n\x1b", exc_info=ValueError("why"))
    (line,) = written.getvalue().splitlines()
    fields = json.loads(line)
    assert line.isprintable()
    assert (fields["level"], fields["process"], fields["logger"]) == ("ERROR", "node-1", "broker.x")
    assert (fields["message"], fields["exception"]) == ("group a\n\x1b is gone", "ValueError: why")
    assert as_text_line(line)[23:] == " ERROR    node-1 broker.x: group a\\n\\x1b is gone"
