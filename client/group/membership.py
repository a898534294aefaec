"""What both kinds of membership have in common: what they are told, and what they want from those who run them.

A membership is a state machine: `next_request` is what to send to the coordinator now, `on_answer` takes what came of
it, `next_callback` is what the user has to hear, `on_callback_done` says that the user heard it. Times are passed in;
nothing is sent here. At most one request is under way.
"""

from collections import deque
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, Protocol, assert_never

from client.group.protocol import MemberSubscription
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.wire.messages.consumer_groups import ConsumerGroupHeartbeatRequest
from cluster.wire.messages.groups import HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest
from cluster.wire.schema import Response

GroupRequest = (
    JoinGroupRequest | SyncGroupRequest | HeartbeatRequest | LeaveGroupRequest | ConsumerGroupHeartbeatRequest
)

#: The broker that was asked is not the group's coordinator, or cannot be reached: another one is looked up.
COORDINATOR_GONE: Final = frozenset(
    {
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.REQUEST_TIMED_OUT,
    }
)


@dataclass(frozen=True, slots=True)
class Revoked:
    """Partitions to be given up in order: what was read of them may still be committed."""

    partitions: frozenset[TopicPartition]


@dataclass(frozen=True, slots=True)
class Lost:
    """Partitions that somebody else may read already: nothing can be committed any more."""

    partitions: frozenset[TopicPartition]


@dataclass(frozen=True, slots=True)
class Assigned:
    """Partitions that are new; maybe none."""

    partitions: frozenset[TopicPartition]


Callback = Revoked | Lost | Assigned


class Holdings:
    """The partitions that a member has, and what its user has to hear before that changes."""

    def __init__(self) -> None:
        self.owned: frozenset[TopicPartition] = frozenset()
        self._due: deque[Callback] = deque()

    @property
    def is_quiet(self) -> bool:
        """Whether there is nothing to be told."""
        return not self._due

    @property
    def next_callback(self) -> Callback | None:
        return self._due[0] if self._due else None

    def tell(self, callback: Callback) -> None:
        self._due.append(callback)

    def lose_all(self) -> None:
        """Of what was to be told nothing counts but that everything is lost."""
        self._due.clear()
        if self.owned:
            self._due.append(Lost(self.owned))

    def on_told(self, callback: Callback) -> None:
        """The user heard `callback`, even if it was overtaken meanwhile by the loss of everything."""
        is_current = bool(self._due) and self._due[0] is callback
        match callback:
            case Revoked(partitions=partitions) | Lost(partitions=partitions):
                self.owned -= partitions
            case Assigned(partitions=partitions):
                self.owned |= partitions
            case _:
                assert_never(callback)
        if is_current:
            self._due.popleft()
        else:
            self.lose_all()


@dataclass(frozen=True, slots=True)
class Identity:
    """Who commits offsets. The generation is that of a classic group or the member epoch; -1 for no member."""

    group_id: str
    generation: int = -1
    member_id: str = ""
    group_instance_id: str | None = None


@dataclass(frozen=True, slots=True)
class LeaderTask:
    """Divide partitions among members: this member leads a classic group."""

    assignor: str
    members: tuple[MemberSubscription, ...]

    @property
    def topics(self) -> frozenset[str]:
        return frozenset(topic for member in self.members for topic in member.topics)


@dataclass(frozen=True, slots=True, kw_only=True)
class MembershipSettings:
    """The meanings are those of the consumer's configuration."""

    group_id: str
    group_instance_id: str | None
    session_timeout_ms: int
    heartbeat_interval_ms: int
    max_poll_interval_ms: int
    #: For classic groups, in the order of preference.
    assignors: tuple[str, ...]
    #: For groups whose coordinator assigns; None leaves the choice to it.
    remote_assignor: str | None
    rack: str
    retry_backoff_ms: int


class Membership(Protocol):
    """One member's view of its group."""

    #: What ends the membership until the user subscribes again.
    error: KafkaError | None

    @property
    def owned(self) -> frozenset[TopicPartition]:
        """What this member may read."""
        ...

    @property
    def identity(self) -> Identity: ...

    @property
    def is_settled(self) -> bool:
        """Whether it is a member, knows its partitions, and nothing is about to change as far as it knows."""
        ...

    def subscribe(self, topics: Collection[str], regex: str | None = None) -> None:
        """Want these topics, or those that the coordinator finds to match `regex`."""
        ...

    def on_poll_begin(self, now_ms: int) -> None:
        """The user asks for records: it is alive, and ready for callbacks."""
        ...

    def on_poll_end(self, now_ms: int) -> None:
        """The user works on what it got, for max.poll.interval.ms at most."""
        ...

    def next_request(self, now_ms: int) -> GroupRequest | None:
        """What to send now; under way from then on, until `on_answer`."""
        ...

    def on_answer(self, answer: Response | KafkaError, now_ms: int) -> bool:
        """Take in what came of the request. Whether the coordinator has to be looked up again."""
        ...

    def wake_ms(self, now_ms: int) -> int | None:
        """When to ask `next_request` again though nothing happened."""
        ...

    def next_callback(self) -> Callback | None:
        """What the user has to be told next."""
        ...

    def on_callback_done(self, callback: Callback) -> None:
        """The user was told `callback`, which `next_callback` had returned."""
        ...

    def on_commit_refused(self, code: ErrorCode, now_ms: int) -> None:
        """The coordinator did not accept a commit of this member."""
        ...

    def leave(self) -> GroupRequest | None:
        """What to send on the way out; None when there is nothing to leave."""
        ...

    @property
    def leader_task(self) -> LeaderTask | None:
        """Partitions to be divided; answer with `on_divided`."""
        ...

    def on_divided(
        self, assignments: Mapping[str, Sequence[TopicPartition]], counts: Mapping[str, int], now_ms: int
    ) -> None:
        """What the leader decided, from the partition counts of the group's topics."""
        ...

    def on_metadata(self, counts: Mapping[str, int], names: Mapping[Uuid, str], now_ms: int) -> None:
        """Partition counts and names of topics, as far as they are known now."""
        ...

    @property
    def group_topics(self) -> frozenset[str]:
        """Topics that metadata has to be known of besides the subscribed ones."""
        ...

    @property
    def unnamed_topics(self) -> frozenset[Uuid]:
        """Topics of the assignment of which only the id is known."""
        ...
