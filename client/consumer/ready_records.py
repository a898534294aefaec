"""The records that have left the fetcher and that the application has not received yet. No I/O.

They do not count as consumed. The blocking consumer takes them in the application's thread, while the event loop may
read them. So they are only changed by single operations of a deque, and are iterated over only in a copy.
"""

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import groupby, islice
from operator import itemgetter
from typing import Any

from client.consumer.decoder import DeserializationError, RecordDecoder
from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition


class ReadyRecords:
    def __init__(self, decoder: RecordDecoder) -> None:
        self.decoder = decoder
        #: Ordered within each partition, and not deserialized.
        self.records: deque[ConsumerRecord] = deque()
        #: What the last call has returned. The application may be working on these until it asks for more.
        self.in_hand: Sequence[ConsumerRecord] = ()
        #: The records in hand that no longer count, by their ids. Filtering `in_hand` could undo another thread's take.
        self._discarded: dict[int, ConsumerRecord] = {}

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
            return self.decoder.decode(record)
        except BaseException:
            records.appendleft(record)
            self.in_hand = ()
            raise

    def take(self, records_max: int) -> list[ConsumerRecord[Any, Any]]:
        """Return the next records. DeserializationError is raised only once those before it have been returned."""
        taken: list[ConsumerRecord] = []
        self.in_hand = taken
        with suppress(IndexError):
            taken.extend(islice(iter(self.records.popleft, None), records_max))
        if self.decoder.is_identity:
            return taken.copy()
        decoded: list[ConsumerRecord[Any, Any]] = []
        try:
            decoded.extend(map(self.decoder.decode, taken))
        except BaseException as error:
            if not decoded or not isinstance(error, DeserializationError):
                self.records.extendleft(reversed(taken))
                self.in_hand = ()
                raise
            self.records.extendleft(reversed(taken[len(decoded) :]))
            self.in_hand = taken[: len(decoded)]
        return decoded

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

    def discard(self, is_discarded: Callable[[tuple[str, int]], bool]) -> dict[TopicPartition, int]:
        """Remove the records of some partitions. Return the first offset of each that was not in hand."""
        removed = self.remove(is_discarded)
        self._discard_in_hand(lambda record: is_discarded(record[:2]))
        return removed

    def finish_before(self, offsets: Mapping[tuple[str, int], int]) -> None:
        """Stop counting the records in hand that precede their partition's offset."""
        self._discard_in_hand(lambda record: record.offset < offsets.get(record[:2], 0))

    def _discard_in_hand(self, is_discarded: Callable[[ConsumerRecord], bool]) -> None:
        self._discarded = {id(each): each for each in self.in_hand if id(each) in self._discarded or is_discarded(each)}

    def remove(self, is_removed: Callable[[tuple[str, int]], bool]) -> dict[TopicPartition, int]:
        """Like `discard`, but keep the records in hand."""
        # The application's thread takes from the other end meanwhile, so each record goes to one of the two threads.
        rest: deque[ConsumerRecord] = deque()
        with suppress(IndexError):
            rest.extendleft(iter(self.records.pop, None))
        self.records.extend([record for record in rest if not is_removed(record[:2])])
        return first_offsets([record for record in rest if is_removed(record[:2])])


def first_offsets(records: Sequence[ConsumerRecord]) -> dict[TopicPartition, int]:
    offsets: dict[TopicPartition, int] = {}
    for partition, run in groupby(records, itemgetter(0, 1)):
        offsets.setdefault(TopicPartition(*partition), next(run).offset)
    return offsets
