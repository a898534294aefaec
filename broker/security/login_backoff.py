"""Slows down password guessing with a backoff per client address.

Delaying only the response would not stop an attacker who uses a new connection for each guess, so the attempt itself is
delayed. The first few failures of an address are free. Each further one lengthens the delay, up to a second by default,
and the delay shrinks again once the failures stop. Other clients at the same address are delayed too, but never
rejected.
"""

import ipaddress
from typing import Final

from cluster.structures.bounded_dicts import evict_oldest

#: The failures of an address, in quick succession, that cause no delay.
FREE_FAILURES: Final = 20
#: The longest delay, as a multiple of `interval_ms`.
DELAY_INTERVALS_MAX: Final = 10
#: The most addresses that are tracked. The address whose last failure is oldest is dropped first.
ADDRESSES_MAX: Final = 10_000
#: IPv6 addresses are grouped by this prefix length, which is what one subscriber usually has.
_PREFIX_V6: Final = 64


class LoginBackoff:
    """The backoff of all addresses. One failure expires every `interval_ms`; 0 disables the backoff."""

    def __init__(self, interval_ms: int) -> None:
        self._interval_ms = interval_ms
        #: Address -> the time when all its failures are forgotten. Ordered by latest failure.
        self._until_ms: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._until_ms)

    def wait_ms(self, host: str, now_ms: int) -> int:
        """Return how long to delay a login from `host` that arrives now."""
        until_ms = self._until_ms.get(_address_key(host)) if self._until_ms else None
        if until_ms is None:
            return 0
        free_ms, most_ms = FREE_FAILURES * self._interval_ms, DELAY_INTERVALS_MAX * self._interval_ms
        return max(0, min(until_ms - now_ms - free_ms, most_ms))

    def on_failure(self, host: str, now_ms: int) -> None:
        if not self._interval_ms:
            return
        key = _address_key(host)
        until_ms = max(self._until_ms.pop(key, 0), now_ms) + self._interval_ms
        if len(self._until_ms) >= ADDRESSES_MAX:
            evict_oldest(self._until_ms)
        # Cap the penalty, so that it ends soon after the failures stop.
        self._until_ms[key] = min(until_ms, now_ms + 2 * (FREE_FAILURES + DELAY_INTERVALS_MAX) * self._interval_ms)


def _address_key(host: str) -> str:
    """Return the key under which failures from `host` are counted."""
    if ":" not in host:
        return host
    try:
        return str(ipaddress.ip_network((host.partition("%")[0], _PREFIX_V6), strict=False))
    except ValueError:
        return host
