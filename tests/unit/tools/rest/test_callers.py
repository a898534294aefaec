"""The wait for a login is bounded."""

import asyncio
import base64
from unittest.mock import Mock

from tools.http.logins import CONCURRENT_LOGINS_MAX
from tools.rest import callers
from tools.rest.errors import Code


def test_logins_that_the_cluster_does_not_answer_fail_and_so_do_those_behind_them(monkeypatch):
    monkeypatch.setattr(callers, "LOGIN_TIMEOUT_S", 0.01)
    monkeypatch.setattr(callers, "log_in", lambda *_: asyncio.Event().wait())
    header = "Basic " + base64.b64encode(b"ann:secret").decode()

    async def log_in_many():
        known = callers.Callers(Mock(), needs_login=True)
        logins = [known.find(header) for _ in range(2 * CONCURRENT_LOGINS_MAX)]
        return await asyncio.gather(*logins, return_exceptions=True)

    assert {each.code for each in asyncio.run(log_in_many())} == {Code.KAFKA_RETRIABLE}
