"""What `blumfeld console` says about its address."""

import pytest

from cli.console.command import announcement


def test_one_address_gives_one_line():
    assert announcement(None, "localhost", "127.0.0.1", 80, None) == "console: http://localhost:80/"


@pytest.mark.parametrize(
    ("name", "address", "shown"),
    [(None, "0.0.0.0", "127.0.0.1"), (None, "::", "[::1]"), ("console.example.org", "0.0.0.0", "console.example.org")],
)
def test_a_wildcard_address_is_named_beside_a_link_that_works(name, address, shown):
    link, warning = announcement(name, address, address, 80, "secret").splitlines()
    assert link == f"console: http://{shown}:80/#token=secret"
    assert f"every interface ({address})" in warning
