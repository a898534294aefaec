"""What a classic group and its members say to each other: from requests to members, from outcomes to answers.

Pure functions; never changes a group.

Source: KIP-62 (version 1: rebalance timeout), KIP-800 (reasons).
"""

from typing import Final

from broker.coordinator.effects import Caller
from broker.coordinator.groups.classic.members import Member, Supported
from cluster.errors import ErrorCode
from cluster.wire.messages.groups import JoinGroupRequest, JoinGroupResponse

#: Of what clients say for people, in characters.
WORDS_MAX: Final = 255


def member_of(caller: Caller, request: JoinGroupRequest, member_id: str) -> Member:
    return Member(
        member_id=member_id,
        instance_id=request.group_instance_id,
        client_id=caller.client_id,
        client_host=caller.host,
        rebalance_timeout_ms=rebalance_timeout_ms_of(request),
        session_timeout_ms=request.session_timeout_ms,
        protocols=protocols_of(request),
    )


def protocols_of(request: JoinGroupRequest) -> tuple[Supported, ...]:
    return tuple(Supported(protocol.name, protocol.metadata) for protocol in request.protocols)


def rebalance_timeout_ms_of(request: JoinGroupRequest) -> int:
    """Version 0 knows the session only."""
    return request.session_timeout_ms if request.rebalance_timeout_ms < 0 else request.rebalance_timeout_ms


def join_refusal(code: ErrorCode, member_id: str) -> JoinGroupResponse:
    return JoinGroupResponse(error_code=code, member_id=member_id)


def because(reason: str | None) -> str:
    """What the client says, if it does (KIP-800)."""
    return f": {reason[:WORDS_MAX]}" if reason else ""


def seconds(duration_ms: int) -> str:
    return f"{duration_ms / 1000:g} s"
