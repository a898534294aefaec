"""Decides, for one attempt to repair a log, what takes the place of each unavailable offset."""

from typing import NamedTuple

from broker.log.catalog.entry import Span
from broker.log.partition_log import PartitionLog
from broker.log.storage.damage import Copy
from broker.maintenance.repair.replica_copies import History, ReplicaCopies
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition
from cluster.records.batch import checksum_matches, iterate_batches, stamp


class GivenUp(NamedTuple):
    """Offsets that become a gap."""

    next_offset: int


class Unavailable(NamedTuple):
    """Offsets that stay unavailable."""

    next_offset: int
    #: Whether all other replicas have responded that they have no intact copy either.
    is_lost: bool


Piece = Copy | GivenUp | Unavailable


def given_up_in(log: PartitionLog, spans: tuple[Span, ...]) -> list[Span]:
    """Return the parts of `spans` that are in `log`. After a truncation, the same offsets have another epoch."""
    own = ((span, log.epochs.spans(span.first_offset, min(span.next_offset, log.log_end_offset))) for span in spans)
    return [part for span, parts in own for part in parts if part.leader_epoch == span.leader_epoch]


class Sources:
    """The other replicas of `log`. Call `ask` first."""

    def __init__(
        self,
        broker_id: int,
        log: PartitionLog,
        key: TopicIdPartition,
        copies: ReplicaCopies,
    ) -> None:
        self._broker_id = broker_id
        self._log = log
        self._key = key
        self._copies = copies
        #: The replicas that have responded, in the order in which to ask them, and the others.
        self.histories: dict[int, History] = {}
        self.silent: list[int] = []

    async def ask(self, brokers: list[int]) -> None:
        for broker in brokers:
            if (history := await self._history(broker)) is None:
                self.silent.append(broker)
            else:
                self.histories[broker] = history

    async def _history(self, broker: int) -> History | None:
        return await self._copies.request_history(broker, self._key)

    def compatible(self, offset: int) -> list[int]:
        """Return the replicas whose batches from `offset` on may stand among this log's. See `Purge`."""
        own, first = self._log.purge.offset, max(offset, self._log.log_start_offset)
        purges = {broker: history.purge.offset for broker, history in self.histories.items()}
        return [broker for broker, other in purges.items() if other == own or max(own, other) <= first]

    def own_tail_start(self, broker: int) -> int:
        """Return the offset from which on this log keeps its batches if it takes all earlier ones from `broker`.

        That replica lacks the tail, because it lags or because one of the logs has diverged.
        """
        log, history = self._log, self.histories[broker]
        offset = self._common_end(history)
        # A later leader's records replace this log's tail, so that replica may have been compacted with them.
        is_later = any(span.leader_epoch > log.latest_epoch for span in history.spans)
        may_keep = log.purge.offset <= offset and (history.purge.offset <= offset or is_later)
        return offset if may_keep else log.log_end_offset

    async def are_unchanged(self, brokers: set[int], first_offset: int) -> bool:
        """Return whether none of `brokers` has removed tombstones from `first_offset` on since this attempt began."""
        for broker in sorted(brokers):
            history = await self._history(broker)
            if history is None or (
                history.purge != self.histories[broker].purge and history.purge.offset > first_offset
            ):
                return False
        return True

    async def piece(self, first_offset: int, next_offset: int, brokers: list[int]) -> tuple[Piece, int | None]:
        """Return the first piece of these offsets, and which of `brokers` has sent it.

        A piece begins at the log start offset if that is higher, or with the batch that contains it.
        """
        log = self._log
        offset = max(first_offset, log.log_start_offset)
        given_up = given_up_in(log, log.given_up)
        ends = [next_offset, *(span.first_offset for span in given_up)]
        is_lost, is_first_to_give_up = not self.silent and len(brokers) == len(self.histories), True
        for broker in brokers:
            end_offset = min(next_offset, self._common_end(self.histories[broker]))
            ends.append(self.histories[broker].start_offset)
            copy = Copy(b"", offset)
            if offset < end_offset:
                response = await self._copies.request(broker, self._key, offset, end_offset)
                checked = None if response is None else self._checked(response, first_offset, end_offset)
                is_lost &= checked is not None
                copy = checked or copy
            if copy.next_offset > offset:
                return copy, broker
            ends.append(copy.damaged_until)
            # One replica decides how transactions end, and the others copy its markers.
            is_first_to_give_up &= not (broker < self._broker_id and copy.damaged_until > offset)
        for span in given_up:
            if span.first_offset <= offset < span.next_offset and is_first_to_give_up:
                return GivenUp(min(span.next_offset, next_offset)), None
        return Unavailable(min((end for end in ends if end > offset), default=next_offset), is_lost), None

    def _common_end(self, history: History) -> int:
        """Return the offset below which another log has the same records: both have those of one leader (KIP-101)."""
        log = self._log
        own = {
            span.leader_epoch: span.next_offset for span in log.epochs.spans(log.log_start_offset, log.log_end_offset)
        }
        return max((min(span.next_offset, own.get(span.leader_epoch, 0)) for span in history.spans), default=0)

    def _checked(self, copy: Copy, offset: int, end_offset: int) -> Copy | None:
        """Return `copy`, or None unless its batches are intact, in order and within these offsets."""
        batches = bytearray(copy.batches)
        try:
            for position, header in iterate_batches(copy.batches):
                is_in_place = offset <= header.base_offset <= header.last_offset < copy.next_offset
                if not (is_in_place and checksum_matches(batches, header, position)):
                    return None
                if not self._log.epochs.wrote(header):
                    # A log that was fetched after compaction knows an epoch only from its first remaining batch on.
                    stamp(batches, header.base_offset, self._log.epochs.epoch_of(header.last_offset), position)
                offset = header.next_offset
        except KafkaError:
            return None
        return copy._replace(batches=bytes(batches)) if copy.next_offset <= end_offset else None
