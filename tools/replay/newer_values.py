"""Finds the records that would replace a newer value of their key in a compacted destination. No I/O."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from client.consumer.record_reader import ConsumerRecord
from cluster.ids import TopicPartition
from tools.replay.dead_letters import DeadLetter
from tools.replay.plan import Kind


class Candidate(NamedTuple):
    """A record that waits."""

    #: Its partition and offset in the source.
    place: tuple[int, int]
    kind: Kind
    timestamp: int
    value_hash: int
    #: For a dead letter that returns to a known offset of its origin, that partition and offset.
    original: tuple[int, int] | None


class _Latest(NamedTuple):
    offset: int
    timestamp: int
    value_hash: int


class NewerValues:
    """For one destination. Add the source's records, and then the destination's. Only hashes are kept."""

    def __init__(self, destination: str) -> None:
        self._destination = destination
        self._waiting: dict[int, list[Candidate]] = {}
        #: The keys with values that earlier runs have copied. Those have the time of the copy, and are not newer.
        self._copied: set[int] = set()
        #: By key and partition.
        self._latest: dict[int, dict[int, _Latest]] = {}
        #: The keys that have another value beyond the last stable offset.
        self._unstable: set[int] = set()

    @property
    def has_candidates(self) -> bool:
        return bool(self._waiting)

    def add_waiting(self, content: ConsumerRecord, kind: Kind, returning: DeadLetter | None) -> None:
        if content.key is None:
            return
        original = None
        if returning is not None and returning.offset >= 0 and returning.origin.partition >= 0:
            original = returning.origin.partition, returning.offset
        candidate = Candidate(
            (content.partition, content.offset), kind, content.timestamp, hash(content.value), original
        )
        self._waiting.setdefault(hash(content.key), []).append(candidate)

    def add_copied(self, content: ConsumerRecord) -> None:
        """Take a record that was copied before, and that precedes the waiting records of its key."""
        if hash(content.key) not in self._waiting:
            self._copied.add(hash((hash(content.key), hash(content.value))))

    def add_stored(self, record: ConsumerRecord) -> None:
        if (key := hash(record.key)) in self._waiting:
            latest = _Latest(record.offset, record.timestamp, hash(record.value))
            self._latest.setdefault(key, {})[record.partition] = latest

    def add_unstable(self, record: ConsumerRecord) -> None:
        """Take a record beyond the last stable offset. A killed replay leaves its own copies there."""
        candidates, value_hash = self._waiting.get(key := hash(record.key)), hash(record.value)
        if candidates and all(each.value_hash != value_hash for each in candidates):
            self._unstable.add(key)

    def candidates(self) -> Iterator[Candidate]:
        return (each for candidates in self._waiting.values() for each in candidates)

    def unstable(self) -> Iterator[Candidate]:
        """Return the records whose keys may have a newer value once the open transactions have ended."""
        return (each for key in self._unstable for each in self._waiting[key])

    def superseded(self, starts: Mapping[TopicPartition, int]) -> Iterator[Candidate]:
        """`starts` are the destination's first offsets."""
        for key, candidates in self._waiting.items():
            yield from (each for each in candidates if self._is_superseded(key, each, starts))

    def _is_superseded(self, key: int, candidate: Candidate, starts: Mapping[TopicPartition, int]) -> bool:
        stored = self._latest.get(key, {})
        if candidate.original is not None:
            number, offset = candidate.original
            if (own := stored.get(number)) is None:
                # Compaction has removed the original and its tombstone, unless retention has removed the original.
                return bool(stored) or offset >= starts.get(TopicPartition(self._destination, number), offset + 1)
            if own.offset != offset and own.value_hash != candidate.value_hash:
                return True
            return any(each.timestamp > own.timestamp and each.value_hash != own.value_hash for each in stored.values())
        return any(
            each.timestamp > candidate.timestamp
            and each.value_hash != candidate.value_hash
            and hash((key, each.value_hash)) not in self._copied
            for each in stored.values()
        )
