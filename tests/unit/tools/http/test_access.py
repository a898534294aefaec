"""Tests which requests the console refuses."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tools.http.access import TOKEN_HEADER, AccessPolicy

OPEN = AccessPolicy()
LOCKED = AccessPolicy(token="secret-secret-secret", hosts=frozenset({"console.test"}))
OWN = {"host": "127.0.0.1:19080", "content-type": "application/json"}
TOKEN = {"authorization": "Bearer secret-secret-secret"}


def status(policy, headers, method="POST", path="/api/node"):
    refusal = policy.check(method, path, OWN | headers)
    return refusal and refusal.status


@pytest.mark.parametrize("host", ["127.0.0.1:19080", "localhost:19080", "LOCALHOST", "[::1]:19080"])
def test_the_page_is_served_under_loopback_names(host):
    assert status(OPEN, {"host": host, "origin": f"http://{host}", "sec-fetch-site": "same-origin"}) is None


@pytest.mark.parametrize(("token", "expected"), [("secret-secret-secret", None), ("other", 403), ("", 403)])
def test_the_token_has_its_own_header_beside_the_password_of_a_proxy(token, expected):
    assert status(LOCKED, {"authorization": "Basic YTpi", "x-blumfeld-token": token}) == expected


def test_a_proxy_may_add_the_token_to_the_requests_of_a_page_that_lacks_it():
    assert status(LOCKED, TOKEN | {"x-blumfeld-token": "none"}) is None


@pytest.mark.parametrize("path", ["/", "/api/status"])
@pytest.mark.parametrize("host", ["", "other.test", "127.0.0.1.other.test", "a@localhost", "192.0.2.1", "[::1"])
def test_a_foreign_host_header_is_refused(host, path):
    assert status(OPEN, {"host": host}, "GET", path) == 403


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "http://other.test"},
        {"origin": "http://127.0.0.1:80"},
        {"origin": "null"},
        {"sec-fetch-site": "same-site"},
    ],
)
def test_a_request_from_another_origin_is_refused_even_with_the_token(headers):
    assert status(OPEN, headers) == status(LOCKED, headers | TOKEN) == status(OPEN, headers, "GET") == 403


def test_a_form_post_is_refused():
    assert status(OPEN, {"content-type": "text/plain"}) == 415


def test_the_api_needs_the_token_but_the_static_files_do_not():
    assert status(LOCKED, {}, "GET") == status(LOCKED, {"authorization": "Bearer ü"}) == 401
    assert status(LOCKED, TOKEN) is None
    assert status(LOCKED, {}, "GET", "/main.js") is None


def test_with_a_token_addresses_and_allowed_names_are_accepted():
    found = [status(LOCKED, TOKEN | {"host": host}) for host in ("192.0.2.1:80", "Console.test", "other.test")]
    assert found == [None, None, 403]


@given(st.dictionaries(st.sampled_from(["host", "origin", "authorization", "sec-fetch-site", TOKEN_HEADER]), st.text()))
def test_no_headers_get_past_the_token(headers):
    assert status(LOCKED, headers) in (401, 403)
