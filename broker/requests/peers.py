"""Kafka requests that brokers send to each other.

Coordinators and partition leaders exchange the same messages, with the same handlers, as clients use. The
messages travel over the gRPC connections between nodes.
"""

import struct
from collections.abc import Callable
from typing import Any, Final, TypeVar

from broker.metadata.cluster_view import Images
from broker.requests.registry import ApiTable, Route
from broker.requests.responses import RequestContext, await_response
from cluster.ids import broker_name
from cluster.seams import Net, Unavailable
from cluster.security.principals import node
from cluster.wire.codec import decode_message, encode_message
from cluster.wire.messages import share_state
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.transactions import ADD_PARTITIONS_TO_TXN, WRITE_TXN_MARKERS
from cluster.wire.schema import Api, Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

ASK: Final = "blumfeld.broker.Broker/Ask"
#: The APIs that a broker serves to other brokers.
_SERVED_APIS: Final = frozenset(
    api.key
    for api in (
        ADD_PARTITIONS_TO_TXN,
        WRITE_TXN_MARKERS,
        PRODUCE,
        share_state.INITIALIZE_SHARE_GROUP_STATE,
        share_state.READ_SHARE_GROUP_STATE,
        share_state.WRITE_SHARE_GROUP_STATE,
        share_state.DELETE_SHARE_GROUP_STATE,
        share_state.READ_SHARE_GROUP_STATE_SUMMARY,
    )
)
#: The API key and version, which precede the request.
_HEADER: Final = struct.Struct("!HH")


class Peers:
    """Sends requests to brokers and serves theirs. `table` returns this broker's APIs; it is called per request."""

    def __init__(self, *, net: Net, broker_id: int, images: Images, table: Callable[[], ApiTable]) -> None:
        self._net = net
        self._broker_id = broker_id
        self._images = images
        self._table = table
        self._private: dict[int, Route] = {}
        net.serve_call(ASK, self._serve)

    def serve_privately(self, route: Route) -> None:
        """Serve an API to brokers, and not to clients."""
        self._private[route.api.key] = route

    def _route(self, key: int) -> Route:
        if key in self._private:
            return self._private[key]
        if key not in _SERVED_APIS:
            raise Unavailable(f"API {key} is not served between brokers")
        return self._table()[key]

    async def send(self, broker_id: int, request: Request[ResponseT], version: int, timeout_ms: int) -> ResponseT:
        """Send a request to a broker, which may be this one, and return the response. Raises Unavailable."""
        api = request.api
        if broker_id == self._broker_id:
            local_response: ResponseT = await self._handle(broker_name(broker_id), api, request, version)
            return local_response
        broker = self._images.image.brokers.get(broker_id)
        if broker is None:
            raise Unavailable(f"broker {broker_id} is not registered")
        encoded_request = _HEADER.pack(api.key, version) + encode_message(request, version)
        encoded_response = await self._net.call(
            broker.node_endpoint, ASK, encoded_request, timeout_ms, receiver=broker.name
        )
        response: ResponseT = decode_message(api.response, version, encoded_response)  # type: ignore[assignment]
        return response

    async def _serve(self, caller: str, encoded_request: bytes) -> bytes:
        """Serve another broker's request. A bad request raises an exception, which the caller sees as Unavailable."""
        key, version = _HEADER.unpack_from(encoded_request)
        if not caller.startswith("broker-"):
            raise Unavailable(f"{caller} is not a broker")
        api = self._route(key).api
        # An append modifies the records in place, so they need a writable buffer.
        request = decode_message(api.request, version, bytearray(encoded_request), _HEADER.size)
        return encode_message(await self._handle(caller, api, request, version), version)

    async def _handle(self, caller: str, api: Api, request: Request[Any], version: int) -> Any:
        context = RequestContext(version, caller, listener="", client_address=caller, principal=node(caller))
        return await await_response(self._route(api.key).serve(request, context))
