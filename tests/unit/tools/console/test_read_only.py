"""A read-only console serves what changes nothing."""

from tools.console.app import ROUTES
from tools.http.access import AccessPolicy


def test_only_reads_and_searches_are_served():
    policy, headers = AccessPolicy(read_only=True), {"host": "127.0.0.1", "content-type": "application/json"}
    served = {(method, path) for method, path in ROUTES if policy.check(method, f"/api/{path}", headers) is None}
    searches = [f"records/{name}" for name in ("search", "export", "export-all", "count", "latest", "find")]
    others = ["replay/preview", "scan/advance", "scan/interrupt", "scan/stop", "subject/check"]
    reading_posts = {("POST", path) for path in searches + others}
    assert served == {route for route in ROUTES if route[0] == "GET"} | reading_posts
