"""The failed sends that a program has not seen through a result or a callback. `flush` and `close` raise them.

A failure is raised to its sender, which is a thread or a task. A program may also send in some threads and flush in
another. So unless the sender is flushing, the next `flush` raises the failure too, and so does every `flush` that is
then in progress, because any of them may belong to the sender's parent. The failures of a handler of `run` concern only
that handler.
"""

import os
import sys
import threading
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary, WeakSet

from client.errors import ClientError
from client.producer.delivery import SentBy
from client.producer.exit_code import note_lost_records
from client.producer.handler_sends import HandlerSends, running_handler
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
    senders: list[SentBy]


class _Tally(NamedTuple):
    first_error: KafkaError
    record_count: int

    def plus(self, earlier: "_Tally | None") -> "_Tally":
        return self if earlier is None else _Tally(earlier.first_error, earlier.record_count + self.record_count)


class UnseenFailures:
    """Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._kept: deque[Failure] = deque()
        #: The failures that were raised to nobody, by sender. None stands for an unknown one.
        self._unraised: dict[object, _Tally] = {}
        #: Those that were raised only to another caller.
        self._untold: WeakKeyDictionary[object, _Tally] = WeakKeyDictionary()
        self._flushing: set[object] = set()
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

    def add_late(self, sender: object, error: KafkaError) -> None:
        """A record has failed before its sender was noted."""
        with self._lock:
            if sender is not None and not isinstance(sender, HandlerSends):
                self._untold.setdefault(sender, _Tally(error, 1))

    @contextmanager
    def flushing(self, caller: object) -> Iterator[None]:
        """Raise the failures for `caller` after a block that waits for the pending records."""
        self._flushing.add(caller)
        try:
            yield
            self._raise_to_handler()
            self.raise_any(sys.exception(), caller, is_last_call=False)
        finally:
            self._flushing.discard(caller)

    def take(self, caller: object = None, *, forgets: bool = True) -> ClientError | None:
        """Return one error for all failures that `caller` must be told of."""
        with self._lock:
            while self._kept:
                self._count_oldest()
            total = None if caller is None else self._untold.get(caller)
            if forgets and total is not None:
                del self._untold[caller]
            flushing = self._flushing.copy()
            for sender in [each for each in self._unraised if each is caller or each not in flushing]:
                tally = self._unraised.pop(sender) if forgets else self._unraised[sender]
                total = tally.plus(total)
                if forgets and (sender is not caller or sender is None):
                    for other in (flushing | {sender}) - {caller, None}:
                        self._untold[other] = tally.plus(self._untold.get(other))
        if total is None:
            return None
        first, record_count = total
        own = first if isinstance(first, ClientError) else ClientError(first.code, first.message)
        summary = f"{count(record_count, 'record')} could not be sent"
        error = own.with_message(f"{summary}: {own.message}" if own.message else summary)
        error.__cause__ = first.__cause__
        return error

    def raise_any(self, other: BaseException | None, caller: object, *, is_last_call: bool) -> None:
        """Raise the unseen failures. If `other` is on its way, raise that instead, with a note about them.

        To return would let a program that is handling `other` continue as if its records were written. The program may
        catch `other` and never see the note, so the failures stay for a later call, if there is one.
        """
        if isinstance(other, SystemExit) and other.code in (None, 0):
            other = None
        if other is None and is_last_call:
            self._raise_to_handler()
        if (error := self.take(caller, forgets=other is None or is_last_call)) is None:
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

    def _raise_to_handler(self) -> None:
        if (handler := running_handler()) is not None and (error := handler.take_error(self)) is not None:
            raise error

    def _count_oldest(self) -> None:
        error, indexes, seen, senders = self._kept.popleft()
        sender_of = {
            index: each.sender for each in senders.copy() for index in range(each.first, min(each.end, indexes.stop))
        }
        for sender, record_count in Counter(sender_of.get(index) for index in indexes if index not in seen).items():
            if not isinstance(sender, HandlerSends):
                known = sender if sender in self._unraised or len(self._unraised) < _KEPT_MAX else None
                self._unraised[known] = _Tally(error, record_count).plus(self._unraised.get(known))


def abandon_all() -> None:
    for failures in list(_with_failures):
        failures.abandon()
