"""HoldCommits (21001): for a moment, this broker's transaction coordinators accept no commit.

The response waits until the commits that were accepted before are complete. While all brokers hold commits, every
transaction is therefore committed in all of its partitions or in none. A backup reads the end offsets in that moment.
Writes and aborts go on. A commit waits instead of getting a retriable error, as clients limit their retries and back
off between them. A hold expires by itself. Ending it succeeds only if it has lasted until then and no coordinator of
any kind has moved, whose groups or transactions the backup could otherwise miss.
"""

import asyncio
from functools import partial
from typing import Any, Final, NamedTuple

from broker.metadata.cluster_view import Images
from broker.requests.registry import ApiTable, Handle, serves
from broker.requests.responses import HandlerResult, RequestContext, await_response
from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Clock, Timer
from cluster.wire.messages.backup import HOLD_COMMITS, HOLD_MS_MAX, HoldCommitsRequest, HoldCommitsResponse
from cluster.wire.messages.transactions import (
    END_TXN,
    LIST_TRANSACTIONS,
    EndTxnRequest,
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from cluster.wire.schema import Api

HOLDS_MAX: Final = 16
_POLL_MS: Final = 5
#: How often the coordinators are asked whether their transactions have ended.
_POLLS_MAX: Final = 200
#: An accepted commit may be queued behind an abort, so aborts are waited for too.
_ENDING: Final = ("PrepareCommit", "PrepareAbort")


class _Hold(NamedTuple):
    expiry: Timer
    #: The leader epochs of the internal topics' partitions when the hold began.
    coordinator_epochs: list[int]


class CommitHoldsApi:
    """`coordinator_apis` has the coordinators' handlers without their guards."""

    def __init__(self, *, images: Images, clock: Clock, coordinator_apis: ApiTable) -> None:
        self._images = images
        self._clock = clock
        self._holds: dict[Uuid, _Hold] = {}
        #: When the present series of overlapping holds must end.
        self._until_ms = 0
        self._released = asyncio.Event()
        listing = coordinator_apis.get(LIST_TRANSACTIONS.key)
        self._list_transactions = None if listing is None else listing.handle

    def wrap(self, api: Api, handle: Handle) -> Handle:
        """Return the handler of `api`. That of EndTxn delays commits during a hold."""
        return partial(self._end_txn, handle) if api is END_TXN else handle

    def _end_txn(self, handle: Handle, request: EndTxnRequest, context: RequestContext) -> HandlerResult[Any]:
        if self._holds and request.committed:
            return self._commit_later(handle, request, context)
        return handle(request, context)

    async def _commit_later(self, handle: Handle, request: EndTxnRequest, context: RequestContext) -> Any:
        while self._holds:
            await self._released.wait()
        return await await_response(handle(request, context))

    @serves(HOLD_COMMITS, "0")
    def hold_commits(self, request: HoldCommitsRequest, context: RequestContext) -> HandlerResult[HoldCommitsResponse]:
        if request.duration_ms == 0:
            return self._end(request.hold_id)
        if not 0 < request.duration_ms <= HOLD_MS_MAX:
            return _error(ErrorCode.INVALID_REQUEST, f"commits can be held for at most {HOLD_MS_MAX} ms")
        if len(self._holds) >= HOLDS_MAX:
            return _error(ErrorCode.THROTTLING_QUOTA_EXCEEDED, f"{HOLDS_MAX} other backups are holding commits")
        now_ms = self._clock.now_ms()
        if not self._holds:
            self._until_ms = now_ms + HOLD_MS_MAX
            self._released.clear()
        if request.hold_id not in self._holds:
            until_ms = min(now_ms + request.duration_ms, self._until_ms)
            timer = self._clock.call_later_ms(until_ms - now_ms, lambda: self._release(request.hold_id))
            self._holds[request.hold_id] = _Hold(timer, self._coordinator_epochs())
        return self._wait_for_ending_transactions(context)

    async def _wait_for_ending_transactions(self, context: RequestContext) -> HoldCommitsResponse:
        """Wait until each transactional id has been seen in a state other than ending. It cannot commit afterwards."""
        if self._list_transactions is None:
            return HoldCommitsResponse(metadata_offset=self._images.image.offset)
        ending: set[str] | None = None
        for _ in range(_POLLS_MAX):
            request = ListTransactionsRequest(state_filters=_ENDING)
            listed: ListTransactionsResponse = await await_response(self._list_transactions(request, context))
            if listed.error_code:
                return _error(ErrorCode(listed.error_code), "a transaction coordinator is not ready")
            names = {each.transactional_id for each in listed.transaction_states}
            ending = names if ending is None else ending & names
            if not ending:
                return HoldCommitsResponse(metadata_offset=self._images.image.offset)
            await self._clock.sleep_ms(_POLL_MS)
        return _error(ErrorCode.CONCURRENT_TRANSACTIONS, "a transaction is still waiting for its markers")

    def _end(self, hold_id: Uuid) -> HoldCommitsResponse:
        hold = self._holds.get(hold_id)
        self._release(hold_id)
        if hold is None:
            return _error(ErrorCode.REQUEST_TIMED_OUT, "the hold on commits has expired")
        if hold.coordinator_epochs != self._coordinator_epochs():
            return _error(ErrorCode.NOT_COORDINATOR, "a coordinator moved while commits were held")
        return HoldCommitsResponse()

    def _release(self, hold_id: Uuid) -> None:
        hold = self._holds.pop(hold_id, None)
        if hold is not None:
            hold.expiry.cancel()
        if not self._holds:
            self._released.set()

    def _coordinator_epochs(self) -> list[int]:
        topics = map(self._images.image.topic, sorted(INTERNAL_TOPICS))
        return [partition.leader_epoch for topic in topics if topic is not None for partition in topic.partitions]


def _error(code: ErrorCode, message: str) -> HoldCommitsResponse:
    return HoldCommitsResponse(error_code=code, error_message=message)
