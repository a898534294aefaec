"""Request a controller's status, as brokers and other controllers do to find the quorum."""

from cluster.ids import Endpoint, controller_name
from cluster.metadata.messages import STATUS, StatusRequest, StatusResponse
from cluster.metadata.releases import why_unsupported
from cluster.metadata.serde import codec
from cluster.seams import ANY_RECEIVER, Net, NotServed, Unavailable


async def request_status(
    net: Net, controller: Endpoint, timeout_ms: int, controller_id: int | None = None
) -> StatusResponse:
    """Without `controller_id`, a controller of any id and cluster may respond. Raises Unavailable and ValueError."""
    request = codec(StatusRequest).encode(StatusRequest())
    receiver = ANY_RECEIVER if controller_id is None else controller_name(controller_id)
    try:
        response = await net.call(controller, STATUS, request, timeout_ms, receiver=receiver)
    except NotServed:
        raise Unavailable(f"that port is not a controller's, or {why_unsupported('its node')}") from None
    return codec(StatusResponse).decode(response)
