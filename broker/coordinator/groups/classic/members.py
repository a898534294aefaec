"""The members of a classic group: their protocols, their leader, and their waiting requests.

This module only keeps the membership and the counts derived from it. Subscriptions are opaque bytes that are passed to
the leader. Source: KIP-62, KIP-345 (static members).
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from broker.coordinator.effects import Waiter
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.groups import JoinGroupResponseMember


class SupportedProtocol(NamedTuple):
    """A protocol that a member supports (for consumers, an assignor), with the member's metadata for it."""

    name: str
    metadata: bytes


class Member:
    """One member of a classic group."""

    __slots__ = (
        "assignment",
        "client_host",
        "client_id",
        "instance_id",
        "is_new",
        "join_waiter",
        "member_id",
        "protocols",
        "rebalance_timeout_ms",
        "session_timeout_ms",
        "sync_waiter",
    )

    def __init__(
        self,
        *,
        member_id: str,
        instance_id: str | None,
        client_id: str,
        client_host: str,
        rebalance_timeout_ms: int,
        session_timeout_ms: int,
        protocols: tuple[SupportedProtocol, ...],
        assignment: bytes = b"",
    ) -> None:
        self.member_id = member_id
        #: Set for static members, and then unique in its group.
        self.instance_id = instance_id
        self.client_id = client_id
        self.client_host = client_host
        self.rebalance_timeout_ms = rebalance_timeout_ms
        self.session_timeout_ms = session_timeout_ms
        #: The supported protocols, in order of preference.
        self.protocols = protocols
        #: The member's assignment in the last generation.
        self.assignment = assignment
        #: Whether the member's first JoinGroup is pending. It cannot heartbeat yet, and is removed if it waits too
        #: long.
        self.is_new = False
        #: The member's pending JoinGroup. Only `Members` sets this, because it counts the pending joins.
        self.join_waiter: Waiter | None = None
        #: The member's pending SyncGroup.
        self.sync_waiter: Waiter | None = None

    def take_sync(self) -> Waiter | None:
        """Remove and return the waiting SyncGroup. The caller must respond to it."""
        waiter, self.sync_waiter = self.sync_waiter, None
        return waiter

    def metadata(self, protocol: str | None) -> bytes:
        """Return the member's metadata for `protocol`, or b"" if it does not support it."""
        return next((item.metadata for item in self.protocols if item.name == protocol), b"")


class Members:
    """Members by id, in the order in which they joined."""

    __slots__ = ("_by_id", "_joining", "_static_ids", "_support", "leader_id")

    def __init__(self) -> None:
        self._by_id: dict[str, Member] = {}
        #: Member ids by instance id.
        self._static_ids: dict[str, str] = {}
        #: The number of members that support each protocol. There are no entries for 0.
        self._support: dict[str, int] = {}
        #: How many members have a `join_waiter`.
        self._joining = 0
        #: The leader's member id. None only in an empty group, and in a downgraded one until it has rebalanced.
        self.leader_id: str | None = None

    def __len__(self) -> int:
        return len(self._by_id)

    def __iter__(self) -> Iterator[Member]:
        return iter(self._by_id.values())

    def __contains__(self, member_id: str) -> bool:
        return member_id in self._by_id

    def get(self, member_id: str) -> Member | None:
        return self._by_id.get(member_id)

    def static_member(self, instance_id: str) -> Member | None:
        """Return the static member with `instance_id`, or None."""
        member_id = self._static_ids.get(instance_id)
        return None if member_id is None else self._by_id[member_id]

    def lookup(self, member_id: str, instance_id: str | None) -> Member:
        """Return the member with these ids. Raises UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID."""
        if instance_id is not None:
            static_id = self._static_ids.get(instance_id)
            if static_id is None:
                raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"no member has the instance id {instance_id}")
            if static_id != member_id:
                raise KafkaError(ErrorCode.FENCED_INSTANCE_ID, f"instance id {instance_id} belongs to another member")
        member = self._by_id.get(member_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"unknown member {member_id}")
        return member

    @property
    def has_static(self) -> bool:
        return bool(self._static_ids)

    @property
    def joining(self) -> int:
        """The number of members with a waiting JoinGroup."""
        return self._joining

    @property
    def rebalance_timeout_ms(self) -> int:
        """The longest rebalance timeout of any member, or 0 without members."""
        return max((member.rebalance_timeout_ms for member in self), default=0)

    def add(self, member: Member) -> None:
        assert member.member_id not in self._by_id, "member ids are unique"
        if member.instance_id is not None:
            assert member.instance_id not in self._static_ids, "instance ids are unique"
            self._static_ids[member.instance_id] = member.member_id
        self._by_id[member.member_id] = member
        self._count(member, 1)
        if self.leader_id is None:
            self.leader_id = member.member_id

    def remove(self, member: Member) -> None:
        """Remove a member that has no waiting requests. If it was the leader, the oldest member takes over."""
        assert member.join_waiter is None, "a pending JoinGroup must be completed before its member is removed"
        del self._by_id[member.member_id]
        self._count(member, -1)
        if member.instance_id is not None:
            del self._static_ids[member.instance_id]
        if self.leader_id == member.member_id:
            self.leader_id = next(iter(self._by_id), None)

    def replace(self, old: Member, new: Member) -> None:
        """Give `new` the instance id, leadership and assignment of `old`, which must have no waiting requests."""
        assert new.instance_id is not None, "only a static member is replaced"
        assert new.instance_id == old.instance_id, "the replacement must have the same instance id"
        was_leader = self.leader_id == old.member_id
        new.assignment = old.assignment
        self.remove(old)
        self.add(new)
        if was_leader:
            self.leader_id = new.member_id

    def update(self, member: Member, protocols: tuple[SupportedProtocol, ...]) -> None:
        self._count(member, -1)
        member.protocols = protocols
        self._count(member, 1)

    def hold_join(self, member: Member, waiter: Waiter) -> None:
        assert member.join_waiter is None, "a member has at most one pending JoinGroup"
        member.join_waiter = waiter
        self._joining += 1

    def take_join(self, member: Member) -> Waiter | None:
        """Remove and return the waiting JoinGroup. The caller must respond to it."""
        waiter, member.join_waiter = member.join_waiter, None
        if waiter is not None:
            self._joining -= 1
        return waiter

    def ensure_leader(self) -> bool:
        """Make sure that the leader is a member that has rejoined. Return False if none has."""
        leader = None if self.leader_id is None else self._by_id.get(self.leader_id)
        if leader is None or leader.join_waiter is None:
            leader = next((member for member in self if member.join_waiter is not None), None)
            if leader is None:
                return False
            self.leader_id = leader.member_id
        return True

    def supports_any(self, protocols: Sequence[str]) -> bool:
        """Whether all members support one of `protocols`."""
        return not self._by_id or any(self._support.get(name, 0) == len(self._by_id) for name in protocols)

    def vote(self) -> str:
        """Return the protocol that most members prefer among those that all support. There must be one.

        Ties are broken by the leader's preference, so that the result is deterministic.
        """
        candidates = {name for name, count in self._support.items() if count == len(self._by_id)}
        assert candidates, "a member without a common protocol is rejected"
        votes = dict.fromkeys(candidates, 0)
        for member in self:
            votes[next(item.name for item in member.protocols if item.name in candidates)] += 1
        leader = self._by_id[self.leader_id] if self.leader_id is not None else next(iter(self))
        preference = [item.name for item in leader.protocols if item.name in candidates]
        return max(preference, key=lambda name: votes[name])

    def for_join_response(self, protocol: str | None) -> list[JoinGroupResponseMember]:
        """Return all members with their metadata for `protocol`, for the leader's JoinGroup response."""
        return [
            JoinGroupResponseMember(
                member_id=member.member_id,
                group_instance_id=member.instance_id,
                metadata=member.metadata(protocol),
            )
            for member in self
        ]

    def _count(self, member: Member, step: int) -> None:
        for name in {item.name for item in member.protocols}:
            count = self._support.get(name, 0) + step
            if count:
                self._support[name] = count
            else:
                del self._support[name]
