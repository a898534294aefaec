"""Keeps the state current, and commits changes without a leader among the instances.

A batch carries the sequence that follows the last batch in the state which it was decided on. A broker accepts each
sequence once, so a decision on an outdated state never enters the log. See docs/adr/0007.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

from client.consumer.record_reader import read_records
from client.errors import failure
from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC, Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import checksum_matches, iterate_batches
from cluster.seams import Buffer
from node.registry.errors import Code, RegistryError
from node.registry.records import Change, Record, highest_id_in
from node.registry.reserved_ids import ReservedIds
from node.registry.state import State
from node.registry.topic import PRODUCER_ID, End, Topic

log = logging.getLogger(__name__)

_RETRIABLE: Final = TRANSIENT_OR_UNKNOWN_TOPIC | {
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.THROTTLING_QUOTA_EXCEEDED,
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.DUPLICATE_SEQUENCE_NUMBER,
}
_OUTDATED: Final = (
    "the change at offset %d of %s was decided on an outdated state, and may have replaced a version -> check that "
    "record's subject, upgrade all registries, and keep connections.max.idle.ms far below producer.id.expiration.ms"
)


class Store:
    """The methods raise KafkaError at the deadline, and RegistryError."""

    def __init__(self, topic: Topic, default_compatibility: str) -> None:
        self.topic = topic
        self.state = State(default_compatibility)
        self._reserved_ids = ReservedIds(topic)
        self._end: End | None = None
        #: The next offset to read, and the leader epoch of the batch before it.
        self._offset, self._epoch = 0, -1
        self._next_sequence = 0
        #: The end of the topic when the reading began at offset 0, and whether the reading has reached an end since.
        self._first_end_offset: int | None = None
        self._is_loaded = False
        #: The first batch of any instance that was read since the last commit began.
        self._next_batch: list[Record] | None = None
        self._is_topic_checked = False
        self._reads_started = self._reads_finished = 0
        self._reading, self._writing = asyncio.Lock(), asyncio.Lock()

    async def catch_up(self, deadline: Deadline) -> None:
        """Replay all that any instance acknowledged before this call. Callers that wait together share one read."""
        wanted = self._reads_started + 1
        async with self._reading:
            if self._reads_finished < wanted:
                self._reads_started += 1
                await self.topic.cluster.retrying(lambda: self._read_to_end(deadline), deadline, _RETRIABLE)
                self._reads_finished = self._reads_started

    async def change(self, decide: Callable[[State], Change], deadline: Deadline) -> Any:
        """Commit a decision and return its result. If another instance was faster, decide again on the new state."""
        async with self._writing:
            while deadline.remaining_ms():
                if not self._is_loaded:
                    await self.catch_up(deadline)
                result, records = decide(self.state)
                if not records:
                    return result
                if self._end is None:
                    await self.topic.create()
                    await self.catch_up(deadline)
                elif not self._is_topic_checked:
                    await self.topic.check_compacted()
                    self._is_topic_checked = True
                elif not await self._reserve_ids(self._end, records):
                    continue
                elif await self._commit(list(records), deadline):
                    return result
        raise failure(ErrorCode.REQUEST_TIMED_OUT, self.topic.name, "other changes came first")

    async def _reserve_ids(self, end: End, records: Sequence[Record]) -> bool:
        """Reserve the ids in `records`. Return False if they must be decided again, as they may be used already."""
        state, sequence = self.state, self._next_sequence
        if not (highest_id := highest_id_in(records)):
            return True
        floor = await self._reserved_ids.reserve(end.topic_id, highest_id)
        is_valid = self.state is state and self._next_sequence == sequence and floor <= state.id_floor
        self.state.id_floor = max(self.state.id_floor, floor)
        return is_valid

    async def _commit(self, records: list[Record], deadline: Deadline) -> bool:
        """Return whether `records` became the next batch. Only the log tells: a duplicate is acknowledged too."""
        state, sequence, self._next_batch = self.state, self._next_sequence, None
        is_sent = False

        async def attempt() -> bool:
            nonlocal is_sent
            error: KafkaError = failure(ErrorCode.OFFSET_NOT_AVAILABLE, self.topic.name)
            if self.state is state and (end := self._end) is not None:
                try:
                    # A broker that has forgotten the producer accepts any sequence. So connect, read, and only then
                    # send: in a pause after the read, the broker closes the idle connection before it forgets.
                    connection = await self.topic.connection_for_writes(end)
                    await self.catch_up(deadline)
                    if self.state is state and self._next_batch is None:
                        is_sent = True
                        await self.topic.append(connection, end, records, sequence)
                except KafkaError as refusal:
                    if refusal.code not in _RETRIABLE:
                        raise
                    error = refusal
            await self.catch_up(deadline)
            if self.state is state and self._next_batch is None:
                raise error
            if is_sent and self.state is not state:
                # Deciding again could apply the change twice, and so delete two "latest" versions.
                raise RegistryError(Code.TIMEOUT, "The topic had to be read again; the change may have taken effect")
            return self.state is state and self._next_batch == records

        return await self.topic.cluster.retrying(attempt, deadline, _RETRIABLE)

    async def _read_to_end(self, deadline: Deadline) -> None:
        end = await self.topic.end(deadline)
        if self._end is not None and (end is None or end.topic_id != self._end.topic_id):
            self._start_again("was deleted", keeps_ids=True)
        self._end = end
        while end is not None and self._offset != end.offset:
            if self._first_end_offset is None:
                self._first_end_offset = end.offset
            data = await self.topic.fetch(end, self._offset, self._epoch)
            if data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE and self._offset == 0:
                raise failure(data.error_code, self.topic.name, "its first records were deleted: restore a backup")
            has_diverged = data.diverging_epoch is not None and data.diverging_epoch.end_offset >= 0
            if has_diverged or data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                self._start_again("has lost records", keeps_ids=True)
                continue
            if data.error_code:
                raise failure(data.error_code, self.topic.name)
            assert isinstance(data.records, bytes | bytearray | memoryview | None), "decoded records are one buffer"
            if self._lacks_records(data.records or b"", self._first_end_offset, end.offset):
                self._start_again("was compacted before this instance read it", logging.INFO)
                # The retry asks for the end again, since compaction may have passed `end` too.
                raise failure(ErrorCode.OFFSET_NOT_AVAILABLE, self.topic.name)
            self._replay(data.records or b"")
            if not data.records or self._offset > end.offset:
                break
        was_loaded, self._is_loaded = self._is_loaded, True
        if end is not None and not was_loaded and self.state.highest_ids:
            # An earlier release, a restore or a mirror has reserved none of its ids. Reads do not depend on this.
            with suppress(KafkaError):
                await self._reserved_ids.reserve(end.topic_id, max(self.state.highest_ids.values()))

    def _lacks_records(self, batches: Buffer, first_end_offset: int, end_offset: int) -> bool:
        """Return whether compaction has removed a record that is newer than the first read. It may be a tombstone."""
        expected = max(self._offset, first_end_offset)
        for _, header in iterate_batches(batches):
            if header.next_offset > expected:
                if header.record_count < header.next_offset - expected:
                    return True
                expected = header.next_offset
        return not batches and expected < end_offset

    def _replay(self, batches: Buffer) -> None:
        for position, header in iterate_batches(batches):
            if not checksum_matches(batches, header, position):
                raise failure(ErrorCode.CORRUPT_MESSAGE, f"{self.topic.name} at offset {header.base_offset}")
            partition = TopicPartition(self.topic.name, 0)
            consumed = [] if header.is_control else read_records(partition, batches, header, position)
            records = [Record(each.key or b"", each.value) for each in consumed]
            for each, record in zip(consumed, records, strict=True):
                if each.offset >= self._offset and (reason := self.state.replay(record, each.timestamp)):
                    log.warning("the record at offset %d of %s is skipped: %s", each.offset, self.topic.name, reason)
            if header.producer_id == PRODUCER_ID:
                if header.base_sequence < self._next_sequence:
                    log.error(_OUTDATED, header.base_offset, self.topic.name)
                self._next_sequence = header.last_sequence + 1
                self._next_batch = records if self._next_batch is None else self._next_batch
            self._offset, self._epoch = header.next_offset, header.leader_epoch

    def _start_again(self, cause: str, level: int = logging.ERROR, *, keeps_ids: bool = False) -> None:
        log.log(level, "the topic %s %s: the registry forgets its schemas and reads them again", self.topic.name, cause)
        old, self.state = self.state, State(self.state.default_compatibility)
        # Clients keep the ids that they have got.
        self.state.id_floor = max((old.id_floor, *old.highest_ids.values())) if keeps_ids else old.id_floor
        self._offset, self._epoch, self._next_sequence, self._is_topic_checked = 0, -1, 0, False
        self._first_end_offset, self._is_loaded = None, False
