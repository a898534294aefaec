"""An in-memory transaction coordinator that is as strict as a real one, to catch requests that a client must not
send.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from client.group.protocol import by_topic
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.wire.messages import transactions as wire
from cluster.wire.schema import Response


@dataclass
class FakeTransaction:
    """The state of one transactional id."""

    producer_id: int
    epoch: int = 0
    state: str = "Empty"
    partitions: set[TopicPartition] = field(default_factory=set)
    groups: set[str] = field(default_factory=set)
    offsets: dict[tuple[str, TopicPartition], int] = field(default_factory=dict)

    @property
    def producer(self) -> tuple[int, int]:
        return self.producer_id, self.epoch


@dataclass(frozen=True)
class Ended:
    """A completed transaction."""

    is_committed: bool
    partitions: frozenset[TopicPartition]
    offsets: dict[tuple[str, TopicPartition], int]


class FakeTransactions:
    """A fake coordinator. `version` is transaction.version: 2 adds partitions implicitly and bumps the epoch at every
    end.
    """

    def __init__(self, version: int = 2) -> None:
        self.version = version
        self.known: dict[str, FakeTransaction] = {}
        self.ended: list[Ended] = []
        #: The producer state that partition leaders report. Tests set this directly.
        self.producers: dict[TopicPartition, list[wire.ProducerState]] = {}
        self._next_producer_id = 5000

    def answer(self, request: Any) -> Response:
        match request:
            case wire.InitProducerIdRequest():
                return self._identify(request)
            case wire.AddPartitionsToTxnRequest():
                return self._add_partitions(request)
            case wire.AddOffsetsToTxnRequest():
                return self._add_offsets(request)
            case wire.TxnOffsetCommitRequest():
                return self._commit_offsets(request)
            case wire.EndTxnRequest():
                return self._end(request)
            case wire.ListTransactionsRequest():
                return self._list(request)
            case wire.DescribeTransactionsRequest():
                return wire.DescribeTransactionsResponse(
                    transaction_states=[self._described(name) for name in request.transactional_ids]
                )
            case wire.DescribeProducersRequest():
                return self._describe_producers(request)
            case wire.WriteTxnMarkersRequest():
                return self._write_markers(request)
        raise AssertionError(request)

    def produce(self, transactional_id: str, producer: tuple[int, int], partition: TopicPartition) -> ErrorCode:
        """Return the error code with which a leader responds to transactional records."""
        known = self.known[transactional_id]
        if producer != known.producer:
            return ErrorCode.INVALID_PRODUCER_EPOCH
        if self.version >= 2:
            self._start(known)
            known.partitions.add(partition)
        return ErrorCode.NONE if partition in known.partitions else ErrorCode.INVALID_TXN_STATE

    def _identify(self, request: wire.InitProducerIdRequest) -> Response:
        transactional_id = request.transactional_id
        assert transactional_id
        known = self.known.get(transactional_id)
        if known is None:
            self._next_producer_id += 1
            known = self.known[transactional_id] = FakeTransaction(self._next_producer_id)
            return wire.InitProducerIdResponse(producer_id=known.producer_id, producer_epoch=known.epoch)
        requested = (request.producer_id, request.producer_epoch)
        is_repeated = requested == (known.producer_id, known.epoch - 1) and known.state == "Empty"
        if requested not in ((-1, -1), known.producer) and not is_repeated:
            return wire.InitProducerIdResponse(error_code=ErrorCode.PRODUCER_FENCED)
        if known.state == "Ongoing":
            self._finish(known, is_committed=False)
        if not is_repeated:
            known.epoch += 1
        known.state = "Empty"
        return wire.InitProducerIdResponse(producer_id=known.producer_id, producer_epoch=known.epoch)

    def _add_partitions(self, request: wire.AddPartitionsToTxnRequest) -> Response:
        known = self.known[request.v3_and_below_transactional_id]
        code = self._check(known, request.v3_and_below_producer_id, request.v3_and_below_producer_epoch)
        if code is ErrorCode.NONE:
            self._start(known)
            for topic in request.v3_and_below_topics:
                known.partitions |= {TopicPartition(topic.name, number) for number in topic.partitions}
        return added(request, code)

    def _add_offsets(self, request: wire.AddOffsetsToTxnRequest) -> Response:
        known = self.known[request.transactional_id]
        code = self._check(known, request.producer_id, request.producer_epoch)
        if code is ErrorCode.NONE:
            self._start(known)
            known.groups.add(request.group_id)
        return wire.AddOffsetsToTxnResponse(error_code=code)

    def _commit_offsets(self, request: wire.TxnOffsetCommitRequest) -> Response:
        known = self.known[request.transactional_id]
        code = self._check(known, request.producer_id, request.producer_epoch)
        if code is ErrorCode.NONE and self.version >= 2:
            self._start(known)
            known.groups.add(request.group_id)
        if code is ErrorCode.NONE and request.group_id not in known.groups:
            code = ErrorCode.INVALID_TXN_STATE
        for topic in request.topics:
            for each in topic.partitions:
                if code is ErrorCode.NONE:
                    partition = TopicPartition(topic.name, each.partition_index)
                    known.offsets[request.group_id, partition] = each.committed_offset
        return committed(request, code)

    def _end(self, request: wire.EndTxnRequest) -> Response:
        known = self.known[request.transactional_id]
        complete = "CompleteCommit" if request.committed else "CompleteAbort"
        producer = (request.producer_id, request.producer_epoch)
        is_old = producer == (known.producer_id, known.epoch - 1)
        is_repeated = self.version >= 2 and is_old and known.state.startswith("Complete")
        if producer != known.producer and not is_repeated:
            return wire.EndTxnResponse(error_code=ErrorCode.PRODUCER_FENCED)
        if known.state == "Ongoing" and not is_repeated:
            self._finish(known, is_committed=request.committed)
        elif self.version >= 2 and not is_repeated and not request.committed:
            # Nothing was written, or it was already aborted. The epoch bump fences any requests still in flight.
            known.state = "CompleteAbort"
        elif known.state != complete:
            return wire.EndTxnResponse(error_code=ErrorCode.INVALID_TXN_STATE)
        elif self.version < 2:
            return wire.EndTxnResponse()
        if self.version < 2:
            return wire.EndTxnResponse()
        if not is_repeated:
            known.epoch += 1
        return wire.EndTxnResponse(producer_id=known.producer_id, producer_epoch=known.epoch)

    def _list(self, request: wire.ListTransactionsRequest) -> Response:
        assert request.duration_filter < 0 or request.state_filters, "it would list what is not open"
        return wire.ListTransactionsResponse(
            transaction_states=[
                wire.ListedTransaction(
                    transactional_id=name, producer_id=known.producer_id, transaction_state=known.state
                )
                for name, known in self.known.items()
                if (not request.state_filters or known.state in request.state_filters)
                and (not request.producer_id_filters or known.producer_id in request.producer_id_filters)
                and (request.transactional_id_pattern is None or re.fullmatch(request.transactional_id_pattern, name))
            ]
        )

    def _described(self, name: str) -> wire.DescribedTransaction:
        known = self.known.get(name)
        if known is None:
            return wire.DescribedTransaction(
                transactional_id=name, error_code=ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, transaction_start_time_ms=-1
            )
        return wire.DescribedTransaction(
            transactional_id=name,
            transaction_state=known.state,
            transaction_timeout_ms=60_000,
            transaction_start_time_ms=1000 if known.state == "Ongoing" else -1,
            producer_id=known.producer_id,
            producer_epoch=known.epoch,
            topics=[
                wire.TransactionTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic(known.partitions)
            ],
        )

    def _describe_producers(self, request: wire.DescribeProducersRequest) -> Response:
        return wire.DescribeProducersResponse(
            topics=[
                wire.DescribeProducersTopicResponse(
                    name=topic.name,
                    partitions=[
                        wire.DescribeProducersPartitionResponse(
                            partition_index=number,
                            error_message=None,
                            active_producers=self.producers.get(TopicPartition(topic.name, number), []),
                        )
                        for number in topic.partition_indexes
                    ],
                )
                for topic in request.topics
            ]
        )

    def _write_markers(self, request: wire.WriteTxnMarkersRequest) -> Response:
        results = []
        for marker in request.markers:
            topics = []
            for topic in marker.topics:
                for number in topic.partition_indexes:
                    for producer in self.producers[TopicPartition(topic.name, number)]:
                        if (producer.producer_id, producer.producer_epoch) == (
                            marker.producer_id,
                            marker.producer_epoch,
                        ):
                            producer.current_txn_start_offset = -1
                responses = [
                    wire.WritableTxnMarkerPartitionResult(partition_index=number) for number in topic.partition_indexes
                ]
                topics.append(wire.WritableTxnMarkerTopicResult(name=topic.name, partitions=responses))
            results.append(wire.WritableTxnMarkerResult(producer_id=marker.producer_id, topics=topics))
        return wire.WriteTxnMarkersResponse(markers=results)

    def _check(self, known: FakeTransaction, producer_id: int, epoch: int) -> ErrorCode:
        return ErrorCode.NONE if (producer_id, epoch) == known.producer else ErrorCode.PRODUCER_FENCED

    def _start(self, known: FakeTransaction) -> None:
        if known.state != "Ongoing":
            known.state = "Ongoing"
            known.partitions, known.groups, known.offsets = set(), set(), {}

    def _finish(self, known: FakeTransaction, *, is_committed: bool) -> None:
        known.state = "CompleteCommit" if is_committed else "CompleteAbort"
        self.ended.append(Ended(is_committed, frozenset(known.partitions), dict(known.offsets)))
        known.partitions, known.groups, known.offsets = set(), set(), {}


def added(request: wire.AddPartitionsToTxnRequest, code: int) -> Response:
    """Return a response with the same error code for every partition."""
    return wire.AddPartitionsToTxnResponse(
        results_by_topic_v3_and_below=[
            wire.AddPartitionsToTxnTopicResult(name=topic.name, results_by_partition=_results(topic.partitions, code))
            for topic in request.v3_and_below_topics
        ]
    )


def _results(numbers: Iterable[int], code: int) -> list[wire.AddPartitionsToTxnPartitionResult]:
    return [
        wire.AddPartitionsToTxnPartitionResult(partition_index=number, partition_error_code=code) for number in numbers
    ]


def committed(request: wire.TxnOffsetCommitRequest, code: int) -> Response:
    """Return a response with the same error code for every partition."""
    return wire.TxnOffsetCommitResponse(
        topics=[
            wire.TxnOffsetCommitResponseTopic(
                name=topic.name,
                partitions=[
                    wire.TxnOffsetCommitResponsePartition(partition_index=each.partition_index, error_code=code)
                    for each in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def refused(request: Any, code: int) -> Response:
    """Return a response to any transaction request that contains only the error `code`."""
    match request:
        case wire.AddPartitionsToTxnRequest():
            return added(request, code)
        case wire.TxnOffsetCommitRequest():
            return committed(request, code)
        case wire.InitProducerIdRequest():
            return wire.InitProducerIdResponse(error_code=code)
        case wire.AddOffsetsToTxnRequest():
            return wire.AddOffsetsToTxnResponse(error_code=code)
        case wire.EndTxnRequest():
            return wire.EndTxnResponse(error_code=code)
    raise AssertionError(request)
