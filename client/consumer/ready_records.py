"""The records that have left the fetcher and that the application has not received yet. No I/O.

They do not count as consumed. The blocking consumer takes them in the application's thread, while the event loop may
read them. So they are only changed by single operations of a deque, and are iterated over only in a copy.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import groupby, repeat, starmap
from operator import itemgetter
from typing import Any

from client.consumer.decoder import DeserializationError, RecordDecoder
from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError
from client.network.outage import Outage
from client.wording import describe_exception
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.seams import Clock


class ReadyRecords:
    def __init__(self, decoder: RecordDecoder, clock: Clock) -> None:
        self.decoder = decoder
        self._clock = clock
        #: Ordered within each partition, and not deserialized.
        self.records: deque[ConsumerRecord] = deque()
        #: What the last call has returned. The application may be working on these until it asks for more.
        self.in_hand: Sequence[ConsumerRecord] = ()
        #: The records in hand that no longer count, by their ids. Filtering `in_hand` could undo another thread's take.
        self._discarded: dict[int, ConsumerRecord] = {}
        #: The `in_hand` of the last `discard`, its length, and its records of the partitions that are not discarded.
        self._grouped_hand: Sequence[ConsumerRecord] = ()
        self._grouped_count = 0
        self._groups: dict[TopicPartition, list[ConsumerRecord]] = {}
        #: The offset at which a deserializer has stopped each partition, until the partition returns a record.
        self._stops: dict[tuple[str, int], tuple[int, Outage]] = {}

    def take_one(self) -> ConsumerRecord[Any, Any] | None:
        """Return the next record, if any. If that raises DeserializationError, the record stays the next one."""
        records = self.records
        try:
            # In this order, an interrupt or another thread always finds the record in one of the two places.
            self.in_hand = hand = (records[0],)
            if (record := records.popleft()) is not hand[0]:
                self.in_hand = (record,)
        except IndexError:
            self.in_hand = ()
            return None
        if self.decoder.is_identity:
            return record
        try:
            decoded = self.decoder.decode(record)
        except BaseException as error:
            records.appendleft(record)
            self.in_hand = ()
            self._on_failed(record, error)
            raise
        if self._stops:
            self._on_returned([record])
        return decoded

    def take(self, records_max: int) -> list[ConsumerRecord[Any, Any]]:
        """Return the next records. DeserializationError is raised only once those before it have been returned."""
        taken: list[ConsumerRecord] = []
        self.in_hand = taken
        with suppress(IndexError):
            taken.extend(starmap(self.records.popleft, repeat((), records_max)))
        if self.decoder.is_identity:
            self._on_returned(taken)
            return taken.copy()
        decoded: list[ConsumerRecord[Any, Any]] = []
        try:
            decoded.extend(map(self.decoder.decode, taken))
        except BaseException as error:
            if not decoded or not isinstance(error, DeserializationError):
                self.records.extendleft(reversed(taken))
                self.in_hand = ()
                if taken:
                    self._on_failed(taken[0], error)
                raise
            self.records.extendleft(reversed(taken[len(decoded) :]))
            self.in_hand = taken[: len(decoded)]
        self._on_returned(decoded)
        return decoded

    def _on_returned(self, records: Sequence[ConsumerRecord[Any, Any]]) -> None:
        if self._stops:
            for partition in first_offsets(records):
                self._stops.pop(partition, None)

    def _on_failed(self, first: ConsumerRecord, error: BaseException) -> None:
        if (stop := self._stops.get(first[:2])) is None or stop[0] != first.offset:
            stop = self._stops[first[:2]] = first.offset, Outage()
        subject = f"{first.topic}/{first.partition} at offset {first.offset}"
        reason = f"a deserializer has stopped the reading: {describe_exception(error.__cause__ or error)}"
        stop[1].on_failure(ClientError(ErrorCode.INVALID_RECORD, reason, subject=subject))
        stop[1].on_request(self._clock.now_ms())

    def trouble(self, partition: TopicPartition, next_offset: int | None, now_ms: int) -> KafkaError | None:
        """Return the error of a deserializer that keeps a partition at its next offset. Any thread may call it."""
        if (stop := self._stops.get(partition)) is None:
            return None
        # The record is in hand while a deserializer tries it again.
        is_next = stop[0] in (next_offset, self.offsets_in_hand().get(partition))
        return stop[1].trouble("", now_ms) if is_next else None

    def put_back(self) -> None:
        """Undo a `take_one` or `take` that was interrupted."""
        left_out = {*map(id, self.records.copy()), *self._discarded}
        self.records.extendleft([record for record in reversed(self.in_hand) if id(record) not in left_out])
        self.in_hand = ()

    def skip(self, record: ConsumerRecord[Any, Any]) -> ConsumerRecord | None:
        """Remove `record` if it is the next one, and return it as it was stored."""
        return self.records.popleft() if self.records and self.records[0][:3] == record[:3] else None

    def next_offsets(self) -> dict[TopicPartition, int]:
        """Return the offset of the first record of each partition that has any."""
        return first_offsets(self.records.copy())

    def offsets_in_hand(self) -> dict[TopicPartition, int]:
        """Like `next_offsets`, for the records in hand."""
        return first_offsets([record for record in self.in_hand if id(record) not in self._discarded])

    def discard(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, int]:
        """Remove the records of some partitions. Return the first offset of each that was not in hand."""
        removed, in_hand = self.remove(partitions.__contains__), self._in_hand_by_partition()
        self._discarded |= {id(each): each for partition in partitions for each in in_hand.pop(partition, ())}
        return removed

    def finish_before(self, offsets: Mapping[tuple[str, int], int]) -> None:
        """Stop counting the records in hand that precede their partition's offset."""
        self._discarded = {
            id(each): each
            for each in self.in_hand
            if id(each) in self._discarded or each.offset < offsets.get(each[:2], 0)
        }

    def _in_hand_by_partition(self) -> dict[TopicPartition, list[ConsumerRecord]]:
        """A program may seek in each of its partitions after one poll, so the records are grouped only once."""
        hand = self.in_hand
        if hand is not self._grouped_hand or len(hand) != self._grouped_count:
            # Another thread may be filling the list.
            records = tuple(hand)
            self._grouped_hand, self._grouped_count, self._groups = hand, len(records), group_by_partition(records)
            self._discarded = {key: self._discarded[key] for key in self._discarded.keys() & map(id, records)}
        return self._groups

    def remove(self, is_removed: Callable[[tuple[str, int]], bool]) -> dict[TopicPartition, int]:
        """Like `discard`, but keep the records in hand."""
        # The application's thread takes from the other end meanwhile, so each record goes to one of the two threads.
        rest: deque[ConsumerRecord] = deque()
        with suppress(IndexError):
            rest.extendleft(iter(self.records.pop, None))
        self.records.extend([record for record in rest if not is_removed(record[:2])])
        return first_offsets([record for record in rest if is_removed(record[:2])])


def group_by_partition(records: Iterable[ConsumerRecord]) -> dict[TopicPartition, list[ConsumerRecord]]:
    by_partition: dict[TopicPartition, list[ConsumerRecord]] = {}
    for partition, run in groupby(records, itemgetter(0, 1)):
        by_partition.setdefault(TopicPartition(*partition), []).extend(run)
    return by_partition


def first_offsets(records: Sequence[ConsumerRecord]) -> dict[TopicPartition, int]:
    offsets: dict[TopicPartition, int] = {}
    for partition, run in groupby(records, itemgetter(0, 1)):
        offsets.setdefault(TopicPartition(*partition), next(run).offset)
    return offsets
