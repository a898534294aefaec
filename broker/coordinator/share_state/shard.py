"""The state of one partition of `__share_group_state`: the latest snapshot of each of its share partitions. No I/O.

Two epochs fence writers. The leader epoch rejects a deposed partition leader, once its successor has read the state.
The state epoch rejects a leader that has not noticed that an operator has set the start offset. A group that is
deleted and created again repeats the state epochs, so the time of the state's creation is checked too.

Differs from Kafka, which writes updates between snapshots and prunes the log behind them: the topic is compacted. A
snapshot holds only the records in flight, so it is usually as small as an update, and every write is one. While many
jobs wait for retries, a write stores only its changes, until those are as large as a snapshot or five seconds old. A
snapshot without its changes is an earlier state, from which some records are delivered again and none is lost.
Source: KIP-932.
"""

from collections.abc import Collection, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from broker.coordinator.effects import Effects, Now, Record, Reply, Waiter
from broker.coordinator.open_transactions import Producer
from broker.coordinator.share_state.batches import with_changes
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid, format_uuid
from cluster.metadata.image import MetadataImage
from cluster.wire.codec import decode_versioned, encode_versioned, peek_version
from cluster.wire.messages.share_records import ShareChangesKey, ShareSnapshotKey, ShareSnapshotValue
from cluster.wire.messages.share_state import (
    NO_START_OFFSET,
    DeliveryState,
    InitializeStatePartition,
    ReadStatePartition,
    ReadStateResult,
    StateBatch,
    StateResult,
    SummaryResult,
    WriteStatePartition,
)

#: The most state batches of one share partition. Its snapshot then still fits in a record batch of 1 MB.
BATCHES_MAX: Final = 30_000
#: An epoch that a request does not want checked.
_NO_EPOCH: Final = -1
_GROUP_ID_BYTES_MAX: Final = 2**15 - 1
#: A record's key and other fields take about as many bytes as so many batches.
_RECORD_BATCHES: Final = 8
#: A state with fewer batches is always stored whole.
_LARGE_BATCHES: Final = 64
#: Deleting a state takes a tombstone for each record of changes. These limits keep them in one record batch.
_CHANGES_MAX: Final = 256
_CHANGES_GROUP_ID_CHARS_MAX: Final = 255
_SNAPSHOT_DELAY_MS: Final = 5000


class SharePartitionKey(NamedTuple):
    """A share partition: one partition of a topic, as one share group reads it."""

    group_id: str
    topic_id: Uuid
    partition: int

    def __str__(self) -> str:
        """Return the key by which its coordinator is found."""
        return f"{self.group_id}:{format_uuid(self.topic_id)}:{self.partition}"


@dataclass(slots=True)
class ShareStateContext:
    """See `coordinator.shard.Context`."""

    image: MetadataImage = field(default_factory=MetadataImage)


@dataclass(slots=True)
class _Changes:
    """The records of changes since a share partition's snapshot."""

    snapshot_due_ms: int
    record_count: int = 0
    #: Their size, in batches.
    size: int = 0


class ShareStateShard:
    """Implements `coordinator.shard.Shard`. Its request methods raise KafkaError."""

    def __init__(self, context: ShareStateContext) -> None:
        self._context = context
        self._snapshots: dict[SharePartitionKey, ShareSnapshotValue] = {}
        #: In the order in which their snapshots are due.
        self._changes: dict[SharePartitionKey, _Changes] = {}
        #: How many keys of changes the log may have for each share partition.
        self._changes_key_counts: dict[SharePartitionKey, int] = {}
        #: The share partitions that were loaded without a start offset. The log may have lost a later record with one.
        self._loaded_unstarted: set[SharePartitionKey] = set()
        #: The share partitions with dead letters that are not written yet.
        self.archiving: set[SharePartitionKey] = set()
        #: How many unfinished offsets retention has removed, and the wall time at which it last did.
        self.expired: dict[SharePartitionKey, tuple[int, int]] = {}

    @property
    def next_deadline_ms(self) -> int | None:
        return next((each.snapshot_due_ms for each in self._changes.values()), None)

    @property
    def partition_count(self) -> int:
        return len(self._snapshots)

    def start_offsets(self) -> list[tuple[SharePartitionKey, int]]:
        return [(key, it.start_offset) for key, it in self._snapshots.items() if it.start_offset != NO_START_OFFSET]

    def __str__(self) -> str:
        return f"{len(self._snapshots)} share partitions"

    def replay(self, key: bytes, value: bytes | None, transaction: Producer | None = None) -> None:
        if peek_version(key) in ShareChangesKey.versions and value is not None:
            self._replay_changes(decode_versioned(ShareChangesKey, key), decode_versioned(ShareSnapshotValue, value))
        if peek_version(key) not in ShareSnapshotKey.versions:
            return
        parsed = decode_versioned(ShareSnapshotKey, key)
        share_key = SharePartitionKey(parsed.group_id, parsed.topic_id, parsed.partition)
        self._changes.pop(share_key, None)
        if value is None:
            self._changes_key_counts.pop(share_key, None)
        self._set(share_key, None if value is None else decode_versioned(ShareSnapshotValue, value))

    def _replay_changes(self, parsed: ShareChangesKey, state: ShareSnapshotValue) -> None:
        key = SharePartitionKey(parsed.group_id, parsed.topic_id, parsed.partition)
        self._changes_key_counts[key] = max(self._changes_key_counts.get(key, 0), parsed.number + 1)
        old = self._snapshots.get(key)
        if old and (old.snapshot_epoch, old.create_timestamp) == (state.snapshot_epoch, state.create_timestamp):
            state.state_batches = with_changes(old.state_batches, state.state_batches, state.start_offset)
            self._set(key, state)
            self._changes[key] = _Changes(snapshot_due_ms=0, record_count=_CHANGES_MAX)

    def end_transaction(self, producer: Producer, *, committed: bool) -> None:
        """Do nothing: this topic has no transactions."""

    def on_loaded(self, now: Now) -> Iterator[Effects]:
        self._loaded_unstarted = {key for key, it in self._snapshots.items() if it.start_offset == NO_START_OFFSET}
        return self.on_image(now, ())

    def unload(self, code: ErrorCode) -> None:
        """Do nothing: no request waits in this shard."""

    def on_time(self, now: Now) -> Iterator[Effects]:
        """Store one snapshot that is due."""
        key = next(iter(self._changes), None)
        if key is not None and self._changes[key].snapshot_due_ms <= now.monotonic_ms:
            old = self._snapshots[key]
            yield Effects(records=[self._store(key, _successor(old, now, old.leader_epoch))])

    def on_image(self, now: Now, deleted_topics: Collection[str]) -> Iterator[Effects]:
        """Delete the state of topics that no longer exist."""
        for key in [key for key in self._snapshots if key.topic_id not in self._context.image.topics]:
            yield Effects(records=self._delete(key))

    # Requests.

    def initialize(
        self, now: Now, key: SharePartitionKey, request: InitializeStatePartition, waiter: Waiter
    ) -> Effects:
        """Create the state, or replace it with a new start offset.

        Differs from Kafka: a repeated request, or one without a start offset, keeps the existing state. A retry that
        arrives late would otherwise erase the group's progress.
        """
        old = self._find(key)
        effects = Effects(replies=[Reply(waiter, StateResult(partition=key.partition))])
        if old is not None:
            if request.start_offset == NO_START_OFFSET or request.state_epoch == old.state_epoch:
                return effects
            _check_state_epoch(old, request.state_epoch)
        snapshot = ShareSnapshotValue(
            snapshot_epoch=0 if old is None else _next_snapshot_epoch(old),
            state_epoch=request.state_epoch,
            leader_epoch=0 if old is None else old.leader_epoch,
            start_offset=request.start_offset,
            delivery_complete_count=-1 if request.start_offset == NO_START_OFFSET else 0,
            create_timestamp=now.wall_ms,
            write_timestamp=now.wall_ms,
            # A start offset beyond the end describes no record, so no truncation concerns it.
            written_epoch=request.leader_epoch if request.start_offset <= request.high_watermark else _NO_EPOCH,
            subscribed_offset=request.high_watermark if request.start_offset == NO_START_OFFSET else -1,
        )
        self._loaded_unstarted.discard(key)
        effects.records.append(self._store(key, snapshot))
        return effects

    def read(self, now: Now, key: SharePartitionKey, request: ReadStatePartition, waiter: Waiter) -> Effects:
        """Reply with the state, and fence the leaders before the one that reads it."""
        snapshot = self._get(key, request.leader_epoch)
        result = ReadStateResult(
            partition=key.partition,
            state_epoch=snapshot.state_epoch,
            start_offset=snapshot.start_offset,
            state_batches=snapshot.state_batches,
            given_up_count=snapshot.given_up_count,
            expired_count=snapshot.expired_count,
            create_timestamp=snapshot.create_timestamp,
            written_epoch=snapshot.written_epoch,
            subscribed_offset=snapshot.subscribed_offset if key in self._loaded_unstarted else -1,
        )
        effects = Effects(replies=[Reply(waiter, result)])
        if request.leader_epoch > snapshot.leader_epoch:
            effects.records.append(self._store(key, _successor(snapshot, now, request.leader_epoch)))
        return effects

    def write(self, now: Now, key: SharePartitionKey, request: WriteStatePartition, waiter: Waiter) -> Effects:
        old = self._get(key, request.leader_epoch)
        _check_state_epoch(old, request.state_epoch)
        if request.create_timestamp not in (0, old.create_timestamp):
            raise KafkaError(ErrorCode.FENCED_STATE_EPOCH, "the state was deleted and initialized again")
        snapshot = _successor(old, now, request.leader_epoch)
        snapshot.written_epoch, snapshot.subscribed_offset = request.leader_epoch, -1
        if request.is_truncated and request.leader_epoch > old.written_epoch:
            snapshot.start_offset, snapshot.state_batches = request.start_offset, []
        if request.start_offset >= snapshot.start_offset:
            snapshot.start_offset = request.start_offset
            snapshot.delivery_complete_count = request.delivery_complete_count
        snapshot.given_up_count = max(old.given_up_count, request.given_up_count)
        if request.expired_count > old.expired_count:
            snapshot.expired_count, snapshot.expired_timestamp = request.expired_count, now.wall_ms
        snapshot.state_batches = with_changes(snapshot.state_batches, request.state_batches, snapshot.start_offset)
        if len(snapshot.state_batches) > BATCHES_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the state would have more than {BATCHES_MAX} batches")
        is_same_leader = (old.leader_epoch, old.written_epoch) == (snapshot.leader_epoch, snapshot.written_epoch)
        if (
            is_same_leader
            and not request.is_truncated
            and self._may_store_changes(key, snapshot, request.state_batches)
        ):
            snapshot.snapshot_epoch = old.snapshot_epoch
            record = self._store_changes(now, key, snapshot, request.state_batches)
        else:
            record = self._store(key, snapshot)
        return Effects(records=[record], replies=[Reply(waiter, StateResult(partition=key.partition))])

    def delete(self, key: SharePartitionKey, waiter: Waiter) -> Effects:
        records = [] if self._find(key) is None else self._delete(key)
        return Effects(records=records, replies=[Reply(waiter, StateResult(partition=key.partition))])

    def summarize(self, wall_ms: int, key: SharePartitionKey, waiter: Waiter) -> Effects:
        snapshot = self._find(key) or ShareSnapshotValue(start_offset=NO_START_OFFSET)
        # A record whose dead letter is not written yet is still part of the lag.
        archiving_count = sum(
            batch.last_offset - batch.first_offset + 1
            for batch in snapshot.state_batches
            if batch.delivery_state == DeliveryState.ARCHIVING
        )
        result = SummaryResult(
            partition=key.partition,
            state_epoch=snapshot.state_epoch,
            leader_epoch=snapshot.leader_epoch,
            start_offset=snapshot.start_offset,
            delivery_complete_count=snapshot.delivery_complete_count,
            given_up_count=max(snapshot.given_up_count - archiving_count, 0),
            expired_count=snapshot.expired_count,
            written_epoch=snapshot.written_epoch,
            delayed_count=sum(
                batch.last_offset - batch.first_offset + 1
                for batch in snapshot.state_batches
                if batch.retry_timestamp > wall_ms
            ),
        )
        return Effects(replies=[Reply(waiter, result)])

    def _find(self, key: SharePartitionKey) -> ShareSnapshotValue | None:
        """Return the state of a partition that exists, or None if it is not initialized."""
        if key.partition < 0 or len(key.group_id.encode()) > _GROUP_ID_BYTES_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the partition is negative, or the group id is too long")
        if self._context.image.partition(key.topic_id, key.partition) is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return self._snapshots.get(key)

    def _get(self, key: SharePartitionKey, leader_epoch: int) -> ShareSnapshotValue:
        """Return the state for the partition leader of `leader_epoch`."""
        snapshot = self._find(key)
        if snapshot is None:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the share partition is not initialized")
        _check_leader_epoch(snapshot, leader_epoch)
        return snapshot

    def _set(self, key: SharePartitionKey, snapshot: ShareSnapshotValue | None) -> None:
        self.archiving.discard(key)
        self.expired.pop(key, None)
        if snapshot is None:
            self._snapshots.pop(key, None)
            return
        self._snapshots[key] = snapshot
        if snapshot.expired_count:
            self.expired[key] = snapshot.expired_count, snapshot.expired_timestamp
        if DeliveryState.ARCHIVING in [batch.delivery_state for batch in snapshot.state_batches]:
            self.archiving.add(key)

    def _may_store_changes(self, key: SharePartitionKey, state: ShareSnapshotValue, new: Sequence[StateBatch]) -> bool:
        changes, batch_count = self._changes.get(key) or _Changes(0), len(state.state_batches)
        is_large = batch_count >= _LARGE_BATCHES and len(key.group_id) <= _CHANGES_GROUP_ID_CHARS_MAX
        return is_large and changes.record_count < _CHANGES_MAX and changes.size + len(new) < batch_count

    def _store_changes(
        self, now: Now, key: SharePartitionKey, state: ShareSnapshotValue, new: Sequence[StateBatch]
    ) -> Record:
        """Replace a state, and return a record with only its `new` batches."""
        self._set(key, state)
        changes = self._changes.setdefault(key, _Changes(now.monotonic_ms + _SNAPSHOT_DELAY_MS))
        (value := copy(state)).state_batches = list(new)
        record = Record(_changes_key(key, changes.record_count), encode_versioned(value, 0))
        changes.record_count += 1
        changes.size += _RECORD_BATCHES + len(new)
        self._changes_key_counts[key] = max(self._changes_key_counts.get(key, 0), changes.record_count)
        return record

    def _delete(self, key: SharePartitionKey) -> list[Record]:
        numbers = range(self._changes_key_counts.pop(key, 0))
        return [*(Record(_changes_key(key, number), None) for number in numbers), self._store(key, None)]

    def _store(self, key: SharePartitionKey, snapshot: ShareSnapshotValue | None) -> Record:
        """Replace or delete a snapshot, and return the record of that."""
        self._changes.pop(key, None)
        self._set(key, snapshot)
        record_key = ShareSnapshotKey(group_id=key.group_id, topic_id=key.topic_id, partition=key.partition)
        return Record(encode_versioned(record_key, 0), None if snapshot is None else encode_versioned(snapshot, 0))


def _changes_key(key: SharePartitionKey, number: int) -> bytes:
    parsed = ShareChangesKey(group_id=key.group_id, topic_id=key.topic_id, partition=key.partition, number=number)
    return encode_versioned(parsed, 100)


def _check_leader_epoch(snapshot: ShareSnapshotValue, leader_epoch: int) -> None:
    if leader_epoch != _NO_EPOCH and leader_epoch < snapshot.leader_epoch:
        raise KafkaError(
            ErrorCode.FENCED_LEADER_EPOCH, f"leader epoch {leader_epoch} is older than {snapshot.leader_epoch}"
        )


def _check_state_epoch(snapshot: ShareSnapshotValue, state_epoch: int) -> None:
    if state_epoch != _NO_EPOCH and state_epoch < snapshot.state_epoch:
        raise KafkaError(
            ErrorCode.FENCED_STATE_EPOCH, f"state epoch {state_epoch} is older than {snapshot.state_epoch}"
        )


def _next_snapshot_epoch(snapshot: ShareSnapshotValue) -> int:
    return (snapshot.snapshot_epoch + 1) % 2**31


def _successor(old: ShareSnapshotValue, now: Now, leader_epoch: int) -> ShareSnapshotValue:
    snapshot = copy(old)
    snapshot.snapshot_epoch = _next_snapshot_epoch(old)
    snapshot.leader_epoch = max(old.leader_epoch, leader_epoch)
    snapshot.write_timestamp = now.wall_ms
    return snapshot
