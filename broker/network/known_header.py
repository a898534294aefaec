"""What follows from the header of a connection's last request, which the next request usually repeats. No I/O."""

from struct import Struct
from typing import Final

from broker.requests.registry import Route
from broker.requests.responses import RequestContext
from cluster.wire.layouts import c_codec

#: The API key and version as one number, and the correlation id. The client id and the tagged fields follow.
_START: Final = Struct(">ii")
_START_SIZE: Final = 8
#: A longer header is not remembered.
_SIZE_MAX: Final = 1024


class KnownHeader:
    """The header in `frame[:size]`."""

    __slots__ = ("_api", "_rest", "context", "route", "size", "try_decode")

    def __init__(self, frame: memoryview, size: int, route: Route, context: RequestContext) -> None:
        self.size = size
        self.route = route
        self.context = context
        self.try_decode = c_codec(route.request, context.api_version).decode
        self._api: int = _START.unpack_from(frame)[0]
        self._rest = bytes(frame[_START_SIZE:size]) if size <= _SIZE_MAX else None

    def correlation_id_of(self, frame: memoryview) -> int | None:
        """Return None unless the header of `frame` differs from this one only in its correlation id."""
        if frame[_START_SIZE : self.size].tobytes() != self._rest:
            return None
        fields: tuple[int, int] = _START.unpack_from(frame)
        return fields[1] if fields[0] == self._api else None
