"""Tests how the console filters and shortens records, and how it reads the arguments of a request."""

import json
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.consumer.record_reader import ConsumerRecord
from node.console.arguments import Arguments, BadRequest
from node.console.records import RecordFilter, bytes_view, record_view


def record(key=b"user-7", value=b'{"total": 12}', headers=(("trace", b"abc"), ("empty", None))):
    return ConsumerRecord("t", 0, 0, 0, None, key, value, headers, 0)


@pytest.mark.parametrize(
    ("fields", "matches"),
    [
        ({}, True),
        ({"key": b"er-7", "text": b"total", "header": "trace=bc"}, True),
        ({"text": b"user"}, True),
        ({"header": "empty"}, True),
        ({"key": b"total"}, False),
        ({"text": b"abc"}, False),
        ({"header": "trac"}, False),
        ({"header": "trace=x"}, False),
    ],
)
def test_a_record_must_match_every_field_of_a_filter(fields, matches):
    assert RecordFilter(**fields).matches(record()) is matches


def test_text_stays_text_even_if_it_is_cut_inside_a_character():
    assert bytes_view("aü".encode(), 2) == {"size": 3, "truncated": True, "text": "a"}


@pytest.mark.parametrize("data", [b"\xff\xfe", b"a\x00b", b"\x1b[2J", "a\u202eb".encode()])
def test_binary_data_and_control_characters_are_shown_as_hex(data):
    assert bytes_view(data, 100)["hex"] == data.hex()


def test_the_view_of_a_huge_record_is_small():
    huge = bytes(30_000_000)
    view = record_view(record(huge, huge, (("n" * 5000, huge),) * 1000))
    assert len(json.dumps(view)) < 200_000
    assert (view["value"]["size"], view["header_count"]) == (len(huge), 1000)


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(st.characters()),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=3), inner, max_size=2),
    max_leaves=4,
)


@given(JSON, st.sampled_from(["text", "number", "flag", "texts", "offsets"]))
def test_any_json_is_either_read_or_refused(value, method):
    with suppress(BadRequest):
        result = getattr(Arguments({"a": value}), method)("a")
        assert isinstance(result, {"text": str, "number": int, "flag": bool}.get(method, dict))
        json.dumps(result, ensure_ascii=False).encode()
