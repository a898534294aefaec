"""Exponential backoff: the delay before a retry doubles with each failure, up to a maximum. Nothing here sleeps."""

from typing import Final

from cluster.seams import Rng

#: Keeps the numbers small, however many attempts have failed.
_DOUBLINGS_MAX: Final = 30


def exponential_ms(doublings: int, initial_ms: int, max_ms: int) -> int:
    """Return `initial_ms`, doubled that many times, but at most `max_ms`."""
    return min(initial_ms * (1 << min(max(doublings, 0), _DOUBLINGS_MAX)), max_ms)


def with_jitter(delay_ms: int, rng: Rng) -> int:
    """Return a random delay from half of `delay_ms` to all of it, so that nodes do not retry in lockstep."""
    return rng.randint(delay_ms // 2, delay_ms)


class RetryDelays:
    """The delays of one retry loop."""

    __slots__ = ("_initial_ms", "_max_ms", "_next_ms")

    def __init__(self, initial_ms: int, max_ms: int) -> None:
        self._initial_ms = self._next_ms = initial_ms
        self._max_ms = max_ms

    def next_ms(self) -> int:
        """Return the delay before the next attempt, and double the one after it."""
        delay_ms, self._next_ms = self._next_ms, exponential_ms(1, self._next_ms, self._max_ms)
        return delay_ms

    def shorten_to(self, delay_ms: int) -> None:
        """Limit the next delay. The later ones grow from there."""
        self._next_ms = min(self._next_ms, delay_ms)

    def reset(self) -> None:
        """Return to the initial delay after a success."""
        self._next_ms = self._initial_ms
