"""Fetches and refreshes the JSON Web Key Set (JWKS) that verifies OAUTHBEARER tokens.

A broker does not start until it has the keys. They are refreshed periodically, and early when a token names an unknown
key, which the issuer may have added since. If a refresh fails, the known keys stay in use.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from broker.security.tokens import VerificationKey, read_key_set
from cluster.config.sasl import JwksSettings
from cluster.seams import Clock
from cluster.tasks.backoff import RetryDelays

log = logging.getLogger(__name__)

#: The shortest time between refreshes caused by unknown keys, since anyone can send such tokens. A login with an
#: unknown key may wait this long.
UNKNOWN_KEY_INTERVAL_MS: Final = 1000


class KeySet:
    """The cached keys of one JWKS URL. `fetch` returns the content at a URL, or raises OSError or ValueError."""

    def __init__(self, settings: JwksSettings, fetch: Callable[[str], Awaitable[bytes]], clock: Clock) -> None:
        self._settings = settings
        self._fetch = fetch
        self._clock = clock
        self._keys: tuple[VerificationKey, ...] = ()
        self._has_keys = asyncio.Event()
        #: The number of fetches started, and the number of the latest one that succeeded.
        self._fetches = 0
        self._latest_success = 0
        #: Set when a refresh is due, or a token has named an unknown key.
        self._refresh_due = asyncio.Event()

    def find(self, key_id: str | None) -> Iterable[VerificationKey]:
        found = [key for key in self._keys if key_id is None or key.key_id == key_id]
        if not found:
            self._refresh_due.set()
        return found

    def watch(self) -> Callable[[], bool]:
        """Return a function that reports whether a fetch started after this call has succeeded."""
        fetches_before = self._fetches
        return lambda: self._latest_success > fetches_before

    async def wait_for_keys(self) -> None:
        """Wait until `run` has fetched the keys for the first time."""
        await self._has_keys.wait()

    async def run(self) -> None:
        """Fetch and refresh the keys for as long as the broker runs."""
        settings = self._settings
        delays = RetryDelays(settings.retry_ms, max(settings.retry_ms, settings.retry_ms_max))
        while True:
            if await self._refresh():
                delays.reset()
                await self._wait_until_refresh_due()
            else:
                await self._clock.sleep_ms(delays.next_ms())

    async def _refresh(self) -> bool:
        """Fetch the keys once, and return whether that succeeded."""
        url = self._settings.url
        self._refresh_due.clear()
        self._fetches += 1
        try:
            keys = read_key_set(await self._fetch(url))
            if not keys and not self._has_keys.is_set():
                raise ValueError("the key set has no signing key")
        except (OSError, ValueError) as error:
            if self._has_keys.is_set():
                effect = f"the {len(self._keys)} cached keys stay in use"
            else:
                effect = "OAUTHBEARER authentication is not possible yet"
            log.warning("cannot fetch the token signing keys from %s, so %s: %s", url, effect, error)
            return False
        if keys != self._keys:
            log.info("fetched %d token signing keys from %s", len(keys), url)
        self._keys = keys
        self._latest_success = self._fetches
        self._has_keys.set()
        return True

    async def _wait_until_refresh_due(self) -> None:
        """Wait for the next periodic refresh, or for a token with an unknown key and the minimum interval."""
        due = self._clock.call_later_ms(self._settings.refresh_ms, self._refresh_due.set)
        await self._clock.sleep_ms(min(UNKNOWN_KEY_INTERVAL_MS, self._settings.refresh_ms))
        await self._refresh_due.wait()
        due.cancel()
