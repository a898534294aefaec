"""Builds classic group members from JoinGroup requests, and formats error responses and rebalance reasons. No I/O.

Source: KIP-62 (rebalance timeout in v1), KIP-800 (reasons).
"""

from typing import Final

from broker.coordinator.effects import Caller
from broker.coordinator.groups.classic.members import Member, SupportedProtocol
from cluster.errors import ErrorCode
from cluster.wire.messages.groups import JoinGroupRequest, JoinGroupResponse

#: Text from clients is truncated to this many characters.
CLIENT_TEXT_CHARS_MAX: Final = 255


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


def protocols_of(request: JoinGroupRequest) -> tuple[SupportedProtocol, ...]:
    return tuple(SupportedProtocol(protocol.name, protocol.metadata) for protocol in request.protocols)


def rebalance_timeout_ms_of(request: JoinGroupRequest) -> int:
    """Return the rebalance timeout. Version 0 has none and uses the session timeout."""
    return request.session_timeout_ms if request.rebalance_timeout_ms < 0 else request.rebalance_timeout_ms


def join_error(code: ErrorCode, member_id: str) -> JoinGroupResponse:
    return JoinGroupResponse(error_code=code, member_id=member_id)


def reason_suffix(reason: str | None) -> str:
    """Format the client's reason, if any, for appending to a message (KIP-800)."""
    return f": {reason[:CLIENT_TEXT_CHARS_MAX]}" if reason else ""


def format_seconds(duration_ms: int) -> str:
    return f"{duration_ms / 1000:g} s"
