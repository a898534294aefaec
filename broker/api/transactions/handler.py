"""Requests to the transaction coordinator: AddPartitionsToTxn (24), AddOffsetsToTxn (25), EndTxn (26),
DescribeTransactions (65), ListTransactions (66).

- AddPartitionsToTxn v0-5: v2 adds the error PRODUCER_FENCED. From v4, brokers send the request; it can cover several
  transactions, and can verify partitions without adding them (KIP-890).
- AddOffsetsToTxn v0-4: adds the group's partition of `__consumer_offsets` to the transaction.
- EndTxn v0-5: v5 gives the producer its next epoch (KIP-890).
- ListTransactions v0-2: lists the transactions that this broker coordinates. v1 adds a filter by duration (KIP-994),
  v2 a filter by id pattern (KIP-1152).

A response is sent only when the state that it reports is replicated.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final, Protocol

from broker.api.pending_response import PartCollector, PendingResponse, list_shards
from broker.coordinator.effects import Waiter
from broker.coordinator.groups.consumer.subscriptions import compile_pattern
from broker.coordinator.open_transactions import Producer
from broker.coordinator.routing import partition_for
from broker.coordinator.transactions.coordinator import TransactionEvent, TransactionQuery
from broker.coordinator.transactions.shard import AddPartitions
from broker.coordinator.transactions.transaction import KAFKA_ONLY_STATES, VERSION_2, State, Transaction
from broker.metadata.cluster_view import Images
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.seams import Clock
from cluster.wire.messages.transactions import (
    ADD_OFFSETS_TO_TXN,
    ADD_PARTITIONS_TO_TXN,
    DESCRIBE_TRANSACTIONS,
    END_TXN,
    LIST_TRANSACTIONS,
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
    DescribedTransaction,
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    EndTxnRequest,
    EndTxnResponse,
    ListedTransaction,
    ListTransactionsRequest,
    ListTransactionsResponse,
)

#: The first version of these APIs that supports PRODUCER_FENCED.
_FIRST_VERSION_WITH_FENCED: Final = 2
_FIRST_BATCHED_ADD_VERSION: Final = 4
#: The first version of EndTxn that uses transactions version 2.
_FIRST_END_VERSION_WITH_EPOCH: Final = 5


class Transactions(Protocol):
    """What the handlers need from the transaction coordinator."""

    def submit(self, key: str, event: TransactionEvent, waiter: Waiter) -> None: ...

    def query(self, key: str, query: TransactionQuery, waiter: Waiter) -> None: ...

    @property
    def partitions(self) -> tuple[int, ...]: ...

    def query_partition(self, partition: int, query: TransactionQuery, waiter: Waiter) -> None: ...


class TransactionsApi:
    """Handles requests to the transaction coordinator.

    `create_offsets_topic` returns when the creation of `__consumer_offsets` has succeeded or failed.
    """

    def __init__(
        self,
        *,
        transactions: Transactions,
        images: Images,
        clock: Clock,
        create_offsets_topic: Callable[[], Awaitable[None]],
    ) -> None:
        self._transactions = transactions
        self._images = images
        self._clock = clock
        self._create_offsets_topic = create_offsets_topic

    # Adding partitions to a transaction.

    @serves(ADD_PARTITIONS_TO_TXN, "0-5")
    def add_partitions_to_txn(
        self, request: AddPartitionsToTxnRequest, context: RequestContext
    ) -> HandlerResult[AddPartitionsToTxnResponse]:
        version = context.api_version
        transactions = request.transactions if version >= _FIRST_BATCHED_ADD_VERSION else [_as_batched(request)]
        pending = PendingResponse[AddPartitionsToTxnResponse]()
        collector = PartCollector[AddPartitionsToTxnResult, AddPartitionsToTxnResponse](
            len(transactions), pending, partial(_add_partitions_response, version)
        )
        for index, txn in enumerate(transactions):
            self._add(txn, version, collector.part(index, partial(_uniform_result, txn, version)))
        return pending.result

    def _add(self, txn: AddPartitionsToTxnTransaction, version: int, waiter: Waiter) -> None:
        transactional_id, producer = txn.transactional_id, Producer(txn.producer_id, txn.producer_epoch)
        partitions = _partitions_of(txn)
        unknown = [partition for partition in partitions if not self._exists(partition)]
        if not transactional_id:
            waiter.fail(ErrorCode.INVALID_REQUEST)
        elif unknown:
            codes = dict.fromkeys(partitions, ErrorCode.OPERATION_NOT_ATTEMPTED)
            codes.update(dict.fromkeys(unknown, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            waiter.respond(_result(txn, codes))
        elif txn.verify_only:
            respond = partial(_verification_result, txn)
            self._transactions.query(
                transactional_id, lambda shard: shard.verify(transactional_id, producer, respond, waiter), waiter
            )
        else:
            addition = AddPartitions(
                transactional_id, producer, partitions, VERSION_2 if version >= _FIRST_BATCHED_ADD_VERSION else 0
            )
            response = _uniform_result(txn, version, ErrorCode.NONE)
            self._transactions.submit(
                transactional_id, lambda shard, now: shard.join(now, addition, response, waiter), waiter
            )

    def _exists(self, partition: TopicPartition) -> bool:
        topic = self._images.image.topic(partition.topic)
        return topic is not None and 0 <= partition.partition < len(topic.partitions)

    @serves(ADD_OFFSETS_TO_TXN, "0-4")
    def add_offsets_to_txn(
        self, request: AddOffsetsToTxnRequest, context: RequestContext
    ) -> HandlerResult[AddOffsetsToTxnResponse]:
        topic = self._images.image.topic(CONSUMER_OFFSETS)
        if topic is None:
            return self._create_offsets()
        waiter = PendingResponse(partial(_add_offsets_error, context.api_version))
        if not request.transactional_id:
            waiter.fail(ErrorCode.INVALID_REQUEST)
            return waiter.result
        offsets_partition = TopicPartition(CONSUMER_OFFSETS, partition_for(request.group_id, len(topic.partitions)))
        addition = AddPartitions(
            request.transactional_id,
            Producer(request.producer_id, request.producer_epoch),
            (offsets_partition,),
            version=0,
        )
        self._transactions.submit(
            request.transactional_id,
            lambda shard, now: shard.join(now, addition, AddOffsetsToTxnResponse(), waiter),
            waiter,
        )
        return waiter.result

    async def _create_offsets(self) -> AddOffsetsToTxnResponse:
        """Create the offsets topic, and respond with an error that makes the client retry."""
        await self._create_offsets_topic()
        return AddOffsetsToTxnResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)

    # Ending a transaction.

    @serves(END_TXN, "0-5")
    def end_txn(self, request: EndTxnRequest, context: RequestContext) -> HandlerResult[EndTxnResponse]:
        waiter = PendingResponse(partial(_end_error, context.api_version))
        if not request.transactional_id:
            waiter.fail(ErrorCode.INVALID_REQUEST)
            return waiter.result
        version = VERSION_2 if context.api_version >= _FIRST_END_VERSION_WITH_EPOCH else 0
        self._transactions.submit(
            request.transactional_id, lambda shard, now: shard.end(now, request, version, waiter), waiter
        )
        return waiter.result

    # Describing and listing transactions.

    @serves(DESCRIBE_TRANSACTIONS, "0")
    def describe_transactions(
        self, request: DescribeTransactionsRequest, context: RequestContext
    ) -> HandlerResult[DescribeTransactionsResponse]:
        names = list(dict.fromkeys(request.transactional_ids))
        pending = PendingResponse[DescribeTransactionsResponse]()
        collector = PartCollector[DescribedTransaction, DescribeTransactionsResponse](
            len(names), pending, lambda states: DescribeTransactionsResponse(transaction_states=states)
        )
        for index, name in enumerate(names):
            self._describe(name, collector.part(index, partial(_describe_error, name)))
        return pending.result

    def _describe(self, transactional_id: str, waiter: Waiter) -> None:
        if transactional_id:
            self._transactions.query(transactional_id, lambda shard: shard.describe(transactional_id, waiter), waiter)
        else:
            waiter.fail(ErrorCode.INVALID_REQUEST)

    @serves(LIST_TRANSACTIONS, "0-2")
    def list_transactions(
        self, request: ListTransactionsRequest, context: RequestContext
    ) -> HandlerResult[ListTransactionsResponse]:
        try:
            list_filter = _Filter(request, self._clock.wall_ms())
        except KafkaError as error:
            return ListTransactionsResponse(error_code=error.code)
        return list_shards(
            self._transactions.query_partition,
            self._transactions.partitions,
            lambda shard, waiter: shard.list_transactions(list_filter, waiter),
            lambda shard: shard.transaction_count,
            partial(_merge_listings, list_filter.unknown_states),
        )


#: The transactions of one partition of the transaction log, or the error that prevents listing them.
_ListedPart = list[ListedTransaction] | ErrorCode


class _Filter:
    """The filter of a ListTransactions request. Raises INVALID_REGULAR_EXPRESSION."""

    def __init__(self, request: ListTransactionsRequest, now_ms: int) -> None:
        titles = {state.title: state for state in State}
        self._states = {titles[name] for name in request.state_filters if name in titles}
        self._any_state = not request.state_filters
        self.unknown_states = [
            name for name in request.state_filters if name not in titles and name not in KAFKA_ONLY_STATES
        ]
        self._producer_ids = set(request.producer_id_filters)
        #: Match only transactions that began before this time. None matches all.
        self._started_before_ms = None if request.duration_filter < 0 else now_ms - request.duration_filter
        pattern = request.transactional_id_pattern
        self._matches = compile_pattern(pattern).fullmatch if pattern else None

    def __call__(self, transactional_id: str, txn: Transaction) -> bool:
        return (
            (self._any_state or txn.state in self._states)
            and (not self._producer_ids or txn.producer_id in self._producer_ids)
            and (self._started_before_ms is None or txn.started_ms < self._started_before_ms)
            and (self._matches is None or self._matches(transactional_id) is not None)
        )


def _merge_listings(unknown_states: Sequence[str], parts: Sequence[_ListedPart]) -> ListTransactionsResponse:
    error_code = next((part for part in parts if isinstance(part, ErrorCode)), None)
    if error_code is not None:
        return ListTransactionsResponse(error_code=error_code)
    listed = [listed for part in parts if not isinstance(part, ErrorCode) for listed in part]
    return ListTransactionsResponse(unknown_state_filters=unknown_states, transaction_states=listed)


def _as_batched(request: AddPartitionsToTxnRequest) -> AddPartitionsToTxnTransaction:
    """Convert a client's single-transaction request to the batched form that brokers send."""
    return AddPartitionsToTxnTransaction(
        transactional_id=request.v3_and_below_transactional_id,
        producer_id=request.v3_and_below_producer_id,
        producer_epoch=request.v3_and_below_producer_epoch,
        topics=request.v3_and_below_topics,
    )


def _partitions_of(txn: AddPartitionsToTxnTransaction) -> tuple[TopicPartition, ...]:
    return tuple(
        dict.fromkeys(TopicPartition(topic.name, number) for topic in txn.topics for number in topic.partitions)
    )


def _result(txn: AddPartitionsToTxnTransaction, codes: Mapping[TopicPartition, ErrorCode]) -> AddPartitionsToTxnResult:
    return AddPartitionsToTxnResult(
        transactional_id=txn.transactional_id,
        topic_results=[
            AddPartitionsToTxnTopicResult(
                name=topic.name,
                results_by_partition=[
                    AddPartitionsToTxnPartitionResult(
                        partition_index=number, partition_error_code=codes[TopicPartition(topic.name, number)]
                    )
                    for number in topic.partitions
                ],
            )
            for topic in txn.topics
        ],
    )


def _uniform_result(txn: AddPartitionsToTxnTransaction, version: int, code: ErrorCode) -> AddPartitionsToTxnResult:
    return _result(txn, dict.fromkeys(_partitions_of(txn), code_for_version(version, _FIRST_VERSION_WITH_FENCED, code)))


def _verification_result(
    txn: AddPartitionsToTxnTransaction, members: Collection[TopicPartition]
) -> AddPartitionsToTxnResult:
    return _result(
        txn,
        {
            partition: ErrorCode.NONE if partition in members else ErrorCode.TRANSACTION_ABORTABLE
            for partition in _partitions_of(txn)
        },
    )


def _add_partitions_response(version: int, results: Sequence[AddPartitionsToTxnResult]) -> AddPartitionsToTxnResponse:
    if version >= _FIRST_BATCHED_ADD_VERSION:
        return AddPartitionsToTxnResponse(results_by_transaction=results)
    return AddPartitionsToTxnResponse(results_by_topic_v3_and_below=results[0].topic_results)


def code_for_version(version: int, first: int, code: ErrorCode) -> ErrorCode:
    """Map PRODUCER_FENCED to INVALID_PRODUCER_EPOCH in versions before `first`."""
    return ErrorCode.INVALID_PRODUCER_EPOCH if code is ErrorCode.PRODUCER_FENCED and version < first else code


def _add_offsets_error(version: int, code: ErrorCode) -> AddOffsetsToTxnResponse:
    return AddOffsetsToTxnResponse(error_code=code_for_version(version, _FIRST_VERSION_WITH_FENCED, code))


def _end_error(version: int, code: ErrorCode) -> EndTxnResponse:
    return EndTxnResponse(error_code=code_for_version(version, _FIRST_VERSION_WITH_FENCED, code))


def _describe_error(transactional_id: str, code: ErrorCode) -> DescribedTransaction:
    return DescribedTransaction(error_code=code, transactional_id=transactional_id)
