"""Decides which requests the console and the fault proxy serve. No I/O.

Any web page can make a browser send requests to a loopback address, directly or through a DNS name that it points there
(DNS rebinding). So the Host header must be one of ours, and API requests must come from our own page.
"""

import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from cluster.config.addresses import is_loopback
from cluster.net.web_pages import is_ip_address

READ_ONLY_REFUSAL: Final = (
    "this console is read-only for this cluster -> start it without --read-only, or without its --read-only-cluster"
)
#: The page sends the token in this header, because a proxy may use Authorization for its own authentication.
TOKEN_HEADER: Final = "x-blumfeld-token"
_READING_POSTS: Final = (
    *(f"/api/records/{name}" for name in ("search", "export", "export-all", "count", "latest", "find")),
    "/api/replay/preview",
    # A read-only console starts no scan that writes.
    "/api/scan/advance",
    "/api/scan/interrupt",
    "/api/scan/stop",
    "/api/subject/check",
)


def is_change(method: str, path: str) -> bool:
    return method not in ("GET", "HEAD") and path not in _READING_POSTS


class Refusal(NamedTuple):
    status: int
    message: str
    #: For a refusal that the page handles itself.
    code: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessPolicy:
    """With a `token`, every API request must present it. `hosts` are further names for the console, in lower case."""

    token: str | None = field(default=None, repr=False)
    hosts: frozenset[str] = frozenset()
    read_only: bool = False

    def check(self, method: str, path: str, headers: Mapping[str, str]) -> Refusal | None:
        """Return why a request is refused, or None. The names in `headers` are in lower case."""
        host = headers.get("host", "")
        if not self._is_own_host(host):
            return Refusal(403, "the console does not have this host name; to allow it, pass --allow-host NAME")
        if not path.startswith("/api/"):
            return None
        is_own_origin = headers.get("origin") in (None, f"http://{host}", f"https://{host}")
        if not is_own_origin or headers.get("sec-fetch-site") not in (None, "same-origin", "none"):
            advice = "a proxy must pass on the Host header with its port; in nginx: proxy_set_header Host $http_host"
            return Refusal(403, f"the console serves only requests of its own page -> {advice}")
        if self.token is not None and not _has_token(headers, self.token):
            # After a 401, a browser forgets the password that it sends to a proxy.
            status = 403 if TOKEN_HEADER in headers else 401
            return Refusal(status, "this console needs the token that it printed at its start", "TOKEN_REQUIRED")
        # A page of another origin cannot send this content type without the server's consent.
        if method not in ("GET", "HEAD") and headers.get("content-type", "").partition(";")[0] != "application/json":
            return Refusal(415, "send the request with Content-Type: application/json")
        if self.read_only and is_change(method, path):
            return Refusal(403, READ_ONLY_REFUSAL)
        return None

    def _is_own_host(self, header: str) -> bool:
        try:
            name = urlsplit(f"//{header}").hostname
        except ValueError:
            return False
        if not name or "@" in header or "/" in header:
            return False
        # An IP address cannot be rebound, and with a token the console may listen on any of them.
        return is_loopback(name) or name in self.hosts or (self.token is not None and is_ip_address(name))


def _has_token(headers: Mapping[str, str], token: str) -> bool:
    """Either header suffices: a proxy may add the token to the requests of a page that does not know it."""
    presented = headers.get(TOKEN_HEADER, ""), headers.get("authorization", "").removeprefix("Bearer ")
    return any(hmac.compare_digest(each.encode(), token.encode()) for each in presented)
