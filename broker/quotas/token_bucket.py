"""A share of something that is limited: a rate and a debt.

Whatever is used is added to the debt, which melts at the rate. The time that this takes is how long the user is to be
silent. Who was idle may use the share of the last moments at once, so that small pauses cost nothing.

Pure. Source: KIP-219 (when to be silent), KIP-599 (the debt).
"""

import math
from typing import Final

#: Time without use for which a user may make up.
BURST_MS: Final = 200


class Share:
    """Of one quota; `rate` is what may be used in a second."""

    __slots__ = ("_burst_ms", "_paid_at_ms", "rate")

    def __init__(self, rate: float, burst_ms: int = BURST_MS) -> None:
        self.rate = rate
        self._burst_ms = burst_ms
        #: When the debt will be gone; in the past for who owes nothing.
        self._paid_at_ms = -math.inf

    def owes_ms(self, now_ms: float) -> float:
        """How long it takes until the debt is gone; 0 without one."""
        return max(self._paid_at_ms - now_ms, 0)

    def left(self, now_ms: float) -> float:
        """How much can be used now without any debt."""
        return max(now_ms - max(self._paid_at_ms, now_ms - self._burst_ms), 0) * self.rate / 1000

    def use(self, amount: float, now_ms: float) -> float:
        """Returns how long to be silent."""
        begin_ms = max(self._paid_at_ms, now_ms - self._burst_ms)
        self._paid_at_ms = begin_ms + amount * 1000 / self.rate
        return self.owes_ms(now_ms)

    def is_fresh(self, now_ms: float) -> bool:
        """Whether a new one would allow as much."""
        return self._paid_at_ms <= now_ms - self._burst_ms
