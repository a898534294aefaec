"""A table of a classic group's responses in each state. It runs against any implementation of `GroupClient`.

The error codes are Apache Kafka's: `tests/e2e/coordinators/test_groups.py` runs this table over sockets, and the
table was recorded against Kafka 4.3. The group in every scene has three members: a leader, a follower and a static
member.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, Protocol

from cluster.errors import ErrorCode
from cluster.wire.messages.groups import (
    DescribeGroupsRequest,
    HeartbeatRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    JoinGroupResponse,
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberIdentity,
    SyncGroupRequest,
    SyncGroupRequestAssignment,
)
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from cluster.wire.schema import Request, Response

#: This topic must exist for offset commits to succeed.
TOPIC: Final = "what-groups-read"
INSTANCE: Final = "instance-1"
SESSION_TIMEOUT_MS: Final = 20_000
REBALANCE_TIMEOUT_MS: Final = 40_000

#: The expected outcome of a request that gets no response yet.
WAITS: Final = "waits"
#: The state of a group that does not exist.
DEAD: Final = "Dead"
NONE: Final = ErrorCode.NONE


class Pending(Protocol):
    """A request in flight."""

    def answer(self) -> Response:
        """Return the response, which must arrive soon."""
        ...

    def waits(self) -> bool:
        """Return whether the response is still pending."""
        ...


class GroupClient(Protocol):
    """Sends requests to one group, each on a separate connection."""

    def send(self, request: Request[Any], version: int) -> Pending: ...


def protocols(*names: str, metadata: bytes = b"reads") -> list[JoinGroupRequestProtocol]:
    return [JoinGroupRequestProtocol(name=name, metadata=metadata) for name in names]


def join(
    group_id: str,
    member_id: str = "",
    *,
    instance_id: str | None = None,
    names: tuple[str, ...] = ("range", "roundrobin"),
    metadata: bytes = b"reads",
    protocol_type: str = "table",
    session_timeout_ms: int = SESSION_TIMEOUT_MS,
    rebalance_timeout_ms: int = REBALANCE_TIMEOUT_MS,
    reason: str | None = None,
) -> JoinGroupRequest:
    return JoinGroupRequest(
        group_id=group_id,
        session_timeout_ms=session_timeout_ms,
        rebalance_timeout_ms=rebalance_timeout_ms,
        member_id=member_id,
        group_instance_id=instance_id,
        protocol_type=protocol_type,
        protocols=protocols(*names, metadata=metadata),
        reason=reason,
    )


def sync(
    group_id: str,
    member_id: str,
    generation: int,
    *,
    instance_id: str | None = None,
    protocol_type: str | None = "table",
    protocol_name: str | None = "range",
    assignments: dict[str, bytes] | None = None,
) -> SyncGroupRequest:
    return SyncGroupRequest(
        group_id=group_id,
        generation_id=generation,
        member_id=member_id,
        group_instance_id=instance_id,
        protocol_type=protocol_type,
        protocol_name=protocol_name,
        assignments=[
            SyncGroupRequestAssignment(member_id=name, assignment=assignment)
            for name, assignment in (assignments or {}).items()
        ],
    )


def heartbeat(group_id: str, member_id: str, generation: int, *, instance_id: str | None = None) -> HeartbeatRequest:
    return HeartbeatRequest(
        group_id=group_id, generation_id=generation, member_id=member_id, group_instance_id=instance_id
    )


def leave(group_id: str, member_id: str, *, instance_id: str | None = None, reason: str | None = None) -> Any:
    identity = MemberIdentity(member_id=member_id, group_instance_id=instance_id, reason=reason)
    return LeaveGroupRequest(group_id=group_id, members=[identity])


def commit(group_id: str, member_id: str, generation: int, *, instance_id: str | None = None) -> OffsetCommitRequest:
    partition = OffsetCommitRequestPartition(partition_index=0, committed_offset=1, committed_metadata="")
    return OffsetCommitRequest(
        group_id=group_id,
        generation_id_or_member_epoch=generation,
        member_id=member_id,
        group_instance_id=instance_id,
        topics=[OffsetCommitRequestTopic(name=TOPIC, partitions=[partition])],
    )


def code_of(response: Response) -> ErrorCode:
    """Return the single error code of a group response."""
    match response:
        case LeaveGroupResponse(error_code=0, members=[only]):
            return ErrorCode(only.error_code)
        case OffsetCommitResponse():
            return ErrorCode(response.topics[0].partitions[0].error_code)
        case _:
            return ErrorCode(response.error_code)  # type: ignore[attr-defined]


@dataclass(slots=True)
class PreparedGroup:
    """A group in a prepared state. The member ids remain set after the members have left."""

    group_id: str
    leader: str
    follower: str
    static: str
    #: The latest generation of the members.
    generation: int


def joined(client: GroupClient, group_id: str, **options: Any) -> tuple[str, Pending]:
    """Join a new member in two steps (KIP-394). Return its id and its pending JoinGroup."""
    required = client.send(join(group_id, **options), 9).answer()
    assert isinstance(required, JoinGroupResponse)
    assert required.error_code == ErrorCode.MEMBER_ID_REQUIRED
    return required.member_id, client.send(join(group_id, required.member_id, **options), 9)


def generation_of(pending: Pending) -> JoinGroupResponse:
    response = pending.answer()
    assert isinstance(response, JoinGroupResponse)
    assert response.error_code == NONE
    return response


def completing(client: GroupClient, group_id: str) -> PreparedGroup:
    """Build a group in which all three members have joined but not synced. Requires an initial rebalance delay of 0."""
    leader, first = joined(client, group_id)
    generation = generation_of(first).generation_id
    assert code_of(client.send(sync(group_id, leader, generation, assignments={leader: b"all"}), 5).answer()) == NONE
    follower, second = joined(client, group_id)
    third = client.send(join(group_id, instance_id=INSTANCE), 9)
    assert second.waits()
    assert third.waits()
    generation = generation_of(client.send(join(group_id, leader), 9)).generation_id
    assert generation_of(second).generation_id == generation
    return PreparedGroup(group_id, leader, follower, generation_of(third).member_id, generation)


def stable(client: GroupClient, group_id: str) -> PreparedGroup:
    """Build a group in which every member has an assignment."""
    prepared = completing(client, group_id)
    parts = {prepared.leader: b"one", prepared.follower: b"two", prepared.static: b"three"}
    for member_id in (prepared.leader, prepared.follower, prepared.static):
        instance_id = INSTANCE if member_id == prepared.static else None
        request = sync(group_id, member_id, prepared.generation, instance_id=instance_id, assignments=parts)
        response = client.send(request, 5).answer()
        assert code_of(response) == NONE
        assert response.assignment == parts[member_id]  # type: ignore[attr-defined]
    return prepared


def preparing(client: GroupClient, group_id: str) -> PreparedGroup:
    """Build a group in which the leader has rejoined and waits for the other two members."""
    prepared = stable(client, group_id)
    assert client.send(join(group_id, prepared.leader), 9).waits()
    return prepared


def empty(client: GroupClient, group_id: str) -> PreparedGroup:
    """Build a group that all three members have left."""
    prepared = stable(client, group_id)
    for member_id in (prepared.leader, prepared.follower, prepared.static):
        assert code_of(client.send(leave(group_id, member_id), 5).answer()) == NONE
    return prepared


def unborn(client: GroupClient, group_id: str) -> PreparedGroup:
    """Return a scene for a group that no member has ever joined."""
    return PreparedGroup(group_id, "leader", "follower", "static", 1)


GROUP_STATES: Final[dict[str, Callable[[GroupClient, str], PreparedGroup]]] = {
    "unborn": unborn,
    "empty": empty,
    "preparing": preparing,
    "completing": completing,
    "stable": stable,
}

#: Builds a request for a scene, and returns it with the version to send.
Make = Callable[[PreparedGroup], tuple[Request[Any], int]]

REQUESTS: Final[dict[str, Make]] = {
    "join, version 3, no id": lambda s: (join(s.group_id), 3),
    "join, version 4, no id": lambda s: (join(s.group_id), 4),
    "join of an unknown id": lambda s: (join(s.group_id, "stranger"), 9),
    "join of the leader": lambda s: (join(s.group_id, s.leader), 9),
    "join of the follower": lambda s: (join(s.group_id, s.follower), 9),
    "join of the follower, changed": lambda s: (join(s.group_id, s.follower, metadata=b"reads more"), 9),
    "join of another type": lambda s: (join(s.group_id, protocol_type="other"), 9),
    "join without a common protocol": lambda s: (join(s.group_id, names=("sticky",)), 9),
    "join without protocols": lambda s: (join(s.group_id, names=()), 9),
    "join without a type": lambda s: (join(s.group_id, protocol_type=""), 9),
    "join with a session too short": lambda s: (join(s.group_id, session_timeout_ms=10), 9),
    "join with a session too long": lambda s: (join(s.group_id, session_timeout_ms=2**31 - 1), 9),
    "join without a group": lambda s: (join(""), 9),
    "join of a new instance": lambda s: (join(s.group_id, instance_id="instance-2"), 9),
    "join of the instance, no id": lambda s: (join(s.group_id, instance_id=INSTANCE), 9),
    "join of the instance, no id, version 8": lambda s: (join(s.group_id, instance_id=INSTANCE), 8),
    "join of the static member": lambda s: (join(s.group_id, s.static, instance_id=INSTANCE), 9),
    "join of the instance under another id": lambda s: (join(s.group_id, s.follower, instance_id=INSTANCE), 9),
    "join of an unknown instance with an id": lambda s: (join(s.group_id, s.follower, instance_id="nobody"), 9),
    "sync of the leader": lambda s: (sync(s.group_id, s.leader, s.generation), 5),
    "sync of the follower": lambda s: (sync(s.group_id, s.follower, s.generation), 5),
    "sync of an unknown id": lambda s: (sync(s.group_id, "stranger", s.generation), 5),
    "sync of an earlier generation": lambda s: (sync(s.group_id, s.follower, s.generation - 1), 5),
    "sync of a later generation": lambda s: (sync(s.group_id, s.follower, s.generation + 1), 5),
    "sync of another type": lambda s: (sync(s.group_id, s.follower, s.generation, protocol_type="other"), 5),
    "sync of another protocol": lambda s: (sync(s.group_id, s.follower, s.generation, protocol_name="sticky"), 5),
    "sync without a protocol": lambda s: (sync(s.group_id, s.follower, s.generation, protocol_name=None), 5),
    "sync without a protocol, version 4": lambda s: (
        sync(s.group_id, s.follower, s.generation, protocol_type=None, protocol_name=None),
        4,
    ),
    "sync of the instance under another id": lambda s: (
        sync(s.group_id, s.follower, s.generation, instance_id=INSTANCE),
        5,
    ),
    "heartbeat": lambda s: (heartbeat(s.group_id, s.follower, s.generation), 4),
    "heartbeat of an unknown id": lambda s: (heartbeat(s.group_id, "stranger", s.generation), 4),
    "heartbeat of an earlier generation": lambda s: (heartbeat(s.group_id, s.follower, s.generation - 1), 4),
    "heartbeat of the instance under another id": lambda s: (
        heartbeat(s.group_id, s.follower, s.generation, instance_id=INSTANCE),
        4,
    ),
    "commit": lambda s: (commit(s.group_id, s.follower, s.generation), 8),
    "commit of an unknown id": lambda s: (commit(s.group_id, "stranger", s.generation), 8),
    "commit of an earlier generation": lambda s: (commit(s.group_id, s.follower, s.generation - 1), 8),
    "commit of the instance under another id": lambda s: (
        commit(s.group_id, s.follower, s.generation, instance_id=INSTANCE),
        8,
    ),
    "commit of nobody": lambda s: (commit(s.group_id, "", -1), 8),
    "commit of nobody in a generation": lambda s: (commit(s.group_id, "", s.generation), 8),
    "commit of a member without generation": lambda s: (commit(s.group_id, s.follower, -1), 8),
    "leave": lambda s: (leave(s.group_id, s.follower), 5),
    "leave, version 2": lambda s: (LeaveGroupRequest(group_id=s.group_id, member_id=s.follower), 2),
    "leave of an unknown id": lambda s: (leave(s.group_id, "stranger"), 5),
    "leave of the instance": lambda s: (leave(s.group_id, "", instance_id=INSTANCE), 5),
    "leave of an unknown instance": lambda s: (leave(s.group_id, "", instance_id="nobody"), 5),
    "leave of the instance under another id": lambda s: (leave(s.group_id, s.follower, instance_id=INSTANCE), 5),
    "leave of nobody": lambda s: (leave(s.group_id, ""), 5),
}

#: Apache Kafka 4.3's response in each of `GROUP_STATES`, followed by the new group state if the state changes.
EXPECTED: Final[dict[str, tuple[str, str, str, str, str]]] = {
    "join, version 3, no id": (
        "NONE",
        "NONE: CompletingRebalance",
        "waits",
        "waits: PreparingRebalance",
        "waits: PreparingRebalance",
    ),
    "join, version 4, no id": (
        "MEMBER_ID_REQUIRED",
        "MEMBER_ID_REQUIRED",
        "MEMBER_ID_REQUIRED",
        "MEMBER_ID_REQUIRED",
        "MEMBER_ID_REQUIRED",
    ),
    "join of an unknown id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "join of the leader": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "waits", "NONE", "waits: PreparingRebalance"),
    "join of the follower": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "waits", "NONE", "NONE"),
    "join of the follower, changed": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "waits",
        "waits: PreparingRebalance",
        "waits: PreparingRebalance",
    ),
    "join of another type": (
        "MEMBER_ID_REQUIRED",
        "MEMBER_ID_REQUIRED",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "join without a common protocol": (
        "MEMBER_ID_REQUIRED",
        "MEMBER_ID_REQUIRED",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "join without protocols": (
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "join without a type": (
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "join with a session too short": (
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
    ),
    "join with a session too long": (
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
        "INVALID_SESSION_TIMEOUT",
    ),
    "join without a group": (
        "INVALID_GROUP_ID",
        "INVALID_GROUP_ID",
        "INVALID_GROUP_ID",
        "INVALID_GROUP_ID",
        "INVALID_GROUP_ID",
    ),
    "join of a new instance": (
        "NONE",
        "NONE: CompletingRebalance",
        "waits",
        "waits: PreparingRebalance",
        "waits: PreparingRebalance",
    ),
    "join of the instance, no id": ("NONE", "NONE: CompletingRebalance", "waits", "waits: PreparingRebalance", "NONE"),
    "join of the instance, no id, version 8": (
        "NONE",
        "NONE: CompletingRebalance",
        "waits",
        "waits: PreparingRebalance",
        "NONE",
    ),
    "join of the static member": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "waits", "NONE", "NONE"),
    "join of the instance under another id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
    ),
    "join of an unknown instance with an id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "sync of the leader": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "REBALANCE_IN_PROGRESS", "NONE: Stable", "NONE"),
    "sync of the follower": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "REBALANCE_IN_PROGRESS", "waits", "NONE"),
    "sync of an unknown id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "sync of an earlier generation": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
    ),
    "sync of a later generation": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
    ),
    "sync of another type": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "sync of another protocol": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "sync without a protocol": (
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
        "INCONSISTENT_GROUP_PROTOCOL",
    ),
    "sync without a protocol, version 4": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "REBALANCE_IN_PROGRESS",
        "waits",
        "NONE",
    ),
    "sync of the instance under another id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
    ),
    "heartbeat": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "REBALANCE_IN_PROGRESS", "NONE", "NONE"),
    "heartbeat of an unknown id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "heartbeat of an earlier generation": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
    ),
    "heartbeat of the instance under another id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
    ),
    "commit": ("ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID", "NONE", "REBALANCE_IN_PROGRESS", "NONE"),
    "commit of an unknown id": (
        "ILLEGAL_GENERATION",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "commit of an earlier generation": (
        "ILLEGAL_GENERATION",
        "UNKNOWN_MEMBER_ID",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
    ),
    "commit of the instance under another id": (
        "ILLEGAL_GENERATION",
        "UNKNOWN_MEMBER_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
    ),
    "commit of nobody": ("NONE", "NONE", "UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID"),
    "commit of nobody in a generation": (
        "ILLEGAL_GENERATION",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "commit of a member without generation": (
        "NONE",
        "NONE",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
        "ILLEGAL_GENERATION",
    ),
    "leave": ("UNKNOWN_MEMBER_ID", "UNKNOWN_MEMBER_ID", "NONE", "NONE: PreparingRebalance", "NONE: PreparingRebalance"),
    "leave, version 2": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "NONE",
        "NONE: PreparingRebalance",
        "NONE: PreparingRebalance",
    ),
    "leave of an unknown id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "leave of the instance": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "NONE",
        "NONE: PreparingRebalance",
        "NONE: PreparingRebalance",
    ),
    "leave of an unknown instance": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
    "leave of the instance under another id": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
        "FENCED_INSTANCE_ID",
    ),
    "leave of nobody": (
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
        "UNKNOWN_MEMBER_ID",
    ),
}


def state_of(client: GroupClient, group_id: str) -> str:
    """Return the group state that DescribeGroups reports."""
    response = client.send(DescribeGroupsRequest(groups=[group_id]), 5).answer()
    state: str = response.groups[0].group_state  # type: ignore[attr-defined]
    return state


def outcome_of(client: GroupClient, prepared: PreparedGroup, request: Make) -> str:
    """Send the request in the scene and return its outcome in the notation of `EXPECTED`."""
    before = state_of(client, prepared.group_id)
    pending = client.send(*request(prepared))
    code = WAITS if pending.waits() else code_of(pending.answer()).name
    after = state_of(client, prepared.group_id)
    # Whether a newly created group is already visible depends on timing.
    return code if before in (after, DEAD) else f"{code}: {after}"
