"""The limits that bound the memory of one client connection."""

from dataclasses import dataclass
from typing import Final

#: The most requests that one connection may have in flight, however small they are.
REQUESTS_IN_FLIGHT_MAX: Final = 4096


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionLimits:
    """The limits of one connection."""

    #: socket.request.max.bytes: the largest request.
    request_bytes: int
    #: queued.max.request.bytes: the total size of requests in flight and of unsent responses.
    queued_bytes: int
    #: The most requests in flight, however small they are.
    requests: int = REQUESTS_IN_FLIGHT_MAX
