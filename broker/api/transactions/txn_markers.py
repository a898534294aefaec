"""WriteTxnMarkers (27): write commit and abort markers to the partitions of transactions.

Versions 1-2. Transaction coordinators send it to partition leaders, as does `kafka-transactions.sh abort`.
- The response has an error code for each partition. The sender retries unless the marker is committed. A repeated
  marker is written again, but does not end a second transaction.
- v2 adds the transaction version. With transactions version 2 a marker's epoch is above the data's epoch, so a late
  marker cannot be mistaken for the next transaction's marker (KIP-1228).
- Differs from Kafka: the commit of a later epoch aborts an open transaction of an earlier epoch.

All markers of a request for the same partition are appended together.
"""

import logging
from collections.abc import Collection, Iterable
from functools import partial
from typing import Final

from broker.api.pending_response import PendingResponse
from broker.api.produce.verification_queue import log_abandoned
from broker.coordinator.runtime import CoordinatorLogs
from broker.coordinator.transactions.transaction import VERSION_2
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker
from cluster.seams import Clock
from cluster.wire.messages.transactions import (
    WRITE_TXN_MARKERS,
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

log = logging.getLogger(__name__)

#: How long markers may take to be committed: Kafka's default of request.timeout.ms.
_TIMEOUT_MS: Final = 30_000
_FIRST_VERSION_WITH_TRANSACTION_VERSION: Final = 2

#: A marker for one partition, with the result to fill in.
_Item = tuple[WritableTxnMarker, WritableTxnMarkerPartitionResult]


class TxnMarkersApi:
    def __init__(self, *, replicas: CoordinatorLogs, clock: Clock) -> None:
        self._replicas = replicas
        self._clock = clock

    @serves(WRITE_TXN_MARKERS, "1-2")
    def write_txn_markers(
        self, request: WriteTxnMarkersRequest, context: RequestContext
    ) -> HandlerResult[WriteTxnMarkersResponse]:
        #: The markers of each partition, in request order.
        by_partition: dict[tuple[str, int], list[_Item]] = {}
        markers = []
        for marker in request.markers:
            topics = []
            for topic in marker.topics:
                results = [
                    WritableTxnMarkerPartitionResult(partition_index=number) for number in topic.partition_indexes
                ]
                for result in results:
                    by_partition.setdefault((topic.name, result.partition_index), []).append((marker, result))
                topics.append(WritableTxnMarkerTopicResult(name=topic.name, partitions=results))
            markers.append(WritableTxnMarkerResult(producer_id=marker.producer_id, topics=topics))
        pending_markers = _PendingMarkers(WriteTxnMarkersResponse(markers=markers))
        for (name, number), items in by_partition.items():
            try:
                partition = self._replicas.partition(name, number)
                partition.leading()
            except KafkaError as error:
                _set_error((result for _, result in items), error.code)
            else:
                # A mirrored topic has no transaction of this cluster to end. A coordinator would retry an error.
                if not partition.config.is_read_only:
                    self._write(partition, items, pending_markers, context.api_version)
        pending_markers.on_written()
        return pending_markers.result

    def _write(
        self,
        partition: Partition,
        items: Iterable[_Item],
        pending_markers: "_PendingMarkers",
        api_version: int,
    ) -> None:
        batches = bytearray()
        written: dict[int, _Item] = {}
        for marker, result in items:
            # A producer's second marker is validated against the state after its first, so append the first now.
            if marker.producer_id in written or len(batches) > partition.log.config.segment_bytes // 2:
                self._append(partition, batches, written.values(), pending_markers)
                batches, written = bytearray(), {}
            if marker.producer_id < 0 or marker.producer_epoch < 0:
                result.error_code = ErrorCode.INVALID_REQUEST
                continue
            try:
                partition.log.producers.check_marker(
                    marker.producer_id,
                    marker.producer_epoch,
                    marker.coordinator_epoch,
                    transaction_version=marker.transaction_version,
                )
            except KafkaError as error:
                log.warning("%s-%d: rejected a transaction marker: %s", partition.topic, partition.partition, error)
                result.error_code = error.code
                continue
            batches += build_end_txn_marker(
                EndTxnMarker(_outcome(partition, marker, api_version), marker.coordinator_epoch),
                producer_id=marker.producer_id,
                producer_epoch=marker.producer_epoch,
                timestamp=self._clock.wall_ms(),
            )
            written[marker.producer_id] = (marker, result)
        if written:
            self._append(partition, batches, written.values(), pending_markers)

    def _append(
        self,
        partition: Partition,
        batches: bytearray,
        items: Collection[_Item],
        pending_markers: "_PendingMarkers",
    ) -> None:
        producers, results = partition.log.producers, [result for _, result in items]
        # A marker of version 2 ends a transaction of the epoch before its own. The verification of the next transaction
        # has usually been waiting for this marker, and need not be repeated.
        unaffected = [
            marker
            for marker, _ in items
            if marker.transaction_version >= VERSION_2
            and producers.is_verification_valid(marker.producer_id, marker.producer_epoch)
        ]
        try:
            info = self._replicas.append_as_coordinator(partition, batches, self._clock.wall_ms())
            for marker in unaffected:
                producers.begin_verification(marker.producer_id, marker.producer_epoch)
            pending_markers.wait_for(partition, info.last_offset + 1, self._clock.now_ms() + _TIMEOUT_MS, results)
        except KafkaError as error:
            _set_error(results, error.code)


class _PendingMarkers(PendingResponse[WriteTxnMarkersResponse]):
    """Holds the response back until all of its markers are committed."""

    __slots__ = ("_complete_response", "_outstanding")

    def __init__(self, response: WriteTxnMarkersResponse) -> None:
        super().__init__()
        #: The response, in which only the error codes remain to be set.
        self._complete_response = response
        #: The number of uncommitted appends, plus one until the handler has returned.
        self._outstanding = 1

    def wait_for(
        self,
        partition: Partition,
        end_offset: int,
        deadline_ms: int,
        results: Iterable[WritableTxnMarkerPartitionResult],
    ) -> None:
        """Wait for the markers up to `end_offset`. Raises KafkaError if the wait has already failed."""
        self._outstanding += 1
        try:
            partition.leading().wait_for(end_offset, deadline_ms, partial(self._on_wait_done, tuple(results)))
        except KafkaError:
            self._outstanding -= 1
            raise

    def _on_wait_done(self, results: Iterable[WritableTxnMarkerPartitionResult], code: ErrorCode) -> None:
        _set_error(results, code)
        self.on_written()

    def on_written(self) -> None:
        self._outstanding -= 1
        if not self._outstanding:
            self.respond(self._complete_response)


def _outcome(partition: Partition, marker: WritableTxnMarker, api_version: int) -> ControlType:
    if not marker.transaction_result:
        return ControlType.ABORT
    may_bump_epoch = marker.transaction_version >= VERSION_2 or api_version < _FIRST_VERSION_WITH_TRANSACTION_VERSION
    data_epoch = marker.producer_epoch - 1 if may_bump_epoch else marker.producer_epoch
    abandoned = partition.log.producers.abandoned_transaction(marker.producer_id, data_epoch)
    if abandoned is None:
        return ControlType.COMMIT
    log_abandoned(partition, marker.producer_id, abandoned)
    return ControlType.ABORT


def _set_error(results: Iterable[WritableTxnMarkerPartitionResult], code: ErrorCode) -> None:
    for result in results:
        result.error_code = code
