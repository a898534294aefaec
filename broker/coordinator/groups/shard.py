"""The state of one partition of `__consumer_offsets`: its groups and their committed offsets. No I/O.

Each group type has a request class, which replays the type's records and serves its requests; offsets have one too.
The shard holds these classes, and handles the events that concern groups of all types. To add a group type, implement
`group.Group`, write its request class, and add that to `GroupShard.__init__`.

Event methods return `Effects`, or an iterator of them. The runtime writes the records of one `Effects` before it
advances the iterator, and stops at the first failed write. Every event except `replay` comes between `on_loaded` and
`unload`. Source: KIP-229, KIP-848; Kafka's record formats.
"""

from collections.abc import Collection, Iterator
from typing import Protocol

from broker.coordinator.effects import Effects, Now, Reply, Waiter
from broker.coordinator.groups.classic.requests import ClassicRequests
from broker.coordinator.groups.consumer.requests import ConsumerRequests
from broker.coordinator.groups.directory import GroupDirectory
from broker.coordinator.groups.group import GroupContext
from broker.coordinator.groups.offset_requests import OffsetRequests
from broker.coordinator.groups.share.requests import ShareRequests
from broker.coordinator.groups.streams.requests import StreamsRequests
from broker.coordinator.open_transactions import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import peek_version
from cluster.wire.messages.groups import (
    DeletableGroupResult,
    ListedGroup,
)


class GroupRecords(Protocol):
    """The part of a group type's request class that loads its groups."""

    @property
    def record_types(self) -> frozenset[int]:
        """The types of its records. A record's key starts with its type."""
        ...

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Apply a record of one of `record_types`. Raises DecodeError."""
        ...


class GroupShard:
    """The groups and offsets of one partition. It starts empty and is filled by `replay`."""

    def __init__(self, context: GroupContext) -> None:
        self._context = context
        self._groups = GroupDirectory(context)
        self.offsets = OffsetRequests(self._groups)
        self.classic = ClassicRequests(self._groups)
        self.consumer = ConsumerRequests(self._groups)
        self.share = ShareRequests(self._groups)
        self.streams = StreamsRequests(self._groups)
        self._group_types: tuple[GroupRecords, ...] = (self.classic, self.consumer, self.share, self.streams)
        #: When to check for expired offsets next. None until the shard is loaded.
        self._next_expiry_check_ms: int | None = None

    @property
    def group_count(self) -> int:
        return len(self._groups)

    @property
    def offset_count(self) -> int:
        return self._groups.offsets.count

    def __str__(self) -> str:
        return f"{self.group_count} groups and {self.offset_count} offsets"

    # Loading.

    def replay(self, key: bytes, value: bytes | None, transaction: Producer | None = None) -> None:
        """See `coordinator.shard.Shard`. Only offsets can be part of a transaction. Unknown records are skipped."""
        record_type = peek_version(key)
        if record_type in self.offsets.record_types:
            self.offsets.replay(key, value, transaction)
        elif transaction is None:
            for group_type in self._group_types:
                if record_type in group_type.record_types:
                    group_type.replay(key, value)

    def end_transaction(self, producer: Producer, *, committed: bool) -> None:
        """See `coordinator.shard.Shard`."""
        for group_id in self._groups.offsets.end_transaction(producer, committed=committed):
            self._groups.ensure_group(group_id)

    def on_loaded(self, now: Now) -> Iterator[Effects]:
        """Start the timers, after the whole log has been replayed."""
        self._next_expiry_check_ms = now.monotonic_ms + self._context.config.offsets_retention_check_interval_ms
        for group in self._groups.all():
            yield self._groups.finish_event(group, group.on_loaded(now))
        yield from self.offsets.delete_for_deleted_topics()

    def unload(self, code: ErrorCode) -> None:
        """Fail all waiting requests. The shard is not used afterwards."""
        for group in self._groups.all():
            group.unload(code)

    # Time and metadata.

    @property
    def next_deadline_ms(self) -> int | None:
        """The monotonic time at which `on_time` is due. None until the shard is loaded."""
        group_ms, expiry_ms = self._groups.next_deadline_ms, self._next_expiry_check_ms
        return expiry_ms if group_ms is None or expiry_ms is None else min(group_ms, expiry_ms)

    def on_time(self, now: Now) -> Iterator[Effects]:
        yield from self._groups.on_time(now)
        if self._next_expiry_check_ms is not None and self._next_expiry_check_ms <= now.monotonic_ms:
            yield from self.offsets.expire(now._replace(wall_ms=self._context.expiry_wall_ms(now.wall_ms)))
            if not self.offsets.is_expiring:
                self._next_expiry_check_ms = now.monotonic_ms + self._context.config.offsets_retention_check_interval_ms

    def on_image(self, now: Now, deleted_topics: Collection[str]) -> Iterator[Effects]:
        """Handle a change of topics in the context's image. `deleted_topics` names the deleted topics."""
        yield from self.offsets.delete_for_topics(deleted_topics)
        for group in self._groups.all():
            yield self._groups.finish_event(group, group.on_image(now))

    # Listing and deleting groups.

    def list_groups(self, waiter: Waiter, states: Collection[str], kinds: Collection[str]) -> Effects:
        """Reply with a list of ListedGroup. `states` and `kinds` are lower case, and select all if empty."""
        listed = [
            ListedGroup(
                group_id=group.group_id,
                protocol_type=group.protocol_type,
                group_state=group.state,
                group_type=group.kind,
            )
            for group in self._groups.all()
            if (not states or group.state.lower() in states) and (not kinds or group.kind in kinds)
        ]
        return Effects(replies=[Reply(waiter, listed)])

    def delete_group(self, group_id: str, waiter: Waiter) -> Iterator[Effects]:
        """Reply with a DeletableGroupResult. Raises GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP."""
        group = self._groups.get(group_id)
        if group is None:
            raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"group {group_id} does not exist")
        group.check_delete()
        yield from self.offsets.delete_for_group(group_id)
        self._groups.remove(group_id)
        yield Effects(records=group.tombstones(), replies=[Reply(waiter, DeletableGroupResult(group_id=group_id))])
