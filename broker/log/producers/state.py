"""The producer state of one log: duplicates, sequence gaps, fenced epochs and open transactions.

It decides whether a batch continues its producer's sequence, and tracks the last stable offset. No I/O. The state
always equals the result of replaying the log. Source: KIP-98, KIP-360 (no state: any sequence), KIP-890 (verified
transactions).
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from broker.clocks import AgreedTime
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import NO_PRODUCER_EPOCH, NO_SEQUENCE, NO_TIMESTAMP, TRANSACTIONAL_BIT, BatchHeader
from cluster.records.record import ControlType, EndTxnMarker

#: How many of a producer's last batches are recognized as duplicates. Clients have at most five in flight.
WINDOW: Final = 5
#: Producers tracked per partition. Beyond this, the longest idle one is dropped as if it had expired.
PRODUCERS_MAX: Final = 100_000
NO_TXN: Final = -1
NO_COORDINATOR_EPOCH: Final = -1
SEQUENCE_MASK: Final = 0x7FFFFFFF
#: The highest producer epoch.
_EPOCH_MAX: Final = 0x7FFF
#: The transaction version in which every transaction bumps the producer epoch.
_VERSION_WITH_EPOCHS: Final = 2


class ProducerBatch(NamedTuple):
    """A batch that was appended. Sequences wrap from 2^31 - 1 to 0."""

    last_sequence: int
    last_offset: int
    #: Last offset minus first offset.
    offset_delta: int
    #: The batch's largest timestamp.
    timestamp: int

    @property
    def first_sequence(self) -> int:
        return (self.last_sequence - self.offset_delta) & SEQUENCE_MASK

    @property
    def first_offset(self) -> int:
        return self.last_offset - self.offset_delta


@dataclass(slots=True)
class ProducerEntry:
    """One producer. `batches` holds up to five, oldest first, all of `epoch`."""

    epoch: int = NO_PRODUCER_EPOCH
    batches: list[ProducerBatch] = field(default_factory=list)
    coordinator_epoch: int = NO_COORDINATOR_EPOCH
    last_timestamp: int = NO_TIMESTAMP
    #: First offset of the open transaction, or -1.
    txn_first_offset: int = NO_TXN

    @property
    def last_sequence(self) -> int:
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE


class CompletedTxn(NamedTuple):
    """A transaction that a marker at `last_offset` ended."""

    producer_id: int
    first_offset: int
    last_offset: int
    aborted: bool


class ProducerStates:
    """Every producer of one partition, by id."""

    def __init__(self, entries: Iterable[tuple[int, ProducerEntry]] = ()) -> None:
        #: Ordered by last use, the least recent first.
        self.entries: dict[int, ProducerEntry] = dict(entries)
        #: First offset of every open transaction -> producer id, in ascending order.
        self._open: dict[int, int] = {}
        #: Ended transactions whose marker may still be above the high watermark, by first offset.
        self._unreplicated: dict[int, CompletedTxn] = {}
        #: The epoch of each producer whose transaction is being verified. This is not derived from the log.
        self._verifying: dict[int, int] = {}
        for first_offset, producer_id in sorted(
            (entry.txn_first_offset, producer_id)
            for producer_id, entry in self.entries.items()
            if entry.txn_first_offset != NO_TXN
        ):
            self._open[first_offset] = producer_id

    # --- Before the append

    def find_duplicate(self, header: BatchHeader) -> ProducerBatch | None:
        """The batch among the last five of this producer and epoch with the same first and last sequence."""
        entry = self.entries.get(header.producer_id)
        if entry is None or entry.epoch != header.producer_epoch:
            return None
        last_sequence = header.last_sequence
        for recent in entry.batches:
            if recent.last_sequence == last_sequence and recent.first_sequence == header.base_sequence:
                return recent
        return None

    def next_sequence(self, producer_id: int, epoch: int) -> int | None:
        """Return the expected next sequence number, or None if this producer and epoch are unknown."""
        entry = self.entries.get(producer_id)
        if entry is None or entry.epoch != epoch or not entry.batches:
            return None
        return (entry.last_sequence + 1) & SEQUENCE_MASK

    def is_ahead(self, header: BatchHeader) -> bool:
        """Return whether a sequence before this batch's is unknown here."""
        entry, sequence = self.entries.get(header.producer_id), header.base_sequence
        if entry is None or entry.epoch != header.producer_epoch or not entry.batches:
            return sequence != 0
        expected = (entry.batches[-1].last_sequence + 1) & SEQUENCE_MASK
        return sequence != expected and is_after(sequence, expected)

    def check(self, header: BatchHeader, *, transaction_verified: bool) -> None:
        """Raise a KafkaError if a client's batch, which is not a duplicate, must be rejected.

        `transaction_verified` says that the coordinator has just confirmed this partition as part of the transaction.
        """
        entry = self.entries.get(header.producer_id)
        if entry is not None:
            self._check_sequence(entry, header)
        if header.attributes & TRANSACTIONAL_BIT:
            if not transaction_verified and not self.is_in_transaction(header.producer_id, header.producer_epoch):
                raise KafkaError(
                    ErrorCode.INVALID_TXN_STATE,
                    f"producer {header.producer_id} has no verified transaction on this partition",
                )
        elif entry is not None and entry.txn_first_offset != NO_TXN:
            raise KafkaError(
                ErrorCode.INVALID_TXN_STATE,
                f"producer {header.producer_id} sends a batch outside of its open transaction",
            )

    def _check_sequence(self, entry: ProducerEntry, header: BatchHeader) -> None:
        if header.producer_epoch < entry.epoch:
            raise _fenced(header.producer_id, header.producer_epoch, entry)
        if header.producer_epoch != entry.epoch:
            if header.base_sequence != 0 and entry.epoch != NO_PRODUCER_EPOCH:
                raise KafkaError(
                    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
                    f"producer {header.producer_id} starts epoch {header.producer_epoch} "
                    f"with sequence {header.base_sequence}, not 0",
                )
            return
        expected = (entry.last_sequence + 1) & SEQUENCE_MASK
        if header.base_sequence != expected:
            raise KafkaError(
                ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
                f"producer {header.producer_id} sends sequence {header.base_sequence}, expected {expected}",
            )

    def check_epoch(self, producer_id: int, producer_epoch: int) -> None:
        """Raise INVALID_PRODUCER_EPOCH if a later epoch of the producer has written here."""
        entry = self.entries.get(producer_id)
        if entry is not None and producer_epoch < entry.epoch:
            raise _fenced(producer_id, producer_epoch, entry)

    def check_marker(
        self, producer_id: int, producer_epoch: int, coordinator_epoch: int, *, transaction_version: int = 0
    ) -> None:
        """Raise a KafkaError if a marker has a stale producer epoch or coordinator epoch.

        From transactions version 2 on, a marker's epoch is above that of its data. A marker with the epoch of the open
        transaction therefore belongs to the previous one (KIP-1228). If no transaction is open it is a harmless retry.
        """
        entry = self.entries.get(producer_id)
        if entry is None:
            return
        is_late = (
            transaction_version >= _VERSION_WITH_EPOCHS
            and producer_epoch == entry.epoch != _EPOCH_MAX
            and entry.txn_first_offset != NO_TXN
        )
        if producer_epoch < entry.epoch or is_late:
            raise _fenced(producer_id, producer_epoch, entry)
        if coordinator_epoch < entry.coordinator_epoch:
            raise KafkaError(
                ErrorCode.TRANSACTION_COORDINATOR_FENCED,
                f"coordinator epoch {coordinator_epoch} is older than {entry.coordinator_epoch}",
            )

    def is_in_transaction(self, producer_id: int, producer_epoch: int) -> bool:
        """Return whether the producer has an open transaction here that began in this epoch."""
        entry = self.entries.get(producer_id)
        return entry is not None and entry.txn_first_offset != NO_TXN and entry.epoch == producer_epoch

    def abandoned_transaction(self, producer_id: int, producer_epoch: int) -> ProducerEntry | None:
        """Return the producer if it has an open transaction here that began before `producer_epoch`.

        A coordinator ends a transaction before the next epoch can begin one. So the coordinator's records or the
        marker were lost, as in a power cut without `flush.messages=1`, and the transaction must be aborted.
        """
        entry = self.entries.get(producer_id)
        return (
            entry if entry is not None and entry.txn_first_offset != NO_TXN and entry.epoch < producer_epoch else None
        )

    # --- Verification with the transaction coordinator (KIP-890)

    def begin_verification(self, producer_id: int, producer_epoch: int) -> None:
        """Record that a verification request is being sent."""
        self._verifying[producer_id] = producer_epoch

    def is_verification_valid(self, producer_id: int, producer_epoch: int) -> bool:
        """Return whether the verification is still valid. A marker invalidates it, as it may end the transaction."""
        return self._verifying.get(producer_id) == producer_epoch

    def end_verification(self, producer_id: int) -> None:
        """Record that the verification has finished."""
        self._verifying.pop(producer_id, None)

    # --- After the append, and on replay

    def update(self, header: BatchHeader, base_offset: int) -> None:
        """Apply a data batch that is in the log at `base_offset`. Batches without a producer id are ignored."""
        producer_id, delta = header.producer_id, header.last_offset_delta
        if producer_id < 0:
            return
        entry = self._entry_for(producer_id, header.producer_epoch)
        timestamp = entry.last_timestamp = header.latest_timestamp
        batches = entry.batches
        batches.append(ProducerBatch(header.last_sequence, base_offset + delta, delta, timestamp))
        if len(batches) > WINDOW:
            del batches[0]
        if header.attributes & TRANSACTIONAL_BIT and entry.txn_first_offset == NO_TXN:
            entry.txn_first_offset = base_offset
            self._open[base_offset] = producer_id

    def end_transaction(self, header: BatchHeader, marker: EndTxnMarker, offset: int) -> CompletedTxn | None:
        """Apply a marker that is in the log at `offset`. Return the transaction that it ended, if one was open."""
        self._verifying.pop(header.producer_id, None)
        entry = self._entry_for(header.producer_id, header.producer_epoch)
        entry.coordinator_epoch = marker.coordinator_epoch
        entry.last_timestamp = header.latest_timestamp
        if entry.txn_first_offset == NO_TXN:
            return None
        aborted = marker.control_type is ControlType.ABORT
        completed = CompletedTxn(header.producer_id, entry.txn_first_offset, offset, aborted)
        del self._open[entry.txn_first_offset]
        entry.txn_first_offset = NO_TXN
        self._unreplicated[completed.first_offset] = completed
        return completed

    def _entry_for(self, producer_id: int, epoch: int) -> ProducerEntry:
        entry = self.entries.pop(producer_id, None)
        if entry is None:
            entry = ProducerEntry(epoch)
            if len(self.entries) >= PRODUCERS_MAX:
                self._evict_oldest()
        elif entry.epoch != epoch:
            entry.epoch = epoch
            entry.batches.clear()
        self.entries[producer_id] = entry
        return entry

    def _evict_oldest(self) -> None:
        for producer_id, entry in self.entries.items():
            if entry.txn_first_offset == NO_TXN:
                del self.entries[producer_id]
                return

    # --- The last stable offset

    def unstable_transactions(self) -> list[tuple[int, int]]:
        """Return (first offset, producer id) of each transaction whose end is not replicated, in ascending order."""
        return sorted([*self._open.items(), *((first, each.producer_id) for first, each in self._unreplicated.items())])

    @property
    def first_unstable_offset(self) -> int | None:
        """The lowest offset whose transaction is open, or ended above the high watermark; None without one."""
        first_open = next(iter(self._open), None)
        first_unreplicated = min(self._unreplicated, default=None)
        if first_open is None or (first_unreplicated is not None and first_unreplicated < first_open):
            return first_unreplicated
        return first_open

    def last_stable_offset_after(self, completed: CompletedTxn) -> int:
        """Return the last stable offset once `completed` is replicated: the start of the next open transaction."""
        return next(iter(self._open), completed.last_offset + 1)

    def on_high_watermark(self, high_watermark: int) -> None:
        """Markers below `high_watermark` are replicated."""
        if self._unreplicated:
            self._unreplicated = {
                first: completed
                for first, completed in self._unreplicated.items()
                if completed.last_offset >= high_watermark
            }

    # --- Expiration

    def remove_expired(
        self,
        time: AgreedTime,
        expiration_ms: int,
        stored_ms: Callable[[int], int | None],
        among: Iterable[int] | None = None,
    ) -> int:
        """Drop the producers that have been idle for `expiration_ms`, and return their number.

        `stored_ms` is that of the log. `among` limits the check to these producer ids.
        """
        since_ms, entries = time.earliest_ms - expiration_ms, self.entries
        checked = entries if among is None else filter(entries.__contains__, among)
        expired = [each for each in checked if _is_idle(entries[each], since_ms, time, stored_ms)]
        for producer_id in expired:
            del self.entries[producer_id]
        return len(expired)

    def forget_copied(self, end_offset: int, next_producer_id: int) -> None:
        """Drop what the batches below `end_offset`, which are those of another cluster, say about their producers.

        A producer of this cluster with an id below `next_producer_id` would otherwise inherit the epoch and the
        sequences of a stranger. A replay brings that state back, so every new leader calls this.
        """
        for producer_id, entry in list(self.entries.items()):
            if producer_id < next_producer_id:
                entry.batches = [each for each in entry.batches if each.last_offset >= end_offset]
                # The offset of the last marker is unknown, so its epoch may be that of the other cluster.
                entry.coordinator_epoch = min(entry.coordinator_epoch, 0)
                if not entry.batches and entry.txn_first_offset == NO_TXN:
                    del self.entries[producer_id]

    def before(self, offset: int, count_max: int) -> "ProducerStates":
        """Return the batches below `offset` that the most recent producers may still retry.

        Applying the log from `offset` on to the result gives this state again, as far as those producers go.
        """
        earlier = [item for item in self.entries.items() if item[1].batches and item[1].batches[0].last_offset < offset]
        return ProducerStates(
            (
                producer_id,
                replace(
                    entry,
                    batches=[each for each in entry.batches if each.last_offset < offset],
                    txn_first_offset=NO_TXN,
                ),
            )
            for producer_id, entry in earlier[-count_max:]
        )

    def is_unaffected_from(self, offset: int) -> bool:
        """Return whether truncating the log to `offset` would leave the producer state unchanged."""
        if any(completed.last_offset >= offset for completed in self._unreplicated.values()):
            return False
        return all(
            entry.coordinator_epoch == NO_COORDINATOR_EPOCH
            and (not entry.batches or entry.batches[-1].last_offset < offset)
            for entry in self.entries.values()
        )


def is_after(sequence: int, other: int) -> bool:
    """Compare two sequence numbers, allowing for wraparound."""
    return 0 < (sequence - other) & SEQUENCE_MASK <= SEQUENCE_MASK // 2


def _is_idle(entry: ProducerEntry, since_ms: int, time: AgreedTime, stored_ms: Callable[[int], int | None]) -> bool:
    if entry.txn_first_offset != NO_TXN:
        return False
    # The last batch of a transactional producer is a marker, which has a broker's timestamp.
    if entry.coordinator_epoch != NO_COORDINATOR_EPOCH and entry.last_timestamp > since_ms:
        return False
    if not entry.batches:
        return entry.last_timestamp <= since_ms
    return time.idle_since(entry.last_timestamp, stored_ms(entry.batches[-1].last_offset)) <= since_ms


def _fenced(producer_id: int, producer_epoch: int, entry: ProducerEntry) -> KafkaError:
    return KafkaError(
        ErrorCode.INVALID_PRODUCER_EPOCH,
        f"producer {producer_id} has epoch {entry.epoch} here, so epoch {producer_epoch} is stale",
    )
