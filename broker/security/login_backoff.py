"""How long a login waits for its turn, so that nobody tries many passwords quickly. Pure.

An answer that comes late holds nobody up who sends the next try over another connection. So it is the trying that
waits: an address may fail a few times at once; with each failure more its next logins wait longer, up to a second by
default, and soon no longer when the failures end. Other addresses do not notice. Whoever shares the address waits too,
but is never turned away.
"""

import ipaddress
from typing import Final

#: Failures of an address that have no consequence, if they come together.
FREE_FAILURES: Final = 20
#: The longest wait, in intervals.
WAIT_MAX: Final = 10
#: Addresses that are remembered; with more of them the one that failed longest ago is forgotten.
ADDRESSES_MAX: Final = 10_000
#: What one owner of IPv6 addresses usually has.
_PREFIX_V6: Final = 64


class Patience:
    """A failure is forgotten after `interval_ms`, one after the other. With 0 nobody waits."""

    def __init__(self, interval_ms: int) -> None:
        self._interval_ms = interval_ms
        #: Address -> when all of its failures are forgotten. The one that failed last is the last.
        self._until_ms: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._until_ms)

    def wait_ms(self, host: str, now_ms: int) -> int:
        """How long a login from `host` that comes now has to wait."""
        until_ms = self._until_ms.get(_owner(host)) if self._until_ms else None
        if until_ms is None:
            return 0
        free_ms, most_ms = FREE_FAILURES * self._interval_ms, WAIT_MAX * self._interval_ms
        return max(0, min(until_ms - now_ms - free_ms, most_ms))

    def on_failure(self, host: str, now_ms: int) -> None:
        if not self._interval_ms:
            return
        owner = _owner(host)
        until_ms = max(self._until_ms.pop(owner, 0), now_ms) + self._interval_ms
        if len(self._until_ms) >= ADDRESSES_MAX:
            del self._until_ms[next(iter(self._until_ms))]
        # What is remembered has an end, too.
        self._until_ms[owner] = min(until_ms, now_ms + 2 * (FREE_FAILURES + WAIT_MAX) * self._interval_ms)


def _owner(host: str) -> str:
    """What counts as one address."""
    if ":" not in host:
        return host
    try:
        return str(ipaddress.ip_network((host.partition("%")[0], _PREFIX_V6), strict=False))
    except ValueError:
        return host
