"""RestoreBatches (21003): a leader appends the batches of a backup or a mirror at their original offsets.

The response waits for the ISR, as with acks=all. The log start offset is then raised to that of the original log.
"""

from typing import Protocol

from broker.metadata.commands import TIMEOUT_MS_MAX
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import DeferredResponse, HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.seams import Clock
from cluster.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.backup import RESTORE_BATCHES, RestoreBatchesRequest, RestoreBatchesResponse


class Replicas(Protocol):
    """The part of the replica manager that RestoreBatches uses."""

    def partition_by_id(self, topic_id: Uuid, number: int) -> Partition:
        """Raises KafkaError if the partition is unknown, not on this broker, or offline."""
        ...

    def append_restored(
        self, partition: Partition, batches: bytearray, previous_end_offset: int, log_start_offset: int
    ) -> int:
        """See `Partition.append_restored`."""
        ...

    def follow_log_start(self, partition: Partition, offset: int) -> None:
        """See `Partition.follow_log_start`."""
        ...


class RestoreBatchesApi:
    def __init__(self, *, replicas: Replicas, clock: Clock) -> None:
        self._replicas = replicas
        self._clock = clock

    @serves(RESTORE_BATCHES, "0")
    def restore_batches(
        self, request: RestoreBatchesRequest, context: RequestContext
    ) -> HandlerResult[RestoreBatchesResponse]:
        records, start_offset = request.records, request.log_start_offset
        assert isinstance(records, bytes | bytearray | memoryview), "decoded records are one buffer"
        try:
            partition = self._replicas.partition_by_id(request.topic_id, request.partition)
            if partition.topic in INTERNAL_TOPICS:
                raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"{partition.topic} is written by brokers only")
            if not request.is_mirror:
                partition.check_writable()
            elif not partition.config.is_read_only:
                raise KafkaError(ErrorCode.POLICY_VIOLATION, f"{partition.topic} is not a read-only copy")
            elif not records:
                self._replicas.follow_log_start(partition, start_offset)
                return RestoreBatchesResponse()
            end_offset = self._replicas.append_restored(
                partition, bytearray(records), request.previous_end_offset, start_offset
            )
        except KafkaError as error:
            return RestoreBatchesResponse(error_code=error.code, error_message=error.message)

        def finish(code: ErrorCode) -> RestoreBatchesResponse:
            if code is ErrorCode.NONE:
                partition.delete_records(min(start_offset, end_offset))
            return RestoreBatchesResponse(error_code=code)

        if end_offset <= partition.high_watermark:
            return finish(ErrorCode.NONE)
        deferred = DeferredResponse[RestoreBatchesResponse]()
        deadline_ms = self._clock.now_ms() + min(request.timeout_ms, TIMEOUT_MS_MAX)
        partition.wait_for(end_offset, deadline_ms, lambda code: deferred.complete(finish(code)))
        return deferred
