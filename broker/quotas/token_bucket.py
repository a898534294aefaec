"""A token bucket that may go into deficit.

Usage takes tokens out, and they refill at a fixed rate. The time needed to refill a deficit is the throttle time. An
idle client saves up a small burst, so short pauses cost it nothing.

Source: KIP-219 (throttling), KIP-599 (token buckets).
"""

import math
from typing import Final

#: The capacity of a bucket, as the time that it takes to fill.
BURST_MS: Final = 200


class TokenBucket:
    """The bucket of one quota. `rate` is in tokens per second."""

    __slots__ = ("_burst_ms", "_refilled_at_ms", "_used_at_ms", "rate")

    def __init__(self, rate: float, burst_ms: int = BURST_MS) -> None:
        self.rate = rate
        self._burst_ms = burst_ms
        #: When the deficit will be refilled; in the past if there is none.
        self._refilled_at_ms = -math.inf
        self._used_at_ms = -math.inf

    def set_rate(self, rate: float) -> None:
        """Change the rate. A higher rate also shortens the time to refill the deficit of the last use."""
        if rate > self.rate and self._refilled_at_ms > self._used_at_ms:
            self._refilled_at_ms = self._used_at_ms + (self._refilled_at_ms - self._used_at_ms) * self.rate / rate
        self.rate = rate

    def deficit_ms(self, now_ms: float) -> float:
        """Return the time until the deficit is refilled; 0 if there is none."""
        return max(self._refilled_at_ms - now_ms, 0)

    def left(self, now_ms: float) -> float:
        """Return the tokens that can be used now without a deficit."""
        return max(now_ms - max(self._refilled_at_ms, now_ms - self._burst_ms), 0) * self.rate / 1000

    def use(self, amount: float, now_ms: float) -> float:
        """Take `amount` tokens and return the throttle time."""
        begin_ms = max(self._refilled_at_ms, now_ms - self._burst_ms)
        self._refilled_at_ms = begin_ms + amount * 1000 / self.rate
        self._used_at_ms = now_ms
        return self.deficit_ms(now_ms)

    def is_full(self, now_ms: float) -> bool:
        """Return whether the bucket is full, like a new one."""
        return self._refilled_at_ms <= now_ms - self._burst_ms


def with_rate(bucket: TokenBucket | None, rate: float | None) -> TokenBucket | None:
    """Return `bucket` with the new rate and its current deficit, a new bucket, or None if there is no rate."""
    if bucket is None or rate is None:
        return None if rate is None else TokenBucket(rate)
    bucket.set_rate(rate)
    return bucket
