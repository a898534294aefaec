"""Serves requests that arrived together on one connection as one, if their route can merge them. No I/O."""

from typing import Any

from broker.requests.registry import MergedRequest, Route
from broker.requests.responses import BurstRejected, HandlerResult, RequestContext
from cluster.wire.schema import Request


class RequestMerger:
    def __init__(self) -> None:
        #: How many requests of a rejected burst remain to be served one by one.
        self._unmerged_requests = 0

    def serve(
        self,
        route: Route,
        first: Request[Any],
        context: RequestContext,
        received: memoryview,
        body_offset: int,
        size_max: int,
        requests_max: int,
    ) -> tuple[MergedRequest, HandlerResult[Any]] | None:
        """Serve the burst that starts with `first` in `received`. Returns None if `first` must be served alone."""
        assert route.merge is not None, "the route can merge requests"
        if self._unmerged_requests:
            self._unmerged_requests -= 1
            return None
        merged = route.merge(received, first, context.api_version, body_offset, size_max, requests_max)
        if merged is None:
            return None
        try:
            return merged, route.handle(merged.request, context)
        except BurstRejected:
            self._unmerged_requests = merged.count - 1
            return None
