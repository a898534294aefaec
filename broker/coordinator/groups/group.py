"""What the coordinator asks of a group, whatever kind it is: classic, KIP-848, or offsets without members.

Owns the protocols of groups, what all groups of a broker are told at their birth, and the simplest kind. Never knows
which partition a group lives in, nor who else does.

A group is a state machine: every event takes the time and answers `Effects`. It never outlives its partition's
leadership here: what it keeps beyond its records (timers, waiters) is lost then, and rebuilt by the clients.
Source: KIP-62, KIP-211 (when offsets expire), KIP-496 (who reads a topic), KIP-848 (kinds of groups).
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Final, Protocol

from broker.coordinator.effects import Caller, Effects, Now, Record
from broker.coordinator.groups.classic.records import group_tombstone
from broker.coordinator.groups.offsets import OffsetRef
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.seams import Rng
from cluster.value_class import value_class
from cluster.wire.messages.groups import (
    DescribedGroup,
)

#: What clients call the two kinds of groups; groups without members are of the first.
CLASSIC: Final = "classic"
CONSUMER: Final = "consumer"

EMPTY: Final = "Empty"


@value_class(frozen=True, slots=True, kw_only=True)
class GroupConfig:
    """What server.properties says of groups. Times in milliseconds."""

    session_timeout_ms_min: int = 6000
    session_timeout_ms_max: int = 1_800_000
    initial_rebalance_delay_ms: int = 3000
    #: Members of one group.
    size_max: int = 2**31 - 1
    #: Of the metadata string of one committed offset, encoded.
    offset_metadata_bytes_max: int = 4096
    offsets_retention_ms: int = 7 * 24 * 3600 * 1000
    offsets_retention_check_interval_ms: int = 600_000
    #: Of the records of one event.
    batch_bytes_max: int = 1_000_000
    #: Groups, and committed offsets, of one partition of the log.
    groups_max: int = 20_000
    offsets_max: int = 500_000
    # Groups of KIP-848. A group may have times of its own, between the shortest and the longest.
    consumer_session_timeout_ms: int = 45_000
    consumer_session_timeout_ms_min: int = 45_000
    consumer_session_timeout_ms_max: int = 60_000
    consumer_heartbeat_interval_ms: int = 5000
    consumer_heartbeat_interval_ms_min: int = 5000
    consumer_heartbeat_interval_ms_max: int = 15_000
    #: Members of one group.
    consumer_size_max: int = 2**31 - 1
    #: Names of `assignors.ASSIGNORS`; the first one is used where members do not ask for another.
    consumer_assignors: tuple[str, ...] = ("uniform", "range")
    #: Least time between two assignments of a large group.
    consumer_assignment_interval_ms: int = 1000
    #: Whether groups change their kind while members are in: "disabled", "upgrade", "downgrade" or "bidirectional".
    consumer_migration_policy: str = "bidirectional"


@dataclass(slots=True)
class GroupContext:
    """What all groups of a broker share. One object; only the runtime writes to it, before it tells of the change."""

    config: GroupConfig
    #: For member ids.
    rng: Rng
    #: The newest metadata that this broker acts upon.
    image: MetadataImage = field(default_factory=MetadataImage)
    #: Whether a client may know of a topic; None: everybody may know of all.
    may_know: Callable[[Caller, str], bool] | None = None

    def consumer_session_timeout_ms(self, group_id: str) -> int:
        """Of members of the consumer protocol, as the group has it, else as the broker does."""
        own, config = self._setting(group_id, "consumer.session.timeout.ms"), self.config
        if own is None:
            return config.consumer_session_timeout_ms
        return min(max(own, config.consumer_session_timeout_ms_min), config.consumer_session_timeout_ms_max)

    def consumer_heartbeat_interval_ms(self, group_id: str) -> int:
        own, config = self._setting(group_id, "consumer.heartbeat.interval.ms"), self.config
        if own is None:
            return config.consumer_heartbeat_interval_ms
        return min(max(own, config.consumer_heartbeat_interval_ms_min), config.consumer_heartbeat_interval_ms_max)

    def consumer_assignment_interval_ms(self, group_id: str) -> int:
        own = self._setting(group_id, "consumer.assignment.interval.ms")
        return self.config.consumer_assignment_interval_ms if own is None else own

    def _setting(self, group_id: str, name: str) -> int | None:
        """A number that was checked when it was set; None where the group has none of its own."""
        configs = self.image.configs.get((ResourceType.GROUP, group_id))
        return None if configs is None or name not in configs else int(configs[name])


class Group(Protocol):
    """Every kind of group. Replaying records is each kind's own; see `shard.GroupShard.replay`."""

    @property
    def group_id(self) -> str: ...

    @property
    def kind(self) -> str:
        """CLASSIC or CONSUMER."""
        ...

    @property
    def protocol_type(self) -> str:
        """ "" before the first member."""
        ...

    @property
    def state(self) -> str:
        """As clients are told: "Empty", "PreparingRebalance", "Stable", "Assigning" and so on."""
        ...

    @property
    def is_empty(self) -> bool:
        """No members, none that are about to join, and nobody waits: it may be deleted."""
        ...

    @property
    def next_deadline_ms(self) -> int | None:
        """When `on_time` is due, by the monotonic clock; None without a timer.

        Asked after every event of the group: cheap. It may be too early, never too late.
        """
        ...

    @property
    def successor(self) -> "Group | None":
        """What this group has become by the event that was just handled, where that is another kind; else None.

        Its records say the same. The successor's offsets are this one's; this object is then forgotten.
        """
        ...

    def on_time(self, now: Now) -> Effects:
        """Time has passed, at least up to `next_deadline_ms` or a little less."""
        ...

    def on_loaded(self, now: Now) -> Effects:
        """All records of its partition were replayed and it begins to serve: every member gets a whole session."""
        ...

    def on_image(self, now: Now) -> Effects:
        """`GroupContext.image` is new in its topics. Called for every group: cheap where it changes nothing."""
        ...

    def unload(self, code: ErrorCode) -> None:
        """Refuse everybody who waits: the group goes elsewhere, or away. Nothing follows."""
        ...

    def describe(self) -> DescribedGroup:
        """For DescribeGroups. Raises GROUP_ID_NOT_FOUND for a group that is none of classic ones."""
        ...

    def check_commit(
        self,
        caller: Caller,
        member_id: str,
        instance_id: str | None,
        generation: int,
        commits: Collection[OffsetRef],
        *,
        transactional: bool = False,
    ) -> None:
        """Whether the member may commit offsets of all `commits`. Raises KafkaError as OffsetCommit tells it.

        `generation` is a member epoch in groups of KIP-848; -1 with an empty `member_id` is somebody without
        membership. What is committed in a transaction is checked less: a rebalance that goes on is no matter.
        Changes nothing.
        """
        ...

    def on_commit(self, now: Now, member_id: str) -> None:
        """Offsets of the member are committed: a sign of life. After `check_commit`; changes timers only."""
        ...

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Whether the member may read offsets (OffsetFetch 9): -1 and null are always allowed. Raises KafkaError."""
        ...

    def check_delete(self) -> None:
        """Raises NON_EMPTY_GROUP while it has members."""
        ...

    def check_offset_delete(self) -> None:
        """Raises NON_EMPTY_GROUP while it has members of whom cannot be told what they read (OffsetDelete)."""
        ...

    def tombstones(self) -> list[Record]:
        """What takes the group itself out of the log; its offsets are not its own."""
        ...

    def is_subscribed(self, topic: str) -> bool:
        """Whether a member reads `topic` as far as can be told (OffsetDelete, expiry)."""
        ...

    def expires_from(self, topic: str, commit_ms: int) -> int | None:
        """The wall time that the retention of an offset committed at `commit_ms` counts from; None: it stays.

        Classic: from when the group became empty, while it is; while it is stable, from the commit, of topics that
        nobody is subscribed to; else never. KIP-848: from the commit, of topics that nobody is subscribed to.
        """
        ...


class OffsetsOnlyGroup:
    """A group that nobody ever joined: it is there because somebody committed offsets in its name.

    It has no records of its own, and becomes a group of either kind when a first member joins. Without offsets it
    stays, as Kafka has it, until expired offsets are looked for.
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
        """Nobody waits."""

    def describe(self) -> DescribedGroup:
        return DescribedGroup(group_id=self.group_id, group_state=EMPTY)

    def check_commit(
        self,
        caller: Caller,
        member_id: str,
        instance_id: str | None,
        generation: int,
        commits: Collection[OffsetRef],
        *,
        transactional: bool = False,
    ) -> None:
        # As Kafka has it, a name alone claims nothing: a generation does.
        if generation >= 0:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"group {self.group_id} has no members")

    def on_commit(self, now: Now, member_id: str) -> None:
        """Nobody lives here."""

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Everybody may read what is committed."""

    def check_delete(self) -> None:
        """There are no members that could be in the way."""

    def check_offset_delete(self) -> None:
        """Likewise."""

    def tombstones(self) -> list[Record]:
        # Whoever replays the commits and not what became of them is told that the group ended.
        return [group_tombstone(self.group_id)]

    def is_subscribed(self, topic: str) -> bool:
        return False

    def expires_from(self, topic: str, commit_ms: int) -> int | None:
        return commit_ms
