"""A value reaches its record as the caller has written it."""

import json
from contextlib import suppress
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tools.rest import json_text
from tools.rest.formats import DECODERS

VALUES = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(st.characters()),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    max_leaves=10,
)


@pytest.mark.parametrize(
    "number", ["1.10", "1e400", "0.1234567890123456789012", "-0.0", "1E2", "12345678901234567890123"]
)
def test_a_number_keeps_its_digits(number):
    text = f'{{"a":[{number},"ü"]}}'.encode()
    assert json_text.dump(json_text.load(text)) == text


@given(VALUES, st.sampled_from([None, 2]))
def test_any_value_is_stored_and_returned_unchanged_in_one_line(value, indent):
    text = json.dumps(value, indent=indent).encode()
    for line in (json_text.dump(json_text.load(text)), DECODERS["json"](text)):
        assert b"\n" not in line
        assert json.loads(line, parse_float=Decimal) == json.loads(text, parse_float=Decimal)


@given(st.binary() | st.text('[]{}",:1.eE \\ntu').map(str.encode))
def test_other_bytes_are_refused_with_a_value_error(data):
    try:
        expected = json.loads(data.decode("utf-8-sig"), parse_constant=int)
    except ValueError:
        with pytest.raises(ValueError):
            json_text.load(data)
        # As a sequence, such bytes may hold no value or several, but never one.
        with suppress(ValueError):
            assert len(list(json_text.load_all(data))) != 1
    else:
        assert json.loads(json_text.dump(json_text.load(data))) == expected


@pytest.mark.parametrize("text", [b"NaN", b"[" * 100_000, b"\xff", b"1 2"], ids=lambda text: str(text[:4]))
def test_what_is_not_one_json_value_is_refused(text):
    with pytest.raises(ValueError):
        json_text.load(text)
