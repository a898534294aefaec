"""The failed sends that a program has not seen through a result or a callback. `flush` and `close` raise them."""

import os
import sys
import threading
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple
from weakref import WeakSet

from client.errors import ClientError
from client.producer.exit_code import note_lost_records
from client.wording import count
from cluster.errors import KafkaError

#: Older failures are only counted. They are then raised even if the program looks at their results later.
_KEPT_MAX: Final = 10_000

_with_failures: Final[WeakSet["UnseenFailures"]] = WeakSet()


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

        #: The process whose records have failed.
        self._process_id = 0

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        if not is_finalizing():
            self.abandon()

    def add(self, failure: Failure) -> None:
        with self._lock:
            self._process_id = os.getpid()
            _with_failures.add(self)
            self._kept.append(failure)
            if len(self._kept) > _KEPT_MAX:
                self._count_oldest()

    def take(self, *, forgets: bool = True) -> ClientError | None:
        """Return one error for all failures that are unseen."""
        with self._lock:
            while self._kept:
                self._count_oldest()
            first, record_count = self._first_error, self._count
            if forgets:
                self._first_error, self._count = None, 0
        if first is None:
            return None
        own = first if isinstance(first, ClientError) else ClientError(first.code, first.message)
        summary = f"{count(record_count, 'record')} could not be sent"
        error = own.with_message(f"{summary}: {own.message}" if own.message else summary)
        error.__cause__ = first.__cause__
        return error

    def raise_any(self, other: BaseException | None, *, is_last_call: bool) -> None:
        """Raise the unseen failures. If `other` is on its way, raise that instead, with a note about them.

        To return would let a program that is handling `other` continue as if its records were written. The program may
        catch `other` and never see the note, so the failures stay for a later call, if there is one.
        """
        if isinstance(other, SystemExit) and other.code in (None, 0):
            other = None
        if (error := self.take(forgets=other is None or is_last_call)) is None:
            return
        if threading.current_thread() is (main := threading.main_thread()) and not main.is_alive():
            # Python only prints the exception of an exit handler.
            note_lost_records()
        if other is None:
            raise error
        if (note := f"the producer has failed too: {error}") not in getattr(other, "__notes__", ()):
            other.add_note(note)
        raise other

    def abandon(self) -> ClientError | None:
        """No call is left that could raise the unseen failures. Let them fail the program's exit, and return them."""
        if self._process_id != os.getpid():
            return None
        if (error := self.take(forgets=False)) is not None:
            note_lost_records()
        return error

    def _count_oldest(self) -> None:
        error, indexes, seen = self._kept.popleft()
        if unseen_count := sum(index not in seen for index in indexes):
            self._count += unseen_count
            self._first_error = self._first_error or error


def abandon_all() -> None:
    for failures in list(_with_failures):
        failures.abandon()
