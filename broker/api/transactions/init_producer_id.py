"""InitProducerId (22): assigns a producer id that is unique in the cluster.

Versions 0-5. v3 adds the producer's current id and epoch (KIP-360), v4 PRODUCER_FENCED (KIP-588), v5
TRANSACTION_ABORTABLE (KIP-890). A producer without a transactional id gets a new id with epoch 0 on every request. A
producer with a transactional id keeps its id and gets the next epoch, which fences the previous producer and aborts its
open transaction.
"""

from functools import partial
from typing import Final

from broker.api.pending_response import PendingResponse
from broker.api.transactions.handler import Transactions, code_for_version
from broker.metadata.producer_ids import ProducerIds
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext, await_response
from cluster.errors import ErrorCode
from cluster.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from cluster.wire.messages.transactions import INIT_PRODUCER_ID, InitProducerIdRequest, InitProducerIdResponse

_FIRST_VERSION_WITH_FENCED: Final = 4


class ProducerIdsApi:
    def __init__(self, *, producer_ids: ProducerIds, transactions: Transactions) -> None:
        self._producer_ids = producer_ids
        self._transactions = transactions

    @serves(INIT_PRODUCER_ID, "0-5")
    def init_producer_id(
        self, request: InitProducerIdRequest, context: RequestContext
    ) -> HandlerResult[InitProducerIdResponse]:
        if request.transactional_id == "" or (request.producer_id == NO_PRODUCER_ID) != (
            request.producer_epoch == NO_PRODUCER_EPOCH
        ):
            return _error_response(context.api_version, ErrorCode.INVALID_REQUEST)
        if self._producer_ids.is_empty:
            return self._refill(request, context)
        if request.transactional_id is None:
            return InitProducerIdResponse(producer_id=self._producer_ids.fresh(), producer_epoch=0)
        waiter = PendingResponse(partial(_error_response, context.api_version))
        self._transactions.submit(
            request.transactional_id, lambda shard, now: shard.init_producer_id(now, request, waiter), waiter
        )
        return waiter.result

    async def _refill(self, request: InitProducerIdRequest, context: RequestContext) -> InitProducerIdResponse:
        await self._producer_ids.refill()
        if self._producer_ids.is_empty:
            return _error_response(context.api_version, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return await await_response(self.init_producer_id(request, context))


def _error_response(version: int, code: ErrorCode) -> InitProducerIdResponse:
    return InitProducerIdResponse(
        error_code=code_for_version(version, _FIRST_VERSION_WITH_FENCED, code),
        producer_id=NO_PRODUCER_ID,
        producer_epoch=NO_PRODUCER_EPOCH,
    )
