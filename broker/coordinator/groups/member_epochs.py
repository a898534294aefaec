"""The rules that consumer, share and Streams groups have in common. No I/O or clock.

A member joins with epoch 0, and repeats its member epoch in every heartbeat. A change of the members or their topics
raises the group epoch. The coordinator then computes a target assignment, and each member gets that epoch once it has
reached its target. What is assigned, and how it is stored, differs by the type of the group, which is called `kind`
here. Source: KIP-848, which KIP-932 and KIP-1071 follow; KIP-1263 (assignment interval).

A member that has not yet received its new epoch may still commit for partitions that it owns, so the group stores the
epoch in which each partition was assigned (KIP-1251).
"""

from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple, TypeVar

from broker.coordinator.deadlines import Deadlines
from broker.coordinator.effects import Caller
from cluster.errors import ErrorCode, KafkaError

MemberT = TypeVar("MemberT")

JOIN_EPOCH: Final = 0
LEAVE_EPOCH: Final = -1
#: The epoch of a static member that has left and may return.
LEFT_EPOCH: Final = -2
#: From this version of OffsetCommit on, a member can send its member epoch.
_FIRST_COMMIT_VERSION_WITH_EPOCH: Final = 9
#: From this many members and partitions (or tasks) together, a group is assigned at most once per assignment interval.
_LARGE_GROUP_SIZE: Final = 1000


def get_member(group_id: str, members: Mapping[str, MemberT], member_id: str) -> MemberT:
    """Raises UNKNOWN_MEMBER_ID."""
    if member_id not in members:
        raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {group_id}.")
    return members[member_id]


def check_capacity(kind: str, members: Collection[str], member_id: str, size_max: int) -> None:
    """Raise GROUP_MAX_SIZE_REACHED if the group is full and `member_id` is new."""
    if len(members) >= size_max and member_id not in members:
        message = f"The {kind} group has reached its maximum capacity of {size_max} members."
        raise KafkaError(ErrorCode.GROUP_MAX_SIZE_REACHED, message)


def check_empty(group_id: str, members: Collection[str]) -> None:
    if members:
        raise KafkaError(ErrorCode.NON_EMPTY_GROUP, f"group {group_id} has {len(members)} members")


def check_heartbeat_epoch(
    kind: str, epoch: int, *, current: int, previous: int, owns_only_its_own: Callable[[], bool]
) -> None:
    """Raise FENCED_MEMBER_EPOCH unless a known member may send a heartbeat with `epoch`.

    The member still has its previous epoch if the response with the current one was lost. That epoch is accepted if
    the member claims nothing that another member may have been given since.
    """
    if epoch in (JOIN_EPOCH, current) or (epoch == previous < current and owns_only_its_own()):
        return
    raise KafkaError(
        ErrorCode.FENCED_MEMBER_EPOCH,
        f"The {kind} group member has a {'greater' if epoch > current else 'smaller'} member epoch ({epoch}) than the "
        f"one known by the group coordinator ({current}). The member must abandon all its partitions and rejoin.",
    )


def check_commit_version(group_id: str, caller: Caller) -> None:
    """Raise UNSUPPORTED_VERSION for an OffsetCommit that is too old to carry a member epoch."""
    if caller.api_version < _FIRST_COMMIT_VERSION_WITH_EPOCH:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, f"members of {group_id} need OffsetCommit v9 or later")


def stale_epoch_error(
    group_id: str, member_id: str, epoch: int, *, current: int, code: ErrorCode = ErrorCode.STALE_MEMBER_EPOCH
) -> KafkaError:
    """Return the error for a member that commits or fetches offsets with the wrong epoch."""
    return KafkaError(code, f"member {member_id} of {group_id} is at epoch {current}, not at {epoch}")


def assignment_delay_ms(
    size: int, elapsed_ms: int, interval_ms: int, is_urgent: Callable[[], bool] = lambda: True
) -> int:
    """Return how long a group of `size` members and partitions, last assigned `elapsed_ms` ago, must still wait.

    The interval keeps a group from being assigned again for each member that joins. Differs from Kafka: a small group
    does not wait if its assignment `is_urgent`. `elapsed_ms` is negative if it comes from a wall clock that was set
    back.
    """
    if 0 <= elapsed_ms < interval_ms and (size >= _LARGE_GROUP_SIZE or not is_urgent()):
        return interval_ms - elapsed_ms
    return 0


class Expiry(NamedTuple):
    member_id: str
    #: Completes a sentence whose subject is the member.
    reason: str


class MemberTimeouts:
    """The deadlines, in monotonic milliseconds, at which the members of one group are removed."""

    __slots__ = ("_by_reason", "sessions")

    def __init__(self) -> None:
        self._by_reason: dict[str, Deadlines] = {}
        self.sessions: Final = self.add("did not heartbeat within its session timeout")

    def add(self, reason: str) -> Deadlines:
        """Add a kind of timeout, and return its deadlines by member id. Kinds expire in the order of these calls."""
        return self._by_reason.setdefault(reason, Deadlines())

    @property
    def next_ms(self) -> int | None:
        due = (deadlines.next_ms for deadlines in self._by_reason.values())
        return min((at_ms for at_ms in due if at_ms is not None), default=None)

    def pop_due(self, now_ms: int) -> Expiry | None:
        """Clear and return one deadline that has passed."""
        for reason, deadlines in self._by_reason.items():
            if (member_id := deadlines.pop_due(now_ms)) is not None:
                return Expiry(member_id, reason)
        return None

    def cancel(self, member_id: str) -> None:
        """Clear all deadlines of a member."""
        for deadlines in self._by_reason.values():
            deadlines.cancel(member_id)
