"""Keeps foreign web pages from using the servers for programs: registry, REST proxy and metrics. No I/O.

Any page can make a browser send requests to an address that only the browser reaches, also under a DNS name that the
page's owner points there (DNS rebinding). With a GET to a plain-HTTP address other than loopback, a browser sends
neither Origin nor Sec-Fetch-Site. Programs may use any host name, so browsers are known by their other headers.
"""

import ipaddress
from collections.abc import Iterable, Mapping
from typing import Final
from urllib.parse import urlsplit

from cluster.config.addresses import is_loopback
from cluster.config.values import ConfigError

#: Parts of the User-Agent of programs that call themselves Mozilla.
_PROGRAMS: Final = ("PowerShell", "(compatible;")


class WebPageGuard:
    """Browsers may use `hosts`, `own_hosts`, IP addresses and localhost. Pages of `origins` may send any request.

    The options name the settings for refusals. The constructor raises ConfigError.
    """

    def __init__(
        self,
        hosts: Iterable[str] = (),
        origins: Iterable[str] = (),
        *,
        own_hosts: Iterable[str] = (),
        host_option: str = "--allow-host",
        origin_option: str = "",
    ) -> None:
        self.origins = frozenset(origins)
        for origin in self.origins:
            if origin != _origin_of(origin) or not origin.startswith(("http://", "https://")) or not _host_of(origin):
                raise ConfigError(f"{origin!r} is not an origin -> write it as https://app.example.com, without a path")
        names = {each.lower() for each in hosts}
        for name in names:
            if _host_of(f"//{name}") != name and not is_ip_address(name):
                raise ConfigError(f"{name!r} is not a host name -> write it as kafka.example.com, without a port")
        self._hosts = {*names, *map(str.lower, own_hosts), *map(_host_of, self.origins)} - {""}
        self._host_refusal = f"does not serve browsers under this host name -> list the name in {host_option}"
        cure = f", or list the page's origin in {origin_option}" if origin_option else ""
        self._page_refusal = f"does not serve this web page -> send the request from a program{cure}"

    def refusal(self, method: str, headers: Mapping[str, str], *, changes_state: bool = False) -> str | None:
        """Return why the server refuses a request, without a subject, or None. Header names are in lower case.

        With `changes_state`, the request does harm even if the page cannot read the response.
        """
        if "origin" in headers:
            return None if headers["origin"] in self.origins else self._page_refusal
        site = headers.get("sec-fetch-site")
        if site is None and not _is_browser(method, headers):
            return None
        host = _host_of(f"//{headers.get('host', '')}")
        if not (host in self._hosts or is_ip_address(host) or (host and is_loopback(host))):
            return self._host_refusal
        # A page that replaces User-Agent for another origin gets an Origin header.
        if site is None and "Mozilla" not in headers.get("user-agent", ""):
            return None
        is_link = method == "GET" and headers.get("accept", "").startswith("text/html")
        if site in ("same-origin", "none") or (is_link and not changes_state):
            return None
        if site is None and "referer" not in headers:
            return self._page_refusal if changes_state else None
        page = _origin_of(headers.get("referer", ""))
        is_own = page in self.origins or page.partition("://")[2] == headers.get("host")
        return None if is_own and site is None else self._page_refusal


def _is_browser(method: str, headers: Mapping[str, str]) -> bool:
    agent = headers.get("user-agent", "")
    if "Mozilla" in agent and not any(each in agent for each in _PROGRAMS):
        return True
    # A script can replace User-Agent, but cannot remove Accept-Language, nor add Sec-Fetch-Mode, as Node.js does.
    return method in ("GET", "HEAD") and "accept-language" in headers and "sec-fetch-mode" not in headers


def _origin_of(url: str) -> str:
    return "/".join(url.split("/")[:3])


def _host_of(url: str) -> str:
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""


def is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
