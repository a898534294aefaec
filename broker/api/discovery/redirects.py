"""Sends clients to other brokers while this broker leads isolated partitions (see `broker.replication.isolation`).

Clients need both an error and a closed connection. franz-go requests metadata at once only after an error. Java and
librdkafka request it on a connection that is already open, where this broker names itself as the leader again. If no
other broker responds, clients come back and are served for a while, so the only surviving broker can still be read.

A connection is closed when it writes to an isolated partition, has read one to its end, or belongs to a group member.
Administrative requests, and requests for other partitions, close nothing. The handlers are wrapped only while there are
isolated partitions.
"""

import logging
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from broker.replication.isolation import Isolation
from broker.requests.registry import ApiTable, Handle
from broker.requests.responses import CloseConnection, HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.seams import Clock
from cluster.wire.messages.consumer_groups import CONSUMER_GROUP_HEARTBEAT
from cluster.wire.messages.fetch import FETCH, NEW_SESSION_EPOCH, NO_SESSION_EPOCH, FetchRequest, FetchResponse
from cluster.wire.messages.groups import HEARTBEAT
from cluster.wire.messages.produce import PRODUCE, ProduceRequest
from cluster.wire.messages.share_fetch import SHARE_FETCH
from cluster.wire.messages.share_groups import SHARE_GROUP_HEARTBEAT
from cluster.wire.messages.streams_groups import STREAMS_GROUP_HEARTBEAT

log = logging.getLogger(__name__)

CHECK_MS: Final = 250
#: How long a client that comes back is served before its connection is closed again.
STAY_MS: Final = 1000
#: A connection that is first seen this soon after the isolation began was open before, and is closed at once.
FIRST_ROUND_MS: Final = 1000
#: The longest wait of a fetch from an isolated partition.
FETCH_WAIT_MS_MAX: Final = 250

_MEMBER_APIS: Final = (HEARTBEAT, CONSUMER_GROUP_HEARTBEAT, SHARE_GROUP_HEARTBEAT, STREAMS_GROUP_HEARTBEAT, SHARE_FETCH)
_REASON: Final = "this broker reaches neither the controllers nor its followers, so the client should ask another"


class Redirects:
    """`heartbeat_overdue_ms` returns for how long the controllers have failed to respond."""

    def __init__(
        self, *, table: ApiTable, isolation: Isolation, heartbeat_overdue_ms: Callable[[], int], clock: Clock
    ) -> None:
        self._table = table
        self._isolation = isolation
        self._heartbeat_overdue_ms = heartbeat_overdue_ms
        self._clock = clock
        #: The handlers that are wrapped, by API key; empty while no partition is isolated.
        self._originals: dict[int, Handle] = {}
        #: Each isolated partition, once with its topic's name and once with its id.
        self._isolated: set[tuple[str | Uuid, int]] = set()
        self._began_ms = 0
        #: When each connection is due to be closed, by client address.
        self._due_ms: dict[str, int] = {}
        #: The connections that have got NOT_LEADER_OR_FOLLOWER for a fetch.
        self._refused: set[str] = set()

    async def run(self) -> None:
        while True:
            await self._clock.sleep_ms(CHECK_MS)
            self.check()

    def check(self) -> None:
        """Update the isolated partitions, and start or stop redirecting."""
        self._isolation.on_tick(self._heartbeat_overdue_ms(), self._clock.now_ms())
        partitions = self._isolation.partitions
        self._isolated = {(topic, each.partition) for each in partitions for topic in (each.topic, each.topic_id)}
        if partitions and not self._originals:
            log.warning(
                "this broker reaches neither the controllers nor the followers of %d partitions, and may have been "
                "replaced as their leader: it refuses writes to them, and sends their clients to other brokers",
                len(partitions),
            )
            self._start()
        elif self._originals and not partitions:
            log.info("this broker is no longer isolated")
            for key, handle in self._originals.items():
                self._table[key].handle = handle
            self._originals = {}
            self._due_ms.clear()
            self._refused.clear()

    def _start(self) -> None:
        self._began_ms = self._clock.now_ms()
        wrappers: dict[int, Callable[[Handle, Any, RequestContext], HandlerResult[Any]]] = {
            PRODUCE.key: self._produce,
            FETCH.key: self._fetch,
        }
        for api in _MEMBER_APIS:
            wrappers[api.key] = self._member_request
        self._originals = {key: self._table[key].handle for key in wrappers if key in self._table}
        for key, handle in self._originals.items():
            self._table[key].handle = partial(wrappers[key], handle)

    def _produce(self, handle: Handle, request: ProduceRequest, context: RequestContext) -> HandlerResult[Any]:
        keys = ((each.name or each.topic_id, data.index) for each in request.topic_data for data in each.partition_data)
        if not self._isolated.isdisjoint(keys) and self._is_due(context):
            raise CloseConnection(_REASON)
        return handle(request, context)

    def _fetch(self, handle: Handle, request: FetchRequest, context: RequestContext) -> HandlerResult[Any]:
        # Only a full request tells which partitions the client reads.
        if request.session_epoch > NEW_SESSION_EPOCH:
            return FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        request.session_epoch = NO_SESSION_EPOCH
        keys = ((each.topic or each.topic_id, item.partition) for each in request.topics for item in each.partitions)
        if self._isolated.isdisjoint(keys):
            return handle(request, context)
        if not self._is_due(context):
            request.max_wait_ms = min(request.max_wait_ms, FETCH_WAIT_MS_MAX)
            return handle(request, context)
        request.max_wait_ms = 0
        result = handle(request, context)
        if not isinstance(result, FetchResponse):
            return result
        isolated = [
            data
            for each in result.responses
            for data in each.partitions
            if (each.topic or each.topic_id, data.partition_index) in self._isolated
        ]
        if not any(data.records for data in isolated):
            if context.client_address in self._refused:
                raise CloseConnection(_REASON)
            self._refused.add(context.client_address)
            for data in isolated:
                data.error_code = data.error_code or ErrorCode.NOT_LEADER_OR_FOLLOWER
        return result

    def _member_request(self, handle: Handle, request: object, context: RequestContext) -> HandlerResult[Any]:
        if self._is_due(context):
            raise CloseConnection(_REASON)
        return handle(request, context)

    def _is_due(self, context: RequestContext) -> bool:
        """Return whether the client has been served for long enough. Requests of other brokers never are."""
        if context.close_callbacks is None:
            return False
        address, now_ms = context.client_address, self._clock.now_ms()
        if address not in self._due_ms:
            self._due_ms[address] = now_ms if now_ms - self._began_ms < FIRST_ROUND_MS else now_ms + STAY_MS
            context.close_callbacks[self] = partial(self._forget, address)
        return now_ms >= self._due_ms[address]

    def _forget(self, address: str) -> None:
        self._due_ms.pop(address, None)
        self._refused.discard(address)
