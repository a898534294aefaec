"""Closes the connection of a producer that has announced offsets for its transaction, and then does not send them.

librdkafka drops its handle of a broker when all brokers are down or Metadata omits that one, but keeps the handle as
the cached coordinator of a group. After AddOffsetsToTxn, `send_offsets_to_transaction` then waits for that handle, and
ignores its timeout (librdkafka issues 5456 and 5511). The client looks for the coordinator again only when any of its
connections changes state, which never happens in a quiet cluster. For other clients the closing costs a reconnect.

This broker learns that the offsets have arrived when the group's coordinator asks it to verify the transaction.

Differs from Kafka, which leaves the connection open.
"""

from functools import partial
from typing import Any, Final

from broker.requests.registry import Handle
from broker.requests.responses import CloseCallbacks, HandlerResult, RequestContext
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.seams import Clock, Timer
from cluster.wire.messages.transactions import (
    ADD_OFFSETS_TO_TXN,
    ADD_PARTITIONS_TO_TXN,
    END_TXN,
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    EndTxnRequest,
)
from cluster.wire.schema import Api

#: How long after AddOffsetsToTxn the offsets must have arrived.
PATIENCE_MS: Final = 3000
#: Further transactions are not watched.
TRANSACTIONS_MAX: Final = 10_000


class MissingOffsets:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: For each open transaction that has announced offsets: its timer, and the callbacks of its connection. The
        #: entry outlasts the timer, because later offsets of the same transaction are not verified again.
        self._watched: dict[str, tuple[Timer, CloseCallbacks]] = {}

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
        if is_new and callbacks is not None and context.close is not None:
            self._watched[name] = self._clock.call_later_ms(PATIENCE_MS, context.close), callbacks
            callbacks[self, name] = partial(self._forget, name)
        return handle(request, context)

    def _on_add_partitions(
        self, handle: Handle, request: AddPartitionsToTxnRequest, context: RequestContext
    ) -> HandlerResult[Any]:
        for transaction in request.transactions:
            watched = self._watched.get(transaction.transactional_id)
            if watched is not None and any(topic.name == CONSUMER_OFFSETS for topic in transaction.topics):
                watched[0].cancel()
        return handle(request, context)

    def _on_end(self, handle: Handle, request: EndTxnRequest, context: RequestContext) -> HandlerResult[Any]:
        self._forget(request.transactional_id)
        return handle(request, context)

    def _forget(self, name: str) -> None:
        if name in self._watched:
            timer, callbacks = self._watched.pop(name)
            timer.cancel()
            callbacks.pop((self, name), None)
