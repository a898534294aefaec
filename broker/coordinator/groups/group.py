"""The interface of all group types, their shared settings, and the offsets-only group.

A group is a state machine: every event takes the time and returns `Effects`. It exists only while this broker leads its
partition. State that is not in its records (timers, waiting requests) is then lost, and the clients rebuild it. Source:
KIP-62, KIP-211 (offset expiration), KIP-496 (subscribed topics), KIP-848 (group types).
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Final, NamedTuple, Protocol

from broker.coordinator.effects import Caller, Effects, Now, Record
from broker.coordinator.groups.classic.records import group_tombstone
from broker.coordinator.groups.consumer.config import ConsumerConfig
from broker.coordinator.groups.offsets import OffsetRef
from broker.coordinator.groups.share.config import ShareConfig
from broker.coordinator.groups.streams.config import StreamsConfig
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import MetadataImage
from cluster.seams import Rng
from cluster.structures.value_class import value_class
from cluster.wire.messages.groups import (
    DescribedGroup,
)

#: The group types as reported to clients. An offsets-only group is classic.
CLASSIC: Final = "classic"
CONSUMER: Final = "consumer"
SHARE: Final = "share"
STREAMS: Final = "streams"

EMPTY: Final = "Empty"

#: The end of a message about records that exceed `GroupConfig.batch_bytes_max`, or their share of it.
RAISE_BATCH_LIMIT: Final = "raise max.message.bytes of __consumer_offsets"


@value_class(frozen=True, slots=True, kw_only=True)
class GroupConfig:
    """The broker's settings for classic groups, offsets and shards. Times are in milliseconds."""

    session_timeout_ms_min: int = 6000
    session_timeout_ms_max: int = 1_800_000
    initial_rebalance_delay_ms: int = 3000
    #: Unless negative, that delay for a group whose members subscribe to a single partition.
    single_partition_delay_ms: int = -1
    #: The maximum number of members in a group.
    size_max: int = 2**31 - 1
    #: The size limit for the metadata string of a committed offset.
    offset_metadata_bytes_max: int = 4096
    #: With -1, offsets do not expire, and the limits on empty groups apply instead.
    offsets_retention_ms: int = -1
    offsets_retention_check_interval_ms: int = 600_000
    #: The size limit for the records of one event. It follows max.message.bytes of the offsets topic.
    batch_bytes_max: int = 1_000_000
    #: The maximum numbers of groups and of committed offsets in one partition of the log.
    groups_max: int = 20_000
    offsets_max: int = 500_000
    #: The numbers of empty groups, and of their offsets, above which such a partition evicts the longest idle groups.
    empty_groups_max: int = 1000
    empty_group_offsets_max: int = 20_000


@dataclass(slots=True)
class GroupContext:
    """State shared by all groups of a broker. It changes with the metadata, before the groups are notified."""

    config: GroupConfig
    #: Generates member ids.
    rng: Rng
    #: The latest metadata that this broker has applied.
    image: MetadataImage = field(default_factory=MetadataImage)
    #: Returns whether a client may describe a topic. None allows all.
    may_describe_topic: Callable[[Caller, str], bool] | None = field(kw_only=True)
    #: Given the wall time of an event, returns the time by which state may expire, which other brokers confirm.
    expiry_wall_ms: Callable[[int], int] = lambda wall_ms: wall_ms
    consumer: ConsumerConfig = field(default_factory=ConsumerConfig)
    share: ShareConfig = field(default_factory=ShareConfig)
    streams: StreamsConfig = field(default_factory=StreamsConfig)


class CommitAttempt(NamedTuple):
    """The member and the offsets of an OffsetCommit or TxnOffsetCommit request."""

    caller: Caller
    member_id: str
    instance_id: str | None
    #: The member epoch in KIP-848 groups. -1 with an empty `member_id` is a client that is not a member.
    generation: int
    offsets: Collection[OffsetRef]
    #: A transactional commit is allowed during a rebalance.
    transactional: bool = False


class Group(Protocol):
    """The interface of every group type. Replay differs by type; see `shard.GroupRecords`."""

    @property
    def group_id(self) -> str: ...

    @property
    def kind(self) -> str:
        """The group type, such as CLASSIC."""
        ...

    @property
    def protocol_type(self) -> str:
        """The protocol type, which is "" before the first member."""
        ...

    @property
    def state(self) -> str:
        """The state as reported to clients: "Empty", "PreparingRebalance", "Stable", "Assigning" and so on."""
        ...

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members, pending members or waiting requests, and so may be deleted."""
        ...

    @property
    def next_deadline_ms(self) -> int | None:
        """The monotonic time at which `on_time` is due, or None.

        It is read after every event, so it must be cheap. It may be too early, but never too late.
        """
        ...

    @property
    def successor(self) -> "Group | None":
        """The group of another type that the last event converted this one to, or None.

        The event's records reflect the conversion. The successor inherits the offsets, and this object is discarded.
        """
        ...

    def on_time(self, now: Now) -> Effects:
        """Handle expired deadlines. This may be called slightly before `next_deadline_ms`."""
        ...

    def on_loaded(self, now: Now) -> Effects:
        """Start serving after the partition was replayed. Every member gets a full session timeout."""
        ...

    def on_image(self, now: Now) -> Effects:
        """Handle a change of topics in `GroupContext.image`. It is called for every group, so it must be cheap."""
        ...

    def unload(self, code: ErrorCode) -> None:
        """Fail all waiting requests, because the group moves or is deleted. No event follows."""
        ...

    def describe(self) -> DescribedGroup:
        """Return the DescribeGroups entry. Raises GROUP_ID_NOT_FOUND unless this is a classic group."""
        ...

    def check_commit(self, commit: CommitAttempt) -> None:
        """Check that the commit is allowed, and modify nothing. Raises KafkaError with OffsetCommit's error codes."""
        ...

    def on_commit(self, now: Now, member_id: str) -> None:
        """Count a member's commit, which has passed `check_commit`, as a sign of life. Only timers change."""
        ...

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Check that the member may fetch offsets (OffsetFetch v9). Raises KafkaError.

        A null member id with epoch -1 is always allowed.
        """
        ...

    def check_delete(self) -> None:
        """Raise NON_EMPTY_GROUP if the group has members."""
        ...

    def check_offset_delete(self) -> None:
        """Raise NON_EMPTY_GROUP if it has members whose subscriptions are unknown (OffsetDelete)."""
        ...

    def tombstones(self) -> list[Record]:
        """Return the tombstones for the group's own records, without its offsets."""
        ...

    def is_subscribed(self, topic: str) -> bool:
        """Return whether a member may be subscribed to `topic` (OffsetDelete, expiration)."""
        ...

    def retention_start_ms(self, topic: str, commit_ms: int) -> int | None:
        """Return the wall time at which the retention period of an offset starts, or None if the offset never expires.

        In an empty classic group the period starts when the group became empty. In a stable classic group and in a
        KIP-848 group it starts at `commit_ms`, for topics without subscribers. Other offsets do not expire.
        """
        ...


class OffsetsOnlyGroup:
    """A group that has never had members, and exists only because offsets were committed for it.

    It has no records of its own, and becomes a classic or consumer group when the first member joins. As in Kafka, it
    remains without offsets until the next expiration check.
    """

    __slots__ = ("group_id",)

    kind: Final = CLASSIC
    protocol_type: Final = ""
    state: Final = EMPTY
    is_empty: Final = True
    next_deadline_ms: Final = None
    successor: Final = None

    def __init__(self, group_id: str) -> None:
        self.group_id = group_id

    def on_time(self, now: Now) -> Effects:
        return Effects()

    def on_loaded(self, now: Now) -> Effects:
        return Effects()

    def on_image(self, now: Now) -> Effects:
        return Effects()

    def unload(self, code: ErrorCode) -> None:
        """Do nothing: no request waits."""

    def describe(self) -> DescribedGroup:
        return DescribedGroup(group_id=self.group_id, group_state=EMPTY)

    def check_commit(self, commit: CommitAttempt) -> None:
        # As in Kafka, a member id is ignored unless the request has a generation.
        if commit.generation >= 0:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"group {self.group_id} has no members")

    def on_commit(self, now: Now, member_id: str) -> None:
        """Do nothing: there are no members."""

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Any client may read the committed offsets."""

    def check_delete(self) -> None:
        """Always allowed: there are no members."""

    def check_offset_delete(self) -> None:
        """Always allowed: there are no members."""

    def tombstones(self) -> list[Record]:
        # A replay of the offset commits recreates the group, so it needs a tombstone although it has no record.
        return [group_tombstone(self.group_id)]

    def is_subscribed(self, topic: str) -> bool:
        return False

    def retention_start_ms(self, topic: str, commit_ms: int) -> int | None:
        return commit_ms
