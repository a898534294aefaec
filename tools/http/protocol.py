"""The HTTP protocol of all our HTTP servers, on which silent connections cannot lock others out.

uvicorn answers 503 once it has `limit_concurrency` connections, and never closes one that has not finished a request.
"""

import asyncio
from itertools import count
from typing import Final

from uvicorn.protocols.http.h11_impl import H11Protocol

from tools.http.send_queue import SendQueue

_ARRIVALS: Final = count()


class EvictingHttpProtocol(H11Protocol):
    """At the connection limit, makes room by closing the oldest connection that is waiting for its client."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        self._arrival = next(_ARRIVALS)
        self.send_queue = SendQueue(transport)
        if self.limit_concurrency is not None and len(self.connections) + 1 >= self.limit_concurrency:
            waiting = [each for each in self.connections if isinstance(each, EvictingHttpProtocol) and each._is_waiting]
            if waiting:
                oldest = min(waiting, key=lambda each: each._arrival)
                self.connections.discard(oldest)
                oldest.send_queue.abort()
        super().connection_made(transport)

    @property
    def _is_waiting(self) -> bool:
        """Whether the client has yet to complete a request, or to read a response."""
        return not self.cycle or self.cycle.response_complete or self.cycle.more_body or self.flow.write_paused
