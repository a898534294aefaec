"""Tells whether an offset that the program stores is from a topic that was deleted and created again. No I/O.

Records have no topic id, which would cost time for each of them. Only a record of a new topic gets one, and only if
a deleted topic has had its offset too. A plain number cannot tell its topic, so in doubt it is not stored.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from client.consumer.record_reader import ConsumerRecord
from client.offsets import OffsetAndMetadata
from cluster.ids import ZERO_UUID, TopicPartition, Uuid

#: A partition may be assigned again while the program still has its records. So many of them are remembered.
_UNASSIGNED_MAX: Final = 1000
#: For so many deleted topics of one name, plain numbers are recognized.
_DELETED_MAX: Final = 20


class RecreatedRecord(ConsumerRecord[Any, Any]):
    """A record with the id of its topic. `_replace`, copying and pickling keep the id."""

    _topic_id: Uuid

    def _replace(self, **fields: Any) -> Self:
        changed = super()._replace(**fields)
        changed._topic_id = self._topic_id
        return changed

    __replace__ = _replace

    def __repr__(self) -> str:
        return repr(ConsumerRecord(*self))


class ConsumedOffsets(dict[TopicPartition, OffsetAndMetadata]):
    """The result of `consumed()`, which remembers the topic of each offset."""

    #: The program may change an entry, which then has no known topic.
    origins: Mapping[tuple[TopicPartition, int], Uuid] = {}


@dataclass(slots=True)
class _Reads:
    """One partition of one topic. All numbers are offsets to store, which are 1 above those of their records."""

    topic_id: Uuid
    #: The last stored offset, or a lower position from which records were read. A program stores its offsets in order.
    low: int
    high: int
    has_stored: bool = False
    #: `low` to `high` of the latest deleted topics, and the highest `high` of all.
    deleted: tuple[range, ...] = ()
    deleted_high: int = 0

    def recreated(self, topic_id: Uuid, low: int, high: int) -> "_Reads":
        deleted = (*self.deleted, range(self.low, self.high + 1))[-_DELETED_MAX:]
        return _Reads(topic_id, low, high, deleted=deleted, deleted_high=max(self.deleted_high, self.high))

    def may_be_deleted(self, offset: int) -> bool:
        """A program may repeat its last offset, which is that of a deleted topic until it has stored one here."""
        return any(offset in each and (offset > each.start or not self.has_stored) for each in self.deleted)


class OffsetOrigins:
    """`topic_of` and `on_stored` run in the program's thread, and all else on the event loop."""

    def __init__(self) -> None:
        self._reads: dict[tuple[str, int], _Reads] = {}

    def on_read(self, partition: TopicPartition, topic_id: Uuid, first_offset: int, position: int) -> bool:
        """Note records before they are returned. Return whether they need `with_topic_ids`."""
        reads = self._reads.get(partition) or _Reads(topic_id, first_offset, position)
        if ZERO_UUID not in (topic_id, reads.topic_id) and topic_id != reads.topic_id:
            reads = reads.recreated(topic_id, first_offset, position)
        elif topic_id != ZERO_UUID:
            reads.topic_id = topic_id
        reads.low, reads.high = min(reads.low, first_offset), max(reads.high, position)
        self._reads[partition] = reads
        return first_offset < reads.deleted_high

    def with_topic_ids(self, records: list[ConsumerRecord]) -> list[ConsumerRecord]:
        result: list[ConsumerRecord] = []
        for record in records:
            copy = tuple.__new__(RecreatedRecord, record)
            copy._topic_id = self._reads[record[:2]].topic_id
            result.append(copy)
        return result

    def topic_of(self, partition: TopicPartition, offset: int, handled: object, assumed: Uuid) -> Uuid | None:
        """Return the topic of an offset of `handled`, or None if that may be a deleted one.

        `assumed` is the topic of an offset that does not come from a record.
        """
        reads, known = self._reads.get(partition), ZERO_UUID
        if isinstance(handled, RecreatedRecord):
            known = getattr(handled, "_topic_id", ZERO_UUID)
        elif isinstance(handled, ConsumedOffsets):
            known = handled.origins.get((partition, offset), ZERO_UUID)
        if known != ZERO_UUID:
            return known
        if reads is None:
            return assumed
        if isinstance(handled, ConsumerRecord):
            return None if offset <= reads.deleted_high else reads.topic_id
        if reads.deleted and reads.may_be_deleted(offset):
            return None
        return reads.topic_id if reads.low <= offset <= reads.high else assumed

    def on_stored(self, partition: TopicPartition, offset: int, topic_id: Uuid) -> None:
        if (reads := self._reads.get(partition)) is not None and reads.topic_id == topic_id:
            reads.low, reads.has_stored = min(offset, reads.high), True

    def on_assigned(self, partitions: Collection[TopicPartition]) -> None:
        unassigned = [each for each in self._reads if each not in partitions]
        for partition in unassigned[:-_UNASSIGNED_MAX]:
            del self._reads[partition]
