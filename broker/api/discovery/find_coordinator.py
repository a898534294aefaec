"""FindCoordinator (10): which broker serves a group, a transaction or a share partition.

Versions 0-6. v1 adds key types (KIP-98), v4 several keys per request (KIP-699), v5 TRANSACTION_ABORTABLE (KIP-890),
which does not occur here, and v6 share partitions (KIP-932). The coordinator is the leader of the key's partition in an
internal topic, and its address is the one for the client's listener. The first request creates the topic.
A missing coordinator is reported as COORDINATOR_NOT_AVAILABLE, which clients retry. So is this broker while the key's
partition is isolated, because another broker may have become the coordinator.
"""

import re
from collections.abc import Awaitable, Callable, Mapping
from enum import IntEnum
from typing import Final

from broker.coordinator.routing import leader_of_key, partition_for
from broker.metadata.cluster_view import Images, address_of
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.ids import TopicIdPartition
from cluster.metadata.features import SHARE_VERSION
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from cluster.wire.messages.groups import FIND_COORDINATOR, Coordinator, FindCoordinatorRequest, FindCoordinatorResponse

_FIRST_BATCHED_VERSION: Final = 4
_FIRST_SHARE_VERSION: Final = 6
_SHARE_KEY: Final = re.compile(r".+:[A-Za-z0-9_-]{22}:[0-9]{1,10}", re.DOTALL)


class KeyType(IntEnum):
    GROUP = 0
    TRANSACTION = 1
    SHARE = 2


#: The internal topic for each key type.
_TOPICS: Final[Mapping[int, str]] = {
    KeyType.GROUP: CONSUMER_OFFSETS,
    KeyType.TRANSACTION: TRANSACTION_STATE,
    KeyType.SHARE: SHARE_GROUP_STATE,
}


class CoordinatorsApi:
    """Handles FindCoordinator.

    `create` maps each internal topic to a function that returns when its creation has succeeded or failed.
    `find_replica` returns this broker's replica of a partition.
    """

    def __init__(
        self,
        *,
        images: Images,
        create: Mapping[str, Callable[[], Awaitable[None]]],
        find_replica: Callable[[TopicIdPartition], Partition | None],
    ) -> None:
        self._find_replica = find_replica
        self._images = images
        self._create = create

    @serves(FIND_COORDINATOR, "0-6")
    def find_coordinator(
        self, request: FindCoordinatorRequest, context: RequestContext
    ) -> HandlerResult[FindCoordinatorResponse]:
        topic = self._topic_of(request.key_type, context)
        if topic is not None and self._images.image.topic(topic) is None:
            return self._create_and_find(topic, request, context)
        return self._find(request, context)

    def _topic_of(self, key_type: int, context: RequestContext) -> str | None:
        """Return the internal topic for a key type, or None if the type is unknown or not enabled."""
        if key_type == KeyType.SHARE and (
            context.api_version < _FIRST_SHARE_VERSION or not self._images.image.features.get(SHARE_VERSION)
        ):
            return None
        return _TOPICS.get(key_type)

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
        topic = self._topic_of(key_type, context)
        if topic is None:
            return _error_result(key, ErrorCode.INVALID_REQUEST, f"Unknown key type {key_type}.")
        if key_type == KeyType.SHARE and not _SHARE_KEY.fullmatch(key):
            return _error_result(
                key, ErrorCode.INVALID_REQUEST, "The key must have the form groupId:topicId:partition."
            )
        image = self._images.image
        leader = leader_of_key(image, topic, key)
        address = None if leader is None else address_of(image, leader, context.listener)
        if address is None or self._is_isolated(topic, key):
            return _error_result(key, ErrorCode.COORDINATOR_NOT_AVAILABLE, "The coordinator is not available.")
        return Coordinator(key=key, node_id=address.node_id, host=address.host, port=address.port)

    def _is_isolated(self, topic_name: str, key: str) -> bool:
        topic = self._images.image.topic(topic_name)
        assert topic is not None, "the key has a leader"
        replica = self._find_replica(TopicIdPartition(topic.topic_id, partition_for(key, len(topic.partitions))))
        return replica is not None and replica.is_isolated


def _error_result(key: str, code: ErrorCode, message: str) -> Coordinator:
    return Coordinator(key=key, node_id=-1, host="", port=-1, error_code=code, error_message=message)
