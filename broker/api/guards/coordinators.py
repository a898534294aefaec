"""The guard of FindCoordinator, which requires DESCRIBE on the group or transactional id.

Only brokers need a share coordinator, so finding one requires CLUSTER_ACTION.
"""

from typing import Any, Final

from broker.api.discovery.find_coordinator import KeyType
from broker.api.guards.access import AccessControl
from broker.api.guards.common import Guard, error_message_for, require, require_on_each
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from broker.security.authorizer import CLUSTER
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.groups import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse

_FIRST_BATCHED_VERSION: Final = 4


def _error_response(_request: FindCoordinatorRequest, code: ErrorCode) -> FindCoordinatorResponse:
    return FindCoordinatorResponse(error_code=code, error_message=error_message_for(code), node_id=-1, host="", port=-1)


def _key_error(key: str, code: ErrorCode) -> Coordinator:
    return Coordinator(key=key, node_id=-1, host="", port=-1, error_code=code, error_message=error_message_for(code))


def _guards_of(kind: AclResourceType) -> tuple[Guard, Guard]:
    """Return the guards for a single-key request and for a batched request."""
    return (
        require(AclOperation.DESCRIBE, kind, "key", _error_response),
        require_on_each(
            AclOperation.DESCRIBE,
            lambda image, key: (kind, key),
            "coordinator_keys",
            "coordinators",
            _key_error,
        ),
    )


_GUARDS: Final = {
    KeyType.GROUP: _guards_of(AclResourceType.GROUP),
    KeyType.TRANSACTION: _guards_of(AclResourceType.TRANSACTIONAL_ID),
}
_SHARE_GUARD: Final = require_on_each(
    AclOperation.CLUSTER_ACTION, lambda image, key: CLUSTER, "coordinator_keys", "coordinators", _key_error
)


def find_coordinator(
    access: AccessControl, handle: Handle, request: FindCoordinatorRequest, context: RequestContext
) -> HandlerResult[Any]:
    if request.key_type == KeyType.SHARE and context.api_version >= _FIRST_BATCHED_VERSION:
        return _SHARE_GUARD(access, handle, request, context)
    if request.key_type not in _GUARDS:
        return handle(request, context)
    single_guard, batch_guard = _GUARDS[KeyType(request.key_type)]
    guard = batch_guard if context.api_version >= _FIRST_BATCHED_VERSION else single_guard
    return guard(access, handle, request, context)
