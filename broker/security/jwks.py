"""The keys that tokens of OAUTHBEARER are signed with, read from where somebody publishes them, and kept fresh.

A broker does not start before it has them. They are read again after a while, and soon when a token names an unknown
key, which the issuer may have added since. When a reading fails, the known keys stay. Never looks at a token.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from broker.security.tokens import VerificationKey, read_key_set
from cluster.config.sasl import KeySetSettings
from cluster.seams import Clock

log = logging.getLogger(__name__)

#: Between two readings that tokens with unknown keys ask for: anybody can make up such tokens. Logins wait so long.
UNKNOWN_KEY_INTERVAL_MS: Final = 1000


class KeySet:
    """`fetch` returns what is at an address. Raises OSError and ValueError."""

    def __init__(self, settings: KeySetSettings, fetch: Callable[[str], Awaitable[bytes]], clock: Clock) -> None:
        self._settings = settings
        self._fetch = fetch
        self._clock = clock
        self._keys: tuple[VerificationKey, ...] = ()
        self._has_keys = asyncio.Event()
        #: How many readings have begun, and the number of the latest that succeeded.
        self._readings = 0
        self._latest_success = 0
        #: A token named a key that is not here.
        self._wanted = asyncio.Event()

    def find(self, key_id: str | None) -> Iterable[VerificationKey]:
        found = [key for key in self._keys if key_id is None or key.key_id == key_id]
        if not found:
            self._wanted.set()
        return found

    def watch(self) -> Callable[[], bool]:
        """A function that tells whether a reading that began after this call has succeeded."""
        begun = self._readings
        return lambda: self._latest_success > begun

    async def wait_for_keys(self) -> None:
        """Return when `run` has read keys for the first time."""
        await self._has_keys.wait()

    async def run(self) -> None:
        """Read the keys, for as long as the broker runs."""
        settings = self._settings
        pause_ms = settings.retry_ms
        while True:
            if await self._read():
                pause_ms = settings.retry_ms
                await self._wait_for_reason()
            else:
                await self._clock.sleep_ms(pause_ms)
                pause_ms = min(2 * pause_ms, max(settings.retry_ms, settings.retry_ms_max))

    async def _read(self) -> bool:
        """Whether it succeeded."""
        url = self._settings.url
        self._wanted.clear()
        self._readings += 1
        try:
            keys = read_key_set(await self._fetch(url))
            if not keys and not self._has_keys.is_set():
                raise ValueError("it has no key for signatures")
        except (OSError, ValueError) as error:
            if self._has_keys.is_set():
                effect = f"the {len(self._keys)} known ones stay"
            else:
                effect = "this broker waits for them, and nobody can log in by OAUTHBEARER"
            log.warning("the keys for tokens cannot be read from %s, so %s: %s", url, effect, error)
            return False
        if keys != self._keys:
            log.info("%d keys for tokens are read from %s", len(keys), url)
        self._keys = keys
        self._latest_success = self._readings
        self._has_keys.set()
        return True

    async def _wait_for_reason(self) -> None:
        """Return when the keys are old, or one of them is missing and the last reading is a while ago."""
        due = self._clock.call_later_ms(self._settings.refresh_ms, self._wanted.set)
        await self._clock.sleep_ms(min(UNKNOWN_KEY_INTERVAL_MS, self._settings.refresh_ms))
        await self._wanted.wait()
        due.cancel()
