"""Tests that untrusted text cannot send control sequences to the terminal."""

import pytest

from cli.output import table
from cli.records.record_format import compile_format, render_json
from client.consumer.record_reader import ConsumerRecord
from cluster.diagnostics.printable import one_line, printable
from cluster.records.batch import TimestampType

CLEAR = b"\x1b[2J"


def record(value: bytes) -> ConsumerRecord:
    return ConsumerRecord("t", 0, 7, 0, TimestampType.CREATE_TIME, b"k", value, (("h", value),), 0)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("plain\ttext, Zürich\n", "plain\ttext, Zürich\n"),
        ("\x1b[31mred", "\\x1b[31mred"),
        ("\x9b31m", "\\x9b31m"),
        ("all is well\rno", "all is well\\rno"),
        ("from Windows\r\n", "from Windows\r\n"),
        ("\u202egnp.exe", "\\u202egnp.exe"),
        ("bell\a", "bell\\x07"),
    ],
)
def test_control_characters_are_escaped(text: str, shown: str) -> None:
    assert printable(text) == shown


@pytest.mark.parametrize(
    ("text", "shown"),
    [("Zürich", "Zürich"), ("a\r\nb\tc", "a\\r\\nb\\tc"), ("a\x0b\u2028b\x1b[0m", "a\\x0b\\u2028b\\x1b[0m")],
)
def test_a_name_is_escaped_to_one_line(text: str, shown: str) -> None:
    assert one_line(text) == shown


def test_a_newline_in_a_name_adds_no_row_to_a_table() -> None:
    assert table(("USER", "LOGS IN BY"), [("eve\nroot  PLAIN", "SCRAM")]) == (
        "USER              LOGS IN BY\neve\\nroot  PLAIN  SCRAM"
    )


def test_records_are_escaped_on_a_terminal_and_raw_elsewhere() -> None:
    assert compile_format("%o %s %h\\n", for_terminal=True)(record(CLEAR + b"\xff")) == (
        b"7 \\x1b[2J\\xff h=\\x1b[2J\\xff\n"
    )
    assert compile_format("%s", for_terminal=False)(record(CLEAR + b"\xff")) == CLEAR + b"\xff"


def test_json_has_no_control_characters() -> None:
    line = render_json(record("\x1b\x7f\x9b\u202e".encode()))
    assert rb'"value": "\u001b\u007f\u009b\u202e"' in line
