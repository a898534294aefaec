"""Programs may use any host name. Browsers are served only where no foreign page can be behind the request."""

import pytest

from cluster.config.values import ConfigError
from cluster.net.web_pages import WebPageGuard

GUARD = WebPageGuard(["Kafka.test"], ["http://app.test:8000"])
BROWSER = {"user-agent": "Mozilla/5.0 (X11; Linux x86_64) Chrome/140.0.0.0", "accept-language": "en-US"}
PAGE = {"accept": "text/html,application/xhtml+xml"}


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"user-agent": "curl/8.5.0", "referer": "http://other.test/"},
        {"user-agent": "Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.4.1"},
        {"user-agent": "Mozilla/5.0 (compatible; Google-Apps-Script)"},
        {"user-agent": "node", "accept-language": "*", "sec-fetch-mode": "cors"},
    ],
    ids=str,
)
def test_a_program_may_use_any_host_name(headers):
    assert GUARD.refusal("GET", {"host": "any.test:8082", **headers}, changes_state=True) is None


@pytest.mark.parametrize("host", ["127.0.0.1:8082", "localhost", "kafka.test"])
@pytest.mark.parametrize("agent", ["Deno/2.5.0", "Shop/1 CFNetwork/1496 Darwin/23.5.0"])
def test_a_program_that_sends_a_language_may_do_everything_under_an_allowed_name(host, agent):
    headers = {"host": host, "user-agent": agent, "accept-language": "*"}
    assert GUARD.refusal("GET", headers, changes_state=True) is None


@pytest.mark.parametrize(
    ("headers", "may_read", "may_change"),
    [
        ({"host": "rebound.test:8082"}, False, False),
        ({"host": "rebound.test:8082", "user-agent": "curl/8.5.0"}, False, False),
        ({"host": "rebound.test", "referer": "http://rebound.test/"}, False, False),
        ({"host": "[", **PAGE}, False, False),
        ({"origin": "http://foreign.test"}, False, False),
        ({"origin": "null"}, False, False),
        ({"referer": "http://foreign.test/"}, False, False),
        ({"host": "127.0.0.1", "sec-fetch-site": "cross-site"}, False, False),
        ({"host": "localhost:8082", "sec-fetch-site": "same-site"}, False, False),
        # A typed address cannot be told from a foreign page that hides its own.
        ({}, True, False),
        ({"host": "10.0.0.5:8082", **PAGE}, True, False),
        ({"referer": "http://foreign.test/", **PAGE}, True, False),
        ({"host": "[::1]:8082", "sec-fetch-site": "none"}, True, True),
        ({"origin": "http://app.test:8000"}, True, True),
        ({"host": "app.test:8000", "referer": "http://app.test:8000/shop"}, True, True),
        ({"host": "app.test:8000", "sec-fetch-site": "same-origin"}, True, True),
    ],
    ids=str,
)
def test_what_a_browser_may_do(headers, may_read, may_change):
    headers = {"host": "kafka.test:8082", **BROWSER, **headers}
    allowed = [GUARD.refusal("GET", headers, changes_state=each) is None for each in (False, True)]
    assert allowed == [may_read, may_change]


@pytest.mark.parametrize("given", [{"hosts": ["kafka.test:80"]}, {"origins": ["*"]}, {"origins": ["http://a.test/"]}])
def test_a_wrong_name_is_refused(given):
    with pytest.raises(ConfigError, match="is not a"):
        WebPageGuard(**given)
