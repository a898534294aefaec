"""Closes the connection of a producer that has announced offsets for its transaction, and then does not send them.

librdkafka drops its handle of a broker when all brokers are down or Metadata omits that one, but keeps the handle as
the cached coordinator of a group. After AddOffsetsToTxn, `send_offsets_to_transaction` then waits for that handle, and
ignores its timeout (librdkafka issues 5456 and 5511). The client looks for the coordinator again only when any of its
connections changes state, which never happens in a quiet cluster.
The closing can fail a transaction of another client, so only librdkafka's connections are watched.

This broker learns that the offsets have arrived when the group's coordinator asks it to verify the transaction.

Differs from Kafka, which leaves the connection open.
"""

import logging
from functools import partial
from typing import Any, Final

from broker.api.guards.common import map_response
from broker.requests.registry import Handle
from broker.requests.responses import CloseCallbacks, HandlerResult, RequestContext, is_librdkafka
from cluster.diagnostics.rate_limited_log import RateLimitedLog
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.seams import Clock, Timer
from cluster.wire.messages.transactions import (
    ADD_OFFSETS_TO_TXN,
    ADD_PARTITIONS_TO_TXN,
    END_TXN,
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
    AddPartitionsToTxnRequest,
    EndTxnRequest,
)
from cluster.wire.schema import Api

log = logging.getLogger(__name__)

#: How long after AddOffsetsToTxn the offsets must have arrived.
PATIENCE_MS: Final = 3000
#: Further transactions are not watched.
TRANSACTIONS_MAX: Final = 10_000


class MissingOffsets:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._warnings = RateLimitedLog(log, clock)
        #: For each open transaction that has announced offsets: its timer, and the callbacks of its connection. The
        #: timer starts with a successful response. The entry outlasts it, because later offsets of the same transaction
        #: are not verified again.
        self._watched: dict[str, tuple[Timer | None, CloseCallbacks]] = {}

    def wrap(self, api: Api, handle: Handle) -> Handle:
        """Return the handler of `api`. Three requests of transactions are noted on their way to it."""
        notes: dict[Api, Any] = {
            ADD_OFFSETS_TO_TXN: self._on_add_offsets,
            ADD_PARTITIONS_TO_TXN: self._on_add_partitions,
            END_TXN: self._on_end,
        }
        return partial(notes[api], handle) if api in notes else handle

    def _on_add_offsets(
        self, handle: Handle, request: AddOffsetsToTxnRequest, context: RequestContext
    ) -> HandlerResult[Any]:
        name, callbacks = request.transactional_id, context.close_callbacks
        is_new = name not in self._watched and len(self._watched) < TRANSACTIONS_MAX
        if not is_new or callbacks is None or not is_librdkafka(context):
            return handle(request, context)
        unanswered = self._watched[name] = None, callbacks
        callbacks[self, name] = partial(self._forget, name)

        def on_response(response: AddOffsetsToTxnResponse) -> None:
            if self._watched.get(name) is not unanswered:
                return
            if response.error_code:
                self._forget(name)
            else:
                timer = self._clock.call_later_ms(PATIENCE_MS, partial(self._close, name, context))
                self._watched[name] = timer, callbacks

        return map_response(handle(request, context), on_response, request, context.api_version)

    def _close(self, name: str, context: RequestContext) -> None:
        assert context.close is not None, "only connections of clients are watched"
        self._warnings.warn(
            f"the connection of {context.client_address} is closed, so that librdkafka looks for the group's "
            f"coordinator again: no offsets have followed AddOffsetsToTxn within {PATIENCE_MS // 1000} s. The "
            f"transaction of {name!r} continues"
        )
        context.close()

    def _on_add_partitions(
        self, handle: Handle, request: AddPartitionsToTxnRequest, context: RequestContext
    ) -> HandlerResult[Any]:
        for transaction in request.transactions:
            watched = self._watched.get(transaction.transactional_id)
            timer = None if watched is None else watched[0]
            if timer is not None and any(topic.name == CONSUMER_OFFSETS for topic in transaction.topics):
                timer.cancel()
        return handle(request, context)

    def _on_end(self, handle: Handle, request: EndTxnRequest, context: RequestContext) -> HandlerResult[Any]:
        self._forget(request.transactional_id)
        return handle(request, context)

    def _forget(self, name: str) -> None:
        if name in self._watched:
            timer, callbacks = self._watched.pop(name)
            if timer is not None:
                timer.cancel()
            callbacks.pop((self, name), None)
