"""The requests that a program sends to its sinks."""

from testkit.proxy.sink_requests import read_request
from testkit.verdict.sinks import SinkUse

POST, GET, TEXT, TLS = b"POST /bills HTTP/1.1\r\n", b"GET /rates HTTP/1.1\r\n", b"insert into bills", b"\x17\x03\x03"


def sinks_for(requests):
    """Each request goes to a sink of its own: A, B and so on."""
    uses = {name: SinkUse(name) for name in "ABC"[: len(requests)]}
    for use, data in zip(uses.values(), requests, strict=True):
        use.observe(read_request(data))
    return uses
