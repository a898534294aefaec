"""The fetched records that the application has not taken yet, and the rules for when they may wait here. No I/O.

A waiting record is locked for this member. Idle members cannot get it, and if the process crashes, the record loses a
delivery without having been run. Blumfeld's brokers can undo a delivery, so with them a record goes back *unseen*:

- if it has waited for `WAIT_MS_MAX` while the application works;
- if the application takes records *alone*. It does so while jobs are slow, and for a record that is *at risk*, that is,
  near its delivery limit, unless it has failed by itself. All fetches are ended first, and the records are handed out
  only when all others are back.

The blocking consumer calls `take_next` in the application's thread. So the deque is only changed by single operations.
"""

from collections import deque
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from client.consumer.record_reader import DECODED_BYTES_MAX
from client.share.record import ShareRecord
from client.share.session import ShareSession
from cluster.ids import TopicIdPartition

#: A fetch asks for twice as many records if the application handled the previous ones within this time.
QUICK_MS: Final = 200
WAIT_MS_MAX: Final = 2 * QUICK_MS


class Buffered(NamedTuple):
    record: ShareRecord[Any, Any]
    session: ShareSession
    key: TopicIdPartition
    acquired_ms: int
    #: Whether its last attempt has failed by itself, so that it neither crashes workers nor is only a bystander.
    had_own_failure: bool = False

    def keep(self, now_ms: int) -> None:
        """Renew the lock for another max.poll.interval.ms."""
        self.session.on_taken(self.key, self.record.offset, now_ms, self.session.turn)

    def give_back(self) -> None:
        self.session.give_back(self.key, self.record.offset)


class RecordBuffer:
    """A record goes back by being queued in its session, which the owner then has to send."""

    def __init__(self, fetch_size_max: int) -> None:
        self._fetch_size_max = fetch_size_max
        self._records: deque[Buffered] = deque()
        #: How many records to ask each broker for: about as many as the application handles in a moment.
        self.fetch_size = 1
        #: How many records of the latest size fit into `DECODED_BYTES_MAX`.
        self._fitting_count = fetch_size_max
        #: The delivery count from which a record is at risk. 0 until a broker says that it can undo deliveries.
        self.at_risk_count = 0
        #: When the application took the first record of the buffer. None while it waits for records.
        self._busy_since_ms: int | None = None
        #: Whether the records that are taken alone have been chosen. No others are kept until the application is idle.
        self.is_reserved = False
        self._take_count = 0

    def __len__(self) -> int:
        return len(self._records)

    def add(self, records: list[Buffered]) -> None:
        is_busy = self._busy_since_ms is not None
        for each in records:
            if self.is_reserved or (is_busy and self._is_at_risk(each)):
                each.give_back()
            else:
                self._records.append(each)

    def on_decoded(self, record_count: int, size_bytes: int) -> None:
        """Keep fetches small while records are large. A broker counts only their compressed size."""
        if size_bytes:
            self._fitting_count = max(1, DECODED_BYTES_MAX * record_count // size_bytes)
            self.fetch_size = min(self.fetch_size, self._fitting_count)

    def on_idle(self, now_ms: int) -> None:
        """The application has found the buffer empty, and waits for records."""
        self.is_reserved = False
        if self._busy_since_ms is not None:
            is_quick = now_ms - self._busy_since_ms < QUICK_MS
            self.fetch_size = min(2 * self.fetch_size, self._fetch_size_max, self._fitting_count) if is_quick else 1
            self._busy_since_ms = None

    # Taking records.

    @property
    def must_be_taken_alone(self) -> bool:
        """Whether the owner must end all fetches and call `reserve` before `take`."""
        if not self.at_risk_count or not self._records or self._busy_since_ms is not None:
            return False
        return self.fetch_size == 1 or any(map(self._is_at_risk, self._records.copy()))

    def reserve(self, records_max: int) -> None:
        """Keep one record at risk, or else up to `records_max` records. The sessions take turns."""
        records = sorted(self._remove(lambda _: True), key=lambda each: (not self._is_at_risk(each), each.session.turn))
        if records and self._is_at_risk(records[0]):
            records_max = self.fetch_size = 1
        self._records.extend(records[:records_max])
        for each in records[records_max:]:
            each.give_back()
        self.is_reserved = True

    def take(self, records_max: int, now_ms: int) -> list[Buffered]:
        """Return records. Those of a lost session are dropped, as they go to other members."""
        records: list[Buffered] = []
        self._take_count += 1
        while len(records) < records_max and (each := self._pop()) is not None:
            if not each.session.is_lost:
                each.session.on_taken(each.key, each.record.offset, now_ms, self._take_count)
                records.append(each)
        if records and self._busy_since_ms is None:
            self._busy_since_ms = now_ms
        return records

    def take_next(self, now_ms: int) -> ShareRecord[Any, Any] | None:
        """Return a further record of a recent fetch, or None if only `take` can tell. Any thread may call it."""
        try:
            if self._busy_since_ms is None or self._records[0].acquired_ms + WAIT_MS_MAX <= now_ms:
                return None
            each = self._records.popleft()
        except IndexError:
            return None
        return None if each.session.is_lost else each.record

    # Giving records back.

    def give_back_at_ms(self) -> int | None:
        """Return when `give_back_overdue` has work, if it will."""
        if not self.at_risk_count or self._busy_since_ms is None:
            return None
        try:
            return self._records[0].acquired_ms + WAIT_MS_MAX
        except IndexError:
            return None

    def give_back_overdue(self, now_ms: int) -> bool:
        """Return whether any record has waited too long."""
        due_ms = self.give_back_at_ms()
        if due_ms is None or now_ms < due_ms:
            return False
        self.give_back(lambda each: each.acquired_ms + WAIT_MS_MAX <= now_ms)
        return True

    def give_back(self, is_chosen: Callable[[Buffered], bool]) -> None:
        for each in self._remove(is_chosen):
            each.give_back()

    def _is_at_risk(self, each: Buffered) -> bool:
        return 0 < self.at_risk_count <= each.record.delivery_count and not each.had_own_failure

    def _remove(self, is_chosen: Callable[[Buffered], bool]) -> list[Buffered]:
        records = [each for each in iter(self._pop, None) if not each.session.is_lost]
        self._records.extend([each for each in records if not is_chosen(each)])
        return [each for each in records if is_chosen(each)]

    def _pop(self) -> Buffered | None:
        try:
            return self._records.popleft()
        except IndexError:
            return None
