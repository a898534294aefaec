"""What the requests of one connection use up of its client's quotas, and how long it is to be silent for that.

An answer leaves at once and says how long; until then the connection takes up no request (KIP-219). Clients with many
connections share a quota, and each would be let through once with whatever it has: so writes wait while the quota is
used up, up to a limit that no client takes for a dead broker, and reads are answered without records.

State machine: knows the time by what it is told.
"""

import math
from typing import Final

from broker.quotas.client_quotas import UNLIMITED, Allowance, Allowances
from broker.quotas.token_bucket import Share
from broker.requests.responses import RequestContext
from cluster.seams import Buffer
from cluster.security.principals import name_of
from cluster.wire.messages.fetch import FetchRequest, FetchResponse
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.schema import Request, Response

#: A quota that is used up for no longer than this lets the next request through.
SLACK_MS: Final = 100
#: A write waits no longer than this: clients give up after 30 s.
WRITE_WAIT_MS_MAX: Final = 15_000


class Toll:
    """Of one connection."""

    def __init__(self, allowances: Allowances) -> None:
        self.allowances = allowances
        self._generation = -1
        self._context: RequestContext | None = None
        self._allowance: Allowance = UNLIMITED
        #: Since when a write waits; None while none does.
        self._waits_since_ms: float | None = None
        #: No request is taken up before.
        self.silent_until_ms = 0.0

    def of(self, context: RequestContext, now_ms: float) -> Allowance:
        """What is left to the client that `context` tells of."""
        if context is not self._context or self._generation != self.allowances.generation:
            self._context, self._generation = context, self.allowances.generation
            self._allowance = self.allowances.of(name_of(context.principal), context.client_id or "", now_ms)
        return self._allowance

    def has_to_wait(self, api_key: int, now_ms: float) -> bool:
        """Whether the next request is a write that its client cannot afford yet, who is then silent for a while."""
        share = self._allowance.produce
        if api_key != PRODUCE.key or share is None:
            return False
        owes_ms = share.owes_ms(now_ms)
        since_ms = now_ms if self._waits_since_ms is None else self._waits_since_ms
        if owes_ms <= SLACK_MS or now_ms - since_ms >= WRITE_WAIT_MS_MAX:
            self._waits_since_ms = None
            return False
        self._waits_since_ms = since_ms
        self.be_silent(min(owes_ms - SLACK_MS, since_ms + WRITE_WAIT_MS_MAX - now_ms), now_ms)
        return True

    def on_request(self, request: Request[Response], size: int, allowance: Allowance, now_ms: float) -> Response | None:
        """Count a request; returns the answer if it gets nothing else."""
        if request.api is PRODUCE:
            self.on_write(size, allowance, now_ms)
        elif isinstance(request, FetchRequest) and allowance.fetch is not None:
            if _is_used_up(allowance.fetch, now_ms):
                return FetchResponse()
            # No more than a second's share at once, though whole batches.
            request.max_bytes = min(request.max_bytes, max(int(allowance.fetch.rate), 1))
        return None

    def on_write(self, size: int, allowance: Allowance, now_ms: float) -> None:
        """Count so many bytes of produce requests."""
        if allowance.produce is not None:
            self.be_silent(allowance.produce.use(size, now_ms), now_ms)

    def on_response(self, response: Response, allowance: Allowance, now_ms: float) -> None:
        """Take out of an answer what the client cannot afford, and tell it how long it has to be silent."""
        share = allowance.fetch
        if share is not None and isinstance(response, FetchResponse):
            if _is_used_up(share, now_ms):
                response.responses = []
                self.be_silent(share.owes_ms(now_ms), now_ms)
            else:
                self.be_silent(share.use(_records_size(response), now_ms), now_ms)
        told_ms = getattr(response, "throttle_time_ms", None)
        if told_ms is not None:
            self.be_silent(told_ms, now_ms)
            response.throttle_time_ms = self.silent_ms(now_ms)  # type: ignore[attr-defined]

    def on_work(self, duration_ms: float, allowance: Allowance, now_ms: float) -> None:
        """The event loop was busy with a request for so long."""
        if allowance.work is not None and duration_ms > 0:
            self.be_silent(allowance.work.use(duration_ms / 10, now_ms), now_ms)

    def be_silent(self, pause_ms: float, now_ms: float) -> None:
        self.silent_until_ms = max(self.silent_until_ms, now_ms + pause_ms)

    def silent_ms(self, now_ms: float) -> int:
        """For how much longer no request is taken up."""
        return max(0, math.ceil(self.silent_until_ms - now_ms))


def _is_used_up(share: Share, now_ms: float) -> bool:
    return share.owes_ms(now_ms) > SLACK_MS


def _records_size(response: FetchResponse) -> int:
    size = 0
    for topic in response.responses:
        for part in topic.partitions:
            records = part.records or b""
            size += len(records) if isinstance(records, Buffer) else sum(map(len, records))
    return size
