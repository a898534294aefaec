"""The failed sends that a program has not seen through a result or a callback. `flush` and `close` raise them."""

import threading
from collections import deque
from typing import Final, NamedTuple

from client.errors import ClientError
from client.wording import count
from cluster.errors import KafkaError

#: Older failures are only counted. They are then raised even if the program looks at their results later.
_KEPT_MAX: Final = 10_000


class Failure(NamedTuple):
    """Records of one batch that have failed. `seen` gets the index of each record whose result the program reads."""

    error: KafkaError
    indexes: range
    seen: set[int]


class UnseenFailures:
    """Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._kept: deque[Failure] = deque()
        self._count = 0
        self._first_error: KafkaError | None = None

    def add(self, failure: Failure) -> None:
        with self._lock:
            self._kept.append(failure)
            if len(self._kept) > _KEPT_MAX:
                self._count_oldest()

    def take(self) -> ClientError | None:
        """Return one error for all failures that are unseen, and forget them."""
        with self._lock:
            while self._kept:
                self._count_oldest()
            first, record_count = self._first_error, self._count
            self._first_error, self._count = None, 0
        if first is None:
            return None
        own = first if isinstance(first, ClientError) else ClientError(first.code, first.message)
        summary = f"{count(record_count, 'record')} could not be sent"
        error = own.with_message(f"{summary}: {own.message}" if own.message else summary)
        error.__cause__ = first.__cause__
        return error

    def raise_any(self, other: BaseException | None) -> None:
        """Raise the unseen failures. If `other` is on its way, raise that instead, with a note about them.

        To return would let a program that is handling `other` continue as if its records were written.
        """
        if (error := self.take()) is None:
            return
        if other is None or (isinstance(other, SystemExit) and other.code in (None, 0)):
            raise error
        other.add_note(f"the producer has failed too: {error}")
        raise other

    def _count_oldest(self) -> None:
        error, indexes, seen = self._kept.popleft()
        if unseen_count := sum(index not in seen for index in indexes):
            self._count += unseen_count
            self._first_error = self._first_error or error
