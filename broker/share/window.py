"""The delivery state of one share partition, as a state machine. No I/O or clock.

Offsets below the start offset are done, and those from the end offset on have never been delivered. The window between
them consists of ranges whose offsets have the same state:

    AVAILABLE --acquire--> ACQUIRED --accept--> ACKNOWLEDGED
    ACQUIRED --release, or the lock expires--> AVAILABLE
    ACQUIRED --reject, or release at the delivery limit--> ARCHIVING (with a dead-letter topic) --> ARCHIVED

Every change except acquiring and renewing must be stored by the share coordinator, and increments `version`. A released
record is not delivered again before its delivery count is stored, so a failover cannot lower that count.

Differs from Kafka: with a retry delay, a released record is AVAILABLE, but is not delivered until the delay ends. The
limit of the window counts unfinished records, and not offsets, so such a record does not stop its partition.
Source: KIP-932, KIP-1191, KIP-1222.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Final, NamedTuple

from broker.share.acknowledgements import OFFSETS_IN_FLIGHT_MAX, Acknowledgement
from broker.share.settings import DeliverySettings
from cluster.diagnostics.invariants import report_violation
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_fetch import AcknowledgeType, AcquiredRecords
from cluster.wire.messages.share_state import DeliveryState, StateBatch

_AVAILABLE: Final = DeliveryState.AVAILABLE
_ACQUIRED: Final = DeliveryState.ACQUIRED
_ARCHIVING: Final = DeliveryState.ARCHIVING
_COMPLETE: Final = (DeliveryState.ACKNOWLEDGED, DeliveryState.ARCHIVED)
_LAST: Final = attrgetter("last")
#: With so many ranges, finished records count for the limit too. The state must fit in one stored record.
_RANGES_MAX: Final = 8000


class GivenUp(NamedTuple):
    offset: int
    delivery_count: int
    #: False if the record reached the delivery limit.
    is_rejected: bool
    #: What a member last gave as the reason for a release or rejection. Empty if none did.
    reason: str = ""


class Holder(NamedTuple):
    member_id: str
    acquired_ms: int


@dataclass(slots=True)
class _Range:
    """Consecutive offsets with the same state. Both bounds are inclusive."""

    first: int
    last: int
    state: DeliveryState = _AVAILABLE
    delivery_count: int = 0
    #: The holder, the monotonic time of the delivery and the end of the lock, while the state is ACQUIRED.
    member_id: str = ""
    acquired_ms: int = 0
    lock_deadline_ms: int = 0
    #: The window's version at the last change that must be stored.
    version: int = 0
    #: How many offsets were delivered together with these the first time.
    first_delivery_size: int = 0
    #: The monotonic time at which the retry delay ends, or None if the records have none or it has ended.
    retry_at_ms: int | None = None
    #: Whether the last delivery has failed for this record alone. It is not stored.
    had_own_failure: bool = False
    #: Why the records were given up. Neither is stored.
    is_rejected: bool = False
    reason: str = ""

    def __str__(self) -> str:
        return f"a queue's offsets {self.first} to {self.last}"

    @property
    def size(self) -> int:
        return self.last - self.first + 1

    def to_batch(self, wall_offset_ms: int) -> StateBatch:
        return StateBatch(
            first_offset=self.first,
            last_offset=self.last,
            delivery_state=self.state,
            delivery_count=self.delivery_count,
            retry_timestamp=0 if self.retry_at_ms is None else self.retry_at_ms + wall_offset_ms,
        )


class DeliveryWindow:
    """The records of one share partition that are in flight. The owner keeps `settings` up to date.

    `batches` and `given_up_count` are the stored state. `now_ms` and `wall_ms` convert its wall times.
    """

    def __init__(
        self,
        settings: DeliverySettings,
        start_offset: int,
        batches: Iterable[StateBatch] = (),
        given_up_count: int = 0,
        *,
        now_ms: int = 0,
        wall_ms: int = 0,
    ) -> None:
        self.settings = settings
        self.start_offset = self.end_offset = start_offset
        #: The number of records that were rejected or reached the delivery limit.
        self.given_up_count = given_up_count
        #: The number of changes, and how many of them the share coordinator has.
        self.version = self.stored_version = 0
        #: No lock expires and no retry delay ends before this monotonic time. None if there is neither.
        self.next_deadline_ms: int | None = None
        #: The number of acknowledged and archived offsets in the window.
        self.complete_count = 0
        #: Sorted, and without gaps from the start offset to the end offset.
        self._ranges: list[_Range] = []
        for batch in batches:
            self._extend_to(batch.first_offset)
            state = (
                DeliveryState(batch.delivery_state) if batch.delivery_state in (*_COMPLETE, _ARCHIVING) else _AVAILABLE
            )
            offsets = _Range(batch.first_offset, batch.last_offset, state, batch.delivery_count)
            self._ranges.append(offsets)
            if state in _COMPLETE:
                self.complete_count += offsets.size
            if state is _AVAILABLE and batch.retry_timestamp:
                # The clock of the former leader may be far ahead.
                delay_ms = min(batch.retry_timestamp - wall_ms, settings.delay_after_ms(batch.delivery_count))
                self._delay(offsets, now_ms, delay_ms)
            self.end_offset = batch.last_offset + 1
        self._advance_start()

    # Acquiring.

    def next_fetch(self, records_max: int) -> range:
        """Return the offsets to read next, which start with the first one that can be acquired. It may be empty."""
        undelayed = (each for each in self._ranges if each.state is _AVAILABLE and each.retry_at_ms is None)
        offset = next((each.first for each in undelayed if self._is_acquirable(each)), self.end_offset)
        return range(offset, min(offset + records_max, self._end_offset_max(self.settings.record_locks_max)))

    @property
    def is_full(self) -> bool:
        """Whether the limit of unfinished records keeps new ones from being acquired."""
        return self._end_offset_max(self.settings.record_locks_max) == self.end_offset

    def _end_offset_max(self, unfinished_max: int) -> int:
        finished_count = self.complete_count if len(self._ranges) < _RANGES_MAX else 0
        return max(self.end_offset, self.start_offset + finished_count + unfinished_max)

    def _is_acquirable(self, offsets: _Range) -> bool:
        return offsets.state is _AVAILABLE and offsets.version <= self.stored_version and offsets.retry_at_ms is None

    def acquire(
        self, member_id: str, first: int, last: int, now_ms: int, *, has_records: bool = False
    ) -> tuple[list[AcquiredRecords], bool]:
        """Lock the available offsets from `first` to `last`. Return them, and whether the fetch may acquire more.

        Records that have failed repeatedly go out in ever smaller groups, and alone on their last attempt, so that one
        bad record does not take its neighbours to the limit. `has_records` says that the fetch has acquired others.
        """
        last = min(last, self._end_offset_max(OFFSETS_IN_FLIGHT_MAX) - 1)
        acquired: list[AcquiredRecords] = []
        may_continue = True
        for offsets in self._cover(first, last):
            if not self._is_acquirable(offsets):
                continue
            if offsets.delivery_count >= self.settings.delivery_count_limit:
                # The limit was lowered after these records were released.
                self._give_up(offsets)
                continue
            size_max = self._redelivery_size_max(offsets)
            if size_max is not None:
                may_continue = False
                if not acquired and not has_records:
                    self._split_at(min(offsets.first + size_max, offsets.last + 1))
                    self._lock(offsets, member_id, now_ms, acquired)
                break
            self._lock(offsets, member_id, now_ms, acquired)
        self._advance_start()
        return acquired, may_continue

    def _redelivery_size_max(self, offsets: _Range) -> int | None:
        """Return how many of these offsets may be delivered together, or None if they need no isolation."""
        limit = self.settings.delivery_count_limit
        threshold = max(2, (limit + 1) // 2)
        if offsets.delivery_count < threshold or offsets.had_own_failure:
            return None
        if offsets.delivery_count == limit - 1:
            return 1
        return max(1, (offsets.first_delivery_size or offsets.size) >> (offsets.delivery_count - threshold + 1))

    def _lock(self, offsets: _Range, member_id: str, now_ms: int, acquired: list[AcquiredRecords]) -> None:
        if offsets.state is not _AVAILABLE:
            report_violation(f"{offsets} are acquired in the state {offsets.state.name}")
        offsets.state, offsets.member_id, offsets.acquired_ms = _ACQUIRED, member_id, now_ms
        offsets.delivery_count += 1
        offsets.first_delivery_size = offsets.first_delivery_size or offsets.size
        self._restart_lock(offsets, now_ms)
        last = acquired[-1] if acquired and not (acquired[-1].had_own_failure or offsets.had_own_failure) else None
        if last is not None and (last.last_offset + 1, last.delivery_count) == (offsets.first, offsets.delivery_count):
            last.last_offset = offsets.last
        else:
            acquired.append(
                AcquiredRecords(
                    first_offset=offsets.first,
                    last_offset=offsets.last,
                    delivery_count=offsets.delivery_count,
                    had_own_failure=offsets.had_own_failure,
                )
            )

    def _restart_lock(self, offsets: _Range, now_ms: int) -> None:
        offsets.lock_deadline_ms = now_ms + self.settings.lock_duration_ms
        self._wake_by(offsets.lock_deadline_ms)

    def _delay(self, offsets: _Range, now_ms: int, delay_ms: int) -> None:
        if delay_ms > 0:
            offsets.retry_at_ms = now_ms + delay_ms
            self._wake_by(offsets.retry_at_ms)

    def _wake_by(self, deadline_ms: int) -> None:
        if self.next_deadline_ms is None or deadline_ms < self.next_deadline_ms:
            self.next_deadline_ms = deadline_ms

    def skip(self, first: int, last: int) -> None:
        """Archive the available offsets from `first` to `last`, because they have no record that may be delivered."""
        for offsets in self._cover(first, last):
            if offsets.state is _AVAILABLE:
                self._set_state(offsets, DeliveryState.ARCHIVED)
        self._join_finished(first, last)
        self._advance_start()

    # Acknowledging and releasing.

    def acknowledge(
        self, member_id: str, acknowledgements: Sequence[Acknowledgement], now_ms: int, *, is_unseen: bool = False
    ) -> None:
        """Apply all acknowledgements, or raise KafkaError and apply none. Offsets that are done are ignored.

        `is_unseen` says that the member's application never received the records. A release then undoes the
        acquisition, which leaves the stored state as it is.
        """
        for acknowledgement in acknowledgements:
            self._check_held(member_id, acknowledgement)
        for first, last, kind, reason, is_own_failure in acknowledgements:
            for offsets in self._cover(first, last):
                offsets.reason = reason or offsets.reason
                match kind:
                    case AcknowledgeType.ACCEPT:
                        self._set_state(offsets, DeliveryState.ACKNOWLEDGED)
                    case AcknowledgeType.RELEASE if is_unseen:
                        offsets.state = _AVAILABLE
                        offsets.delivery_count -= 1
                    case AcknowledgeType.RELEASE:
                        self._release(offsets, now_ms)
                        offsets.had_own_failure = is_own_failure and first == last
                    case AcknowledgeType.REJECT:
                        offsets.is_rejected = True
                        self._give_up(offsets)
                    case AcknowledgeType.GAP:
                        self._set_state(offsets, DeliveryState.ARCHIVED)
                    case AcknowledgeType.RENEW:
                        self._restart_lock(offsets, now_ms)
            self._join_finished(first, last)
        self._advance_start()

    def _check_held(self, member_id: str, acknowledgement: Acknowledgement) -> None:
        first, last, kind, *_ = acknowledgement
        if kind is AcknowledgeType.RENEW and not self.settings.may_renew:
            raise KafkaError(ErrorCode.INVALID_RECORD_STATE, "The group has share.renew.acknowledge.enable=false.")
        if last >= self.end_offset:
            code = ErrorCode.INVALID_REQUEST if self._ranges else ErrorCode.INVALID_RECORD_STATE
            raise KafkaError(code, f"Offset {last} has not been acquired.")
        for index in range(self._index_of(first), len(self._ranges)):
            offsets = self._ranges[index]
            if offsets.first > last:
                break
            if offsets.state is not _ACQUIRED or offsets.member_id != member_id:
                raise KafkaError(
                    ErrorCode.INVALID_RECORD_STATE,
                    f"This member does not hold offset {max(first, offsets.first)}. Its lock may have expired.",
                )

    def release_member(self, member_id: str, now_ms: int) -> None:
        """Release all records that a member holds."""
        for offsets in self._held():
            if offsets.member_id == member_id:
                self._release(offsets, now_ms)
        self._advance_start()

    def on_time(self, now_ms: int) -> None:
        """Expire the locks and end the retry delays that are due."""
        self.next_deadline_ms = None
        for offsets in self._ranges:
            if offsets.state is _ACQUIRED and offsets.lock_deadline_ms <= now_ms:
                self._release(offsets, now_ms)
            elif offsets.state is _ACQUIRED:
                self._wake_by(offsets.lock_deadline_ms)
            elif offsets.retry_at_ms is not None and offsets.retry_at_ms <= now_ms:
                offsets.retry_at_ms = None
            elif offsets.retry_at_ms is not None:
                self._wake_by(offsets.retry_at_ms)
        self._advance_start()

    def _release(self, offsets: _Range, now_ms: int) -> None:
        offsets.had_own_failure = False
        if offsets.delivery_count >= self.settings.delivery_count_limit:
            self._give_up(offsets)
        else:
            self._set_state(offsets, _AVAILABLE)
            self._delay(offsets, now_ms, self.settings.delay_after_ms(offsets.delivery_count))

    def _give_up(self, offsets: _Range) -> None:
        self.given_up_count += offsets.size
        self._set_state(offsets, _ARCHIVING if self.settings.dead_letter_topic else DeliveryState.ARCHIVED)

    def _held(self) -> list[_Range]:
        return [each for each in self._ranges if each.state is _ACQUIRED]

    @property
    def oldest_holder(self) -> Holder | None:
        """The member that holds the record at the start offset, if any does."""
        if not self._ranges or self._ranges[0].state is not _ACQUIRED:
            return None
        return Holder(self._ranges[0].member_id, self._ranges[0].acquired_ms)

    @property
    def held_count(self) -> int:
        return sum(each.size for each in self._held())

    # Dead letters.

    def dead_letters(self) -> Iterator[GivenUp]:
        """Yield the records to write to the dead-letter topic: those that are stored as given up."""
        for each in self._ranges:
            if each.state is _ARCHIVING and each.version <= self.stored_version:
                # After a failover, only the delivery count tells the cause.
                is_rejected = each.is_rejected or each.delivery_count < self.settings.delivery_count_limit
                for offset in range(each.first, each.last + 1):
                    yield GivenUp(offset, each.delivery_count, is_rejected, each.reason)

    def on_dead_lettered(self, offset: int) -> None:
        for offsets in self._cover(offset, offset):
            self._set_state(offsets, DeliveryState.ARCHIVED)
        self._join_finished(offset, offset)
        self._advance_start()

    # Storing.

    def unstored_batches(self, wall_offset_ms: int = 0) -> list[StateBatch]:
        """Return the changes since `stored_version`. Those below the start offset are implied by it.

        `wall_offset_ms` is the wall time minus the monotonic time.
        """
        return [each.to_batch(wall_offset_ms) for each in self._ranges if each.version > self.stored_version]

    @property
    def is_idle(self) -> bool:
        """Whether the window could be loaded again from the stored state without any loss."""
        return self.version == self.stored_version and all(
            each.state not in (_ACQUIRED, _ARCHIVING) for each in self._ranges
        )

    # Ranges.

    def _set_state(self, offsets: _Range, state: DeliveryState) -> None:
        if offsets.state in _COMPLETE and state is not offsets.state:
            report_violation(f"{offsets} change from {offsets.state.name} to {state.name}")
        if state in _COMPLETE and offsets.state not in _COMPLETE:
            self.complete_count += offsets.size
        self.version += 1
        offsets.state, offsets.version, offsets.retry_at_ms = state, self.version, None

    def _join_finished(self, first: int, last: int) -> None:
        """Join the finished ranges from `first` to `last` with their neighbours, as the share coordinator does."""
        begin, end, joined = self._index_of(first - 1), self._index_of(last + 1) + 1, list[_Range]()
        for each in self._ranges[begin:end]:
            before = joined[-1] if joined and each.state in _COMPLETE else None
            if before is not None and (before.state, before.delivery_count) == (each.state, each.delivery_count):
                before.last, before.version = each.last, max(before.version, each.version)
            else:
                joined.append(each)
        self._ranges[begin:end] = joined

    def _advance_start(self) -> None:
        done = 0
        while done < len(self._ranges) and self._ranges[done].state in _COMPLETE:
            done += 1
        if done:
            self.complete_count -= self._ranges[done - 1].last + 1 - self.start_offset
            self.start_offset = self._ranges[done - 1].last + 1
            del self._ranges[:done]

    def _cover(self, first: int, last: int) -> list[_Range]:
        """Return ranges that cover exactly `first` to `last`, except for offsets below the start offset."""
        self._extend_to(last + 1)
        begin = self._split_at(first)
        covering = self._ranges[begin : self._split_at(last + 1)]
        next_offset = max(first, self.start_offset)
        for each in covering:
            if each.first <= next_offset:
                next_offset = each.last + 1
        if next_offset <= last:
            window = f"a queue's window from offset {self.start_offset}"
            report_violation(f"{window} has a gap among the offsets {first} to {last}")
        return covering

    def _extend_to(self, end_offset: int) -> None:
        if end_offset > self.end_offset:
            self._ranges.append(_Range(self.end_offset, end_offset - 1))
            self.end_offset = end_offset

    def _split_at(self, offset: int) -> int:
        """Split the range that contains `offset`, and return the index of the first range from `offset` on."""
        index = self._index_of(offset)
        if index < len(self._ranges) and self._ranges[index].first < offset:
            head = self._ranges[index]
            index += 1
            self._ranges.insert(index, replace(head, first=offset))
            head.last = offset - 1
        return index

    def _index_of(self, offset: int) -> int:
        return bisect_left(self._ranges, offset, key=_LAST)
