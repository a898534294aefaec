"""Request a controller's status, as brokers and other controllers do to find the quorum."""

from cluster.ids import Endpoint
from cluster.metadata.messages import STATUS, StatusRequest, StatusResponse
from cluster.metadata.serde import codec
from cluster.seams import Net


async def request_status(net: Net, controller: Endpoint, timeout_ms: int) -> StatusResponse:
    """Raises Unavailable and ValueError."""
    request = codec(StatusRequest).encode(StatusRequest())
    return codec(StatusResponse).decode(await net.call(controller, STATUS, request, timeout_ms))
