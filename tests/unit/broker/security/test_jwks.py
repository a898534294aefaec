"""The token key set (JWKS) is refreshed periodically and on demand, and known keys are kept if a refresh fails."""

import asyncio
import json
import logging
from dataclasses import replace

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from broker.network.sasl_session import UNDECIDED_MS_MAX
from broker.security.jwks import UNKNOWN_KEY_INTERVAL_MS, KeySet
from broker.security.login import Mechanism
from broker.security.oauthbearer import OAuthBearerExchange
from broker.security.tokens import SignedTokens
from cluster.config.sasl import JwksSettings
from cluster.wire.messages.sasl import SaslAuthenticateResponse
from tests.fakes.clocks import BlockingClock
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.sasl_client import SaslClient, prove, shake
from tests.unit.broker.network.wire_rig import on_loop
from tests.unit.broker.security.token_settings import SETTINGS as TOKEN_SETTINGS

SETTINGS = JwksSettings(url="https://issuer.example/keys", refresh_ms=3600_000, retry_ms=100, retry_ms_max=400)
PRIVATE_KEY = ec.generate_private_key(ec.SECP256R1())
KEY = jwt.algorithms.ECAlgorithm.to_jwk(PRIVATE_KEY.public_key(), as_dict=True)


class Issuer:
    """Publishes keys with the given ids. If `names` is None, fetching fails."""

    def __init__(self, *names: str) -> None:
        self.names: tuple[str, ...] | None = names
        self.fetch_count = 0

    async def fetch(self, url: str) -> bytes:
        assert url == SETTINGS.url
        self.fetch_count += 1
        if self.names is None:
            raise OSError("no route")
        return json.dumps({"keys": [{**KEY, "kid": name} for name in self.names]}).encode()


def names(keys: KeySet) -> list[str | None]:
    return [key.key_id for key in keys.find(None)]


@on_loop
async def test_an_unknown_key_id_triggers_a_rate_limited_refresh() -> None:
    issuer, clock = Issuer("old"), BlockingClock()
    keys = KeySet(SETTINGS, issuer.fetch, clock)
    task = asyncio.ensure_future(keys.run())
    await turn()
    assert names(keys) == ["old"]
    issuer.names = ("old", "new")
    for _ in range(100):
        assert not keys.find("new")
        await turn()
    assert issuer.fetch_count == 1
    clock.advance(UNKNOWN_KEY_INTERVAL_MS)
    await turn()
    assert issuer.fetch_count == 2
    assert keys.find("new")
    task.cancel()


@on_loop
async def test_keys_are_refreshed_periodically() -> None:
    issuer, clock = Issuer("old"), BlockingClock()
    keys = KeySet(SETTINGS, issuer.fetch, clock)
    task = asyncio.ensure_future(keys.run())
    await turn()
    issuer.names = ("new",)
    clock.advance(UNKNOWN_KEY_INTERVAL_MS)
    await turn()
    assert names(keys) == ["old"]
    clock.advance(SETTINGS.refresh_ms)
    await turn()
    assert names(keys) == ["new"]
    task.cancel()


@on_loop
async def test_failed_fetches_are_retried_with_backoff(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO)
    issuer, clock = Issuer("key"), BlockingClock()
    issuer.names = None
    keys = KeySet(SETTINGS, issuer.fetch, clock)
    task = asyncio.ensure_future(keys.run())
    await turn()
    assert "OAUTHBEARER authentication is not possible yet: no route" in caplog.text
    for pause_ms in (100, 200, 400, 400):
        requested = issuer.fetch_count
        clock.advance(pause_ms - 1)
        await turn()
        assert issuer.fetch_count == requested
        clock.advance(1)
        await turn()
        assert issuer.fetch_count == requested + 1
    issuer.names = ("key",)
    clock.advance(400)
    await turn()
    assert names(keys) == ["key"]
    issuer.names = None
    clock.advance(SETTINGS.refresh_ms)
    await turn()
    assert "the 1 cached keys stay" in caplog.text
    assert names(keys) == ["key"]
    task.cancel()


@on_loop
async def test_the_wait_for_keys_outlasts_failures_and_an_empty_set():
    issuer, clock = Issuer(), BlockingClock()
    keys = KeySet(SETTINGS, issuer.fetch, clock)
    task, waiting = asyncio.ensure_future(keys.run()), asyncio.ensure_future(keys.wait_for_keys())
    for published in ((), None, ("key",)):
        await turn()
        assert not waiting.done()
        issuer.names = published
        clock.advance(SETTINGS.retry_ms_max)
    await asyncio.wait_for(waiting, 30)
    assert names(keys) == ["key"]
    task.cancel()


@pytest.mark.parametrize(
    ("published", "outcome"), [(("old", "new"), "logged in"), (("old",), "refused"), (None, "closed")]
)
@on_loop
async def test_a_token_with_an_unknown_key_is_validated_only_after_a_refresh(published, outcome):
    issuer, clock = Issuer("old"), BlockingClock()
    keys = KeySet(SETTINGS, issuer.fetch, clock)
    task = asyncio.ensure_future(keys.run())
    await keys.wait_for_keys()
    issuer.names = published
    validate = SignedTokens(replace(TOKEN_SETTINGS, audiences=(), issuer=None), keys)
    client = SaslClient(
        mechanisms={"OAUTHBEARER": Mechanism(begin=lambda: OAuthBearerExchange(validate, keys.watch()))}
    )
    token = jwt.encode({"sub": "alice", "iat": 0, "exp": 10**11}, PRIVATE_KEY, "ES256", headers={"kid": "new"})
    client.send(shake(mechanism="OAUTHBEARER") + prove(f"n,,\x01auth=Bearer {token}\x01\x01".encode()))
    await client.after(UNKNOWN_KEY_INTERVAL_MS)
    assert client.answered == [1]
    clock.advance(UNKNOWN_KEY_INTERVAL_MS)
    await turn()
    await client.after(UNDECIDED_MS_MAX)
    if outcome == "closed":
        assert (client.answered, client.transport.closed) == ([1], True)
        assert "the keys could not be refreshed" in client.owner.complaints[0]
    else:
        assert client.answered == [1, 2]
        assert (b"invalid_token" in client.last(SaslAuthenticateResponse, 1).auth_bytes) == (outcome == "refused")
    task.cancel()
