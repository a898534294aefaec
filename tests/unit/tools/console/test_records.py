"""Tests how the console filters and shortens records, and how it reads the arguments of a request."""

import json
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.consumer.record_reader import ConsumerRecord
from tools.console.record_views import bytes_view, record_view
from tools.http.arguments import Arguments, BadRequest
from tools.reports.record_filter import RecordFilter
from tools.search.selection import Selection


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


ORDER = rb'{"to": {"city": "M\u00fcnchen"}, "ids": [12345678901234567890], "paid": true, "path": "\\u00e4"}'


@pytest.mark.parametrize(
    ("fields", "matches"),
    [
        ({"text": "München".encode()}, True),
        ({"text": "MÜNCHEN".encode()}, False),
        ({"text": "MÜNCHEN".encode(), "key": b"USER", "header": "trace=ABC", "ignores_case": True}, True),
        ({"text": "ä".encode()}, False),
        ({"field": "to.city=München"}, True),
        ({"field": "to.city=Mün"}, False),
        ({"field": "to"}, True),
        ({"field": "city"}, False),
        ({"field": "to.city.0"}, False),
        ({"field": "ids.0=12345678901234567890"}, True),
        ({"field": "ids.first"}, False),
        ({"field": "paid=true"}, True),
    ],
)
def test_filters_see_through_json_escapes_and_can_name_a_field(fields, matches):
    assert RecordFilter(**fields).matches(record(value=ORDER)) is matches


@pytest.mark.parametrize(
    ("filters", "spellings", "others"),
    [
        ({"texts": [b"/a/1"]}, [rb'"\/a\/1"', rb'"\u002fa\/1"'], [rb'"\\/a\\/1"']),
        ({"texts": [b'"b"\t']}, [rb'"a \"b\"\t"'], [rb'"\"b\"\\t"']),
        ({"exact_key": "ä/".encode()}, [rb'"\u00E4\/"', '"ä/"'.encode()], [rb'"\u00e4\/1"']),
        ({"fields": ["a=10.5"]}, [b'{"a":10.50}', b'{"a":1.05e1}', b'{"a":"10.5"}'], [b'{"a":10.500000000000000001}']),
        ({"fields": ["a=[1,2]"]}, [b'{"a":[1, 2.0]}'], [b'{"a":["1","2"]}', b'{"a":[true,2]}', b'{"a":[1]}']),
        ({"fields": ['a={"x":"B","y":null}'], "ignores_case": True}, [b'{"a":{"y":null,"x":"b"}}'], [b'{"a":{}}']),
        ({"fields": ["a=7"]}, [b'{"a":7.0}'], [b'{"a":"007"}', b'{"a":1e9999999999999999999}']),
    ],
)
def test_filters_match_every_spelling_of_a_json_value(filters, spellings, others):
    matches = Selection(**filters).matches
    assert [each for each in spellings + others if matches(record()._replace(key=each, value=each))] == spellings


@pytest.mark.parametrize("value", [None, b"\xff", b"[" * 100_000, rb'"\ud800"', rb"\u12"])
def test_a_value_that_is_not_a_json_object_matches_no_field(value):
    assert not RecordFilter(field="a").matches(record(value=value))
    assert not RecordFilter(text=b"a", ignores_case=True).matches(record(value=value))


def test_text_stays_text_even_if_it_is_cut_inside_a_character():
    assert bytes_view("aü".encode(), 2) == {"size": 3, "truncated": True, "text": "a"}


@pytest.mark.parametrize(
    ("text", "shown"), [("\x1b[2J", r"\u001b[2J"), ('{"ü":"\u202a+49"}\r\n', '{"ü":"\\u202a+49"}\r\n')]
)
def test_only_the_control_characters_of_a_text_are_escaped(text, shown):
    assert bytes_view(text.encode(), 100)["text"] == shown


@pytest.mark.parametrize("data", [b"\xff\xfe", b"a\x00b", b"\x08\x01\x12\x03abc"])
def test_binary_data_is_shown_as_hex(data):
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


@given(JSON, st.sampled_from(["text", "number", "flag", "texts", "offsets", "pairs", "positions"]))
def test_any_json_is_either_read_or_refused(value, method):
    with suppress(BadRequest):
        result = getattr(Arguments({"a": value}), method)("a")
        assert isinstance(result, {"text": str, "number": int, "flag": bool}.get(method, dict | list))
        json.dumps(result, ensure_ascii=False).encode()
