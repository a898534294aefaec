"""Limits that all users of a proxy share, and that one user cannot exhaust for the others. No I/O."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from tools.rest.errors import Code, RestError

#: Beyond a limit, a quarter as much is reserved for the users who have at most a twentieth of the limit.
_RESERVE_DIVISOR: Final = 4
_SMALL_SHARE_DIVISOR: Final = 20


class Shares:
    """Counts how much each user has of something. `refusal` is the message for a user who may have no more."""

    def __init__(self, limit: int, refusal: str) -> None:
        self._limit = limit
        self._refusal = refusal
        self._used: dict[str, int] = {}
        self._total = 0

    def take(self, user: str, amount: int = 1) -> None:
        """Raises RestError, and then takes nothing."""
        used = self._used.get(user, 0) + amount
        reserve = self._limit // _RESERVE_DIVISOR if used <= self._limit // _SMALL_SHARE_DIVISOR else 0
        if self._total + amount > self._limit + reserve:
            raise RestError(Code.TOO_MANY, self._refusal)
        self._used[user] = used
        self._total += amount

    def give_back(self, user: str, amount: int = 1) -> None:
        self._total -= amount
        if used := self._used.pop(user, 0) - amount:
            self._used[user] = used

    @contextmanager
    def one_for(self, user: str) -> Iterator[None]:
        self.take(user)
        try:
            yield
        finally:
            self.give_back(user)
