"""The parsers of the object store's URL and of its documents."""

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from cluster.bucket.documents import PAGED_FORMAT, frame, unframe
from cluster.config.store import parse_store_url
from cluster.seams import StoreError

PIECES = (
    "s3",
    "gs",
    "az",
    "file",
    "http",
    ":",
    "/",
    "//",
    "?",
    "&",
    "=",
    "@",
    "#",
    "[",
    "%",
    "b",
    " ",
    "endpoint",
    "\n",
)


@pytest.mark.parametrize(
    ("url", "location", "parameters"),
    [
        ("/mnt/a b", "/mnt/a b", {}),
        ("file:///mnt/a%20b", "/mnt/a b", {}),
        ("s3://events/", "s3://events", {}),
        (
            "s3://events/a?endpoint=http://h:9000&region=r",
            "s3://events/a",
            {"endpoint": "http://h:9000", "region": "r"},
        ),
        ("az://events?account_name=me", "az://events", {"account_name": "me"}),
    ],
)
def test_the_forms_of_a_url(url, location, parameters):
    settings = parse_store_url(url)
    assert (settings.location, dict(settings.parameters)) == (location, parameters)


@pytest.mark.parametrize(
    "url",
    [
        "s3://id:hunter2@events",
        "s3://id:hunter2/rest@events",
        "s3://events?secret_access_key=hunter2",
        "s3://events?endpoint=http://id:hunter2@host",
        "s3://events?endpoint=hunter2",
        "https://hunter2/events",
        "file://hunter2/directory",
        "s3://[hunter2",
    ],
)
def test_a_refused_url_is_not_quoted(url):
    with pytest.raises(ValueError, match="://") as refusal:
        parse_store_url(url)
    assert "hunter2" not in str(refusal.value)


@given(st.lists(st.sampled_from(PIECES), max_size=12).map("".join))
def test_any_text_is_a_location_without_a_login_or_is_refused(url):
    try:
        settings = parse_store_url(url)
    except ValueError:
        return
    assert settings.location.startswith("/") if settings.scheme == "file" else "@" not in settings.url


@given(st.binary(max_size=40), st.data())
def test_a_document_is_refused_if_a_byte_differs_or_is_missing_or_if_it_has_another_name(body, data):
    content = frame("a/b", body)
    assert unframe("a/b", content) == body
    at, mask = data.draw(st.integers(0, len(content) - 1)), data.draw(st.integers(1, 255))
    flipped = content[:at] + bytes([content[at] ^ mask]) + content[at + 1 :]
    assume(flipped != frame("a/b", body, PAGED_FORMAT))
    for name, damaged in (("a/b", flipped), ("a/b", content[:at]), ("a/c", content)):
        with pytest.raises(StoreError, match=f"the object {name} "):
            unframe(name, damaged)
