"""The guard of FindCoordinator, which requires DESCRIBE on the group or transactional id."""

from typing import Any, Final

from broker.api.discovery.find_coordinator import KeyType
from broker.api.guards.forms import Guard, error_message_for, on, on_each
from broker.api.guards.gate import Gate
from broker.requests.registry import Handle
from broker.requests.responses import Answer, RequestContext
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.groups import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse

_FIRST_VERSION_WITH_MANY: Final = 4


def _not_found(_request: FindCoordinatorRequest, code: ErrorCode) -> FindCoordinatorResponse:
    return FindCoordinatorResponse(error_code=code, error_message=error_message_for(code), node_id=-1, host="", port=-1)


def _one_not_found(key: str, code: ErrorCode) -> Coordinator:
    return Coordinator(key=key, node_id=-1, host="", port=-1, error_code=code, error_message=error_message_for(code))


def _guards_of(kind: AclResourceType) -> tuple[Guard, Guard]:
    """Return the guards for a single-key request and for a batched request."""
    return (
        on(AclOperation.DESCRIBE, kind, "key", _not_found),
        on_each(
            AclOperation.DESCRIBE,
            lambda image, key: (kind, key),
            "coordinator_keys",
            "coordinators",
            _one_not_found,
        ),
    )


_GUARDS: Final = {
    KeyType.GROUP: _guards_of(AclResourceType.GROUP),
    KeyType.TRANSACTION: _guards_of(AclResourceType.TRANSACTIONAL_ID),
}


def found(gate: Gate, handle: Handle, request: FindCoordinatorRequest, context: RequestContext) -> Answer[Any]:
    if request.key_type not in _GUARDS:
        return handle(request, context)
    of_one, of_many = _GUARDS[KeyType(request.key_type)]
    guard = of_many if context.api_version >= _FIRST_VERSION_WITH_MANY else of_one
    return guard(gate, handle, request, context)
