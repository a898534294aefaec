"""Charges the requests of one connection to its client's quotas, and computes the throttle time. No I/O.

A response is sent at once and carries the throttle time; the connection reads no request until that time has passed
(KIP-219). A client with many connections could still exceed its quota by one request per connection. So while the quota
is exceeded, produce requests are also delayed, though not long enough to time out, and fetches return no records. A
connection that writes is also throttled while the disk is behind.
"""

import math
from typing import Final

from broker.quotas.backpressure import Backpressure, WriterPace
from broker.quotas.client_quotas import UNLIMITED, ClientBuckets, ClientQuotas
from broker.quotas.token_bucket import TokenBucket
from broker.requests.responses import READ_NOTHING, RequestContext
from cluster.seams import Buffer
from cluster.security.principals import name_of
from cluster.wire.messages.fetch import NEW_SESSION_EPOCH, NO_SESSION, FetchRequest, FetchResponse
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from cluster.wire.schema import Request, Response

#: A deficit that takes no longer than this to refill does not hold up the next request.
DEFICIT_TOLERANCE_MS: Final = 100
#: The longest delay of a produce request. Clients time out after 30 s.
PRODUCE_DELAY_MS_MAX: Final = 15_000


class RequestThrottle:
    """The throttle state of one connection."""

    def __init__(self, client_quotas: ClientQuotas, backpressure: Backpressure) -> None:
        self.client_quotas = client_quotas
        self.backpressure = backpressure
        self._pace = WriterPace(self.backpressure)
        self._generation = -1
        self._context: RequestContext | None = None
        self._buckets: ClientBuckets = UNLIMITED
        #: When the next produce request began to wait; None if none is waiting.
        self._waiting_since_ms: float | None = None
        #: No request is dispatched before this time.
        self.throttled_until_ms = 0.0

    def of(self, context: RequestContext, now_ms: float) -> ClientBuckets:
        """Return the token buckets of the client in `context`."""
        if context is not self._context or self._generation != self.client_quotas.generation:
            self._context, self._generation = context, self.client_quotas.generation
            self._buckets = self.client_quotas.of(name_of(context.principal), context.client_id or "", now_ms)
        return self._buckets

    def forget_context(self) -> None:
        """A context refers to its connection, which would then be freed only by the garbage collector."""
        self._context = None

    def has_to_wait(self, api_key: int, now_ms: float) -> bool:
        """Return whether the next request is a produce request that must wait for its quota. If so, throttle."""
        bucket = self._buckets.produce
        if api_key != PRODUCE.key or bucket is None:
            return False
        deficit_ms = bucket.deficit_ms(now_ms)
        since_ms = now_ms if self._waiting_since_ms is None else self._waiting_since_ms
        if deficit_ms <= DEFICIT_TOLERANCE_MS or now_ms - since_ms >= PRODUCE_DELAY_MS_MAX:
            self._waiting_since_ms = None
            return False
        self._waiting_since_ms = since_ms
        self.throttle_for(min(deficit_ms - DEFICIT_TOLERANCE_MS, since_ms + PRODUCE_DELAY_MS_MAX - now_ms), now_ms)
        return True

    def on_request(
        self, request: Request[Response], size: int, buckets: ClientBuckets, now_ms: float
    ) -> Response | None:
        """Charge a request. Returns an empty response if the request must not reach its handler."""
        if request.api is PRODUCE:
            self.on_write(size, buckets, now_ms)
        elif isinstance(request, FetchRequest) and buckets.fetch is not None:
            if _is_exceeded(buckets.fetch, now_ms):
                if request.session_epoch <= NEW_SESSION_EPOCH:
                    return FetchResponse()
                # The session needs the changes in the request.
                request.max_wait_ms, request.max_bytes = 0, READ_NOTHING
            # Limit a fetch to one second's quota. The response still holds whole batches.
            request.max_bytes = min(request.max_bytes, max(int(buckets.fetch.rate), 1))
        elif isinstance(request, ShareFetchRequest) and buckets.fetch is not None:
            # Its session and its acknowledgements need the handler, so it is limited but never withheld.
            request.max_bytes = min(request.max_bytes, max(int(buckets.fetch.rate), 1))
        return None

    def on_write(self, size: int, buckets: ClientBuckets, now_ms: float) -> None:
        """Charge `size` bytes of produce requests."""
        if buckets.produce is not None:
            self.throttle_for(buckets.produce.use(size, now_ms), now_ms)

    def on_dispatched(self, api_key: int, size: int, now_ms: int) -> None:
        """Slow the connection down for `size` bytes of requests, if they are writes and the disk is behind."""
        if api_key == PRODUCE.key:
            self.throttle_for(self._pace.pause_ms(size, now_ms), now_ms)

    def on_response(self, response: Response, buckets: ClientBuckets, now_ms: float) -> None:
        """Drop the fetched records if the quota is exceeded, and set the response's throttle time."""
        bucket = buckets.fetch
        if bucket is not None and isinstance(response, FetchResponse):
            if _is_exceeded(bucket, now_ms):
                _drop_records(response)
                self.throttle_for(bucket.deficit_ms(now_ms), now_ms)
            else:
                self.throttle_for(bucket.use(_records_size(response), now_ms), now_ms)
        elif bucket is not None and isinstance(response, ShareFetchResponse):
            # The records are sent even above the quota, because dropping them would count as a failed delivery.
            self.throttle_for(bucket.use(_records_size(response), now_ms), now_ms)
        handler_throttle_ms = getattr(response, "throttle_time_ms", None)
        if handler_throttle_ms is not None:
            self.throttle_for(handler_throttle_ms, now_ms)
            response.throttle_time_ms = self.throttle_time_ms(now_ms)  # type: ignore[attr-defined]

    def on_request_time(self, duration_ms: float, buckets: ClientBuckets, now_ms: float) -> None:
        """Charge the time that the event loop spent on a request."""
        if buckets.request_time is not None and duration_ms > 0:
            self.throttle_for(buckets.request_time.use(duration_ms / 10, now_ms), now_ms)

    def throttle_for(self, pause_ms: float, now_ms: float) -> None:
        self.throttled_until_ms = max(self.throttled_until_ms, now_ms + pause_ms)

    def throttle_time_ms(self, now_ms: float) -> int:
        """Return the remaining throttle time."""
        return max(0, math.ceil(self.throttled_until_ms - now_ms))


def _is_exceeded(bucket: TokenBucket, now_ms: float) -> bool:
    return bucket.deficit_ms(now_ms) > DEFICIT_TOLERANCE_MS


def _drop_records(response: FetchResponse) -> None:
    """A session reports offsets only once, so its response keeps everything but the records."""
    if response.session_id == NO_SESSION:
        response.responses = []
    for topic in response.responses:
        for part in topic.partitions:
            part.records = b""


def _records_size(response: FetchResponse | ShareFetchResponse) -> int:
    size = 0
    for topic in response.responses:
        for part in topic.partitions:
            records = part.records or b""
            size += len(records) if isinstance(records, Buffer) else sum(map(len, records))
    return size
