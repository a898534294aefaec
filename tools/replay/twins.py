"""Finds the dead letters of a record that failed in several groups, for which one copy for all groups is enough."""

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition
from tools.replay.dead_letters import DeadLetter
from tools.replay.ledger import Sending

#: A dead letter's partition and offset.
_Place = tuple[int, int]


class Twins:
    """The first dead letter of a record is sent. The first ones of other groups are its twins, and only get entries."""

    def __init__(self) -> None:
        self._firsts: dict[tuple[TopicPartition, int, int], tuple[_Place, list[str]]] = {}
        self._by_first: dict[_Place, list[Sending]] = {}
        self._places: set[_Place] = set()

    def __len__(self) -> int:
        return len(self._places)

    def __contains__(self, record: ConsumerRecord) -> bool:
        return (record.partition, record.offset) in self._places

    def add(self, sending: Sending, letter: DeadLetter, content: ConsumerRecord) -> None:
        """`content` has the key and the value that would be sent."""
        if letter.offset < 0 or letter.origin.partition < 0:
            return
        record, group = sending.record, letter.reading_group
        place = record.partition, record.offset
        # The offsets of a topic that was created again are those of other records.
        original = letter.origin, letter.offset, hash((content.key, content.value))
        first, groups = self._firsts.setdefault(original, (place, [group]))
        if group not in groups:
            groups.append(group)
            bare = record._replace(key=None, value=None, headers=())
            self._by_first.setdefault(first, []).append(Sending(bare, sending.destination, is_return=True))
            self._places.add(place)

    def of(self, record: ConsumerRecord) -> list[Sending]:
        return self._by_first.get((record.partition, record.offset), [])
