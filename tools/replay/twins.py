"""Finds the dead letters of one record, from several groups or from a restart, for which one copy is enough."""

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition
from tools.replay.dead_letters import DeadLetter
from tools.replay.ledger import Sending

#: A dead letter's partition and offset.
_Place = tuple[int, int]
#: A record's partition and offset, and the group that its copy is for.
_Original = tuple[TopicPartition, int, str]


class Twins:
    """The first dead letter of a record is sent. The others are its twins, and only get entries."""

    def __init__(self, *, is_for_all_groups: bool) -> None:
        self._is_for_all_groups = is_for_all_groups
        #: The hashes of the surveyed originals, until one repeats. Only then is a further read worth its time.
        self._surveyed: set[int] = set()
        self.may_exist = False
        self._firsts: dict[tuple[_Original, int], _Place] = {}
        self._by_first: dict[_Place, list[Sending]] = {}
        self._places: set[_Place] = set()

    def __len__(self) -> int:
        return len(self._places)

    def __contains__(self, record: ConsumerRecord) -> bool:
        return (record.partition, record.offset) in self._places

    def on_surveyed(self, letter: DeadLetter) -> None:
        if not self.may_exist and (original := self._original_of(letter)) is not None:
            self.may_exist = hash(original) in self._surveyed
            self._surveyed.add(hash(original))

    def _original_of(self, letter: DeadLetter) -> _Original | None:
        if letter.offset < 0 or letter.origin.partition < 0:
            return None
        return letter.origin, letter.offset, "" if self._is_for_all_groups else letter.reading_group

    def add(self, sending: Sending, letter: DeadLetter, content: ConsumerRecord) -> None:
        """`content` has the key and the value that would be sent."""
        if (original := self._original_of(letter)) is None:
            return
        record = sending.record
        place = record.partition, record.offset
        # The offsets of a topic that was created again are those of other records.
        if (first := self._firsts.setdefault((original, hash((content.key, content.value))), place)) != place:
            bare = record._replace(key=None, value=None, headers=())
            self._by_first.setdefault(first, []).append(Sending(bare, sending.destination, is_return=True))
            self._places.add(place)

    def of(self, record: ConsumerRecord) -> list[Sending]:
        return self._by_first.get((record.partition, record.offset), [])
