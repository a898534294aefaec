"""Requests of the Kafka protocol that brokers send to one another.

Coordinators of transactions need other brokers, and other brokers need them. The messages and the handlers are those
that serve clients; they travel over the connections between nodes, never over those of clients.
"""

import struct
from collections.abc import Callable
from typing import Any, Final, TypeVar

from broker.metadata.cluster_view import Images
from broker.requests.registry import ApiTable
from broker.requests.responses import RequestContext, settled
from cluster.seams import Net, Unavailable
from cluster.security.principals import node
from cluster.wire.codec import decode_message, encode_message
from cluster.wire.messages.transactions import ADD_PARTITIONS_TO_TXN, WRITE_TXN_MARKERS
from cluster.wire.schema import Api, Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

ASK: Final = "broker.Broker/Ask"
#: What brokers ask of each other.
_SERVED: Final = frozenset({ADD_PARTITIONS_TO_TXN.key, WRITE_TXN_MARKERS.key})
#: Key and version of the API, in front of the request.
_HEAD: Final = struct.Struct("!HH")


class Peers:
    """`table` is what this broker serves; it is looked at when the first request comes."""

    def __init__(self, *, net: Net, broker_id: int, images: Images, table: Callable[[], ApiTable]) -> None:
        self._net = net
        self._broker_id = broker_id
        self._images = images
        self._table = table
        net.serve_call(ASK, self._serve)

    async def ask(self, broker_id: int, request: Request[ResponseT], version: int, timeout_ms: int) -> ResponseT:
        """The answer of a broker, which may be this one. Raises Unavailable."""
        api = request.api
        if broker_id == self._broker_id:
            answered: ResponseT = await self._handle(f"broker-{broker_id}", api, request, version)
            return answered
        broker = self._images.image.brokers.get(broker_id)
        if broker is None:
            raise Unavailable(f"there is no broker {broker_id}")
        question = _HEAD.pack(api.key, version) + encode_message(request, version)
        answer = await self._net.call(broker.node_endpoint, ASK, question, timeout_ms)
        response: ResponseT = decode_message(api.response, version, answer)  # type: ignore[assignment]
        return response

    async def _serve(self, caller: str, question: bytes) -> bytes:
        """Whatever is wrong with the question is an exception, and Unavailable to the caller."""
        key, version = _HEAD.unpack_from(question)
        assert caller.startswith("broker-"), f"{caller} is no broker"
        assert key in _SERVED, f"brokers do not ask each other for API {key}"
        api = self._table()[key].api
        request = decode_message(api.request, version, question, _HEAD.size)
        return encode_message(await self._handle(caller, api, request, version), version)

    async def _handle(self, caller: str, api: Api, request: Request[Any], version: int) -> Any:
        context = RequestContext(version, caller, listener="", client_address=caller, principal=node(caller))
        return await settled(self._table()[api.key].handle(request, context))
