"""A sink's address changes only in its host and port, and its writes are told from its other requests."""

import pytest

from testkit.verdict.sinks import SinkUse, parse_sink


@pytest.mark.parametrize(
    ("address", "target", "relayed"),
    [
        (
            "postgresql+psycopg://u:p@w@localhost/shop?a=b",
            ("localhost", 5432),
            "postgresql+psycopg://u:p@w@{}/shop?a=b",
        ),
        ("jdbc:postgresql://localhost:6000/shop", ("localhost", 6000), "jdbc:postgresql://{}/shop"),
        ("http://[::1]:8000/a@b", ("::1", 8000), "http://{}/a@b"),
        ("localhost:6379", ("localhost", 6379), "{}"),
        ("5432", ("127.0.0.1", 5432), "7"),
    ],
)
def test_the_relay_takes_the_place_of_the_address(address, target, relayed):
    sink = parse_sink(f"URL={address}", {})
    assert sink == parse_sink("URL", {"URL": address})
    assert (sink.host, sink.port) == target
    assert sink.address_through(7) == relayed.format("127.0.0.1:7")


@pytest.mark.parametrize(
    "text",
    ["localhost:5432", "UNSET", "A=localhost", "A=x://u:secret@a:1,b:2/c", "A=0", "A=a:70000", "A=host=a port=1"],
)
def test_an_address_without_one_host_and_port_is_refused_and_not_repeated(text):
    with pytest.raises(ValueError) as raised:
        parse_sink(text, {})
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    "requests",
    [
        [b"Q\0\0\0\x0aBEGIN ISOLATION LEVEL READ COMMITTED\0", b"P insert into bills", b"Q\0\0\0\x0bCOMMIT\0"],
        [b"P select 1", b"P INSERT INTO bills"],
        [b"GET /commit HTTP/1.1\r\n", b"POST /bills HTTP/1.1\r\n"],
    ],
)
def test_the_last_step_of_a_write_is_found(requests):
    use = SinkUse()
    for each in requests:
        use.observe(each)
    assert [each for each in requests if use.write_pattern.search(each)] == requests[-1:]
