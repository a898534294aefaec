"""FindCoordinator (10): which broker serves a group or a transaction.

Versions 0-6. v1 adds key types (KIP-98), v4 several keys per request (KIP-699), v5 TRANSACTION_ABORTABLE (KIP-890),
which does not occur here, and v6 share groups (KIP-932), which are not supported. The coordinator is the leader of the
key's partition in an internal topic, and its address is the one for the client's listener. The first request creates
the topic. Every failure is reported as COORDINATOR_NOT_AVAILABLE, which clients retry.
"""

from collections.abc import Awaitable, Callable, Mapping
from enum import IntEnum
from typing import Final

from broker.coordinator.routing import leader_of_key
from broker.metadata.cluster_view import Images, address_of
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from cluster.wire.messages.groups import FIND_COORDINATOR, Coordinator, FindCoordinatorRequest, FindCoordinatorResponse

_FIRST_BATCHED_VERSION: Final = 4


class KeyType(IntEnum):
    GROUP = 0
    TRANSACTION = 1


#: The internal topic for each key type.
_TOPICS: Final[Mapping[int, str]] = {KeyType.GROUP: CONSUMER_OFFSETS, KeyType.TRANSACTION: TRANSACTION_STATE}


class CoordinatorsApi:
    """Handles FindCoordinator.

    `create` maps each internal topic to a function that returns when its creation has succeeded or failed.
    """

    def __init__(self, *, images: Images, create: Mapping[str, Callable[[], Awaitable[None]]]) -> None:
        self._images = images
        self._create = create

    @serves(FIND_COORDINATOR, "0-6")
    def find_coordinator(
        self, request: FindCoordinatorRequest, context: RequestContext
    ) -> HandlerResult[FindCoordinatorResponse]:
        topic = _TOPICS.get(request.key_type)
        if topic is not None and self._images.image.topic(topic) is None:
            return self._create_and_find(topic, request, context)
        return self._find(request, context)

    async def _create_and_find(
        self, topic: str, request: FindCoordinatorRequest, context: RequestContext
    ) -> FindCoordinatorResponse:
        await self._create[topic]()
        return self._find(request, context)

    def _find(self, request: FindCoordinatorRequest, context: RequestContext) -> FindCoordinatorResponse:
        if context.api_version >= _FIRST_BATCHED_VERSION:
            keys = request.coordinator_keys
            return FindCoordinatorResponse(
                coordinators=[self._coordinator(request.key_type, key, context) for key in keys]
            )
        found = self._coordinator(request.key_type, request.key, context)
        return FindCoordinatorResponse(
            error_code=found.error_code,
            error_message=found.error_message,
            node_id=found.node_id,
            host=found.host,
            port=found.port,
        )

    def _coordinator(self, key_type: int, key: str, context: RequestContext) -> Coordinator:
        topic = _TOPICS.get(key_type)
        if topic is None:
            return _error_result(key, ErrorCode.INVALID_REQUEST, f"Unknown key type {key_type}.")
        image = self._images.image
        leader = leader_of_key(image, topic, key)
        address = None if leader is None else address_of(image, leader, context.listener)
        if address is None:
            return _error_result(key, ErrorCode.COORDINATOR_NOT_AVAILABLE, "The coordinator is not available.")
        return Coordinator(key=key, node_id=address.node_id, host=address.host, port=address.port)


def _error_result(key: str, code: ErrorCode, message: str) -> Coordinator:
    return Coordinator(key=key, node_id=-1, host="", port=-1, error_code=code, error_message=message)
