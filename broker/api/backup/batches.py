"""RestoreBatches (21003): a leader appends the batches of a backup or a mirror at their original offsets.

The response waits for the ISR, as with acks=all. The log start offset is then raised to that of the original log.
"""

from typing import Protocol

from broker.metadata.commands import TIMEOUT_MS_MAX
from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import DeferredResponse, HandlerResult, RequestContext, await_response
from broker.tiering.commits import Commits, alteration
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Clock
from cluster.wire.messages.backup import RESTORE_BATCHES, RestoreBatchesRequest, RestoreBatchesResponse


class RestoreTarget(ReplicaLookup, Protocol):
    """The part of the replica manager that RestoreBatches uses."""

    def append_restored(
        self, partition: Partition, batches: bytearray, previous_end_offset: int, log_start_offset: int
    ) -> int:
        """See `copied_logs.append_restored`."""
        ...

    def follow_log_start(self, partition: Partition, offset: int) -> None:
        """See `copied_logs.follow_log_start`."""
        ...


class RestoreBatchesApi:
    def __init__(self, *, replicas: RestoreTarget, clock: Clock, commits: Commits) -> None:
        self._commits = commits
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
                partition.leading().check_writable()
            elif not partition.config.is_read_only:
                raise KafkaError(ErrorCode.POLICY_VIOLATION, f"{partition.topic} is not a read-only mirrored topic")
            elif not records:
                self._replicas.follow_log_start(partition, start_offset)
                due_offset = min(start_offset, partition.high_watermark)
                return self._with_remote_start(partition, due_offset, RestoreBatchesResponse(), request.timeout_ms)
            end_offset = self._replicas.append_restored(
                partition, bytearray(records), request.previous_end_offset, start_offset
            )
        except KafkaError as error:
            return RestoreBatchesResponse(error_code=error.code, error_message=error.message)

        def finish(code: ErrorCode) -> RestoreBatchesResponse:
            if code is ErrorCode.NONE:
                partition.delete_records(min(start_offset, end_offset))
            return RestoreBatchesResponse(error_code=code)

        due_offset = min(start_offset, end_offset)
        if end_offset <= partition.high_watermark:
            return self._with_remote_start(partition, due_offset, finish(ErrorCode.NONE), request.timeout_ms)
        deferred = DeferredResponse[RestoreBatchesResponse]()
        deadline_ms = self._clock.now_ms() + min(request.timeout_ms, TIMEOUT_MS_MAX)
        partition.leading().wait_for(end_offset, deadline_ms, lambda code: deferred.complete(finish(code)))
        return self._with_remote_start(partition, due_offset, deferred, request.timeout_ms)

    def _with_remote_start(
        self, partition: Partition, offset: int, result: HandlerResult[RestoreBatchesResponse], timeout_ms: int
    ) -> HandlerResult[RestoreBatchesResponse]:
        """If the partition is tiered and `result` succeeds, have the controller commit the log start offset."""

        async def commit() -> RestoreBatchesResponse:
            response = await await_response(result)
            try:
                if not response.error_code:
                    await self._commits.commit(alteration(partition, offset), timeout_ms)
            except KafkaError as error:
                return RestoreBatchesResponse(error_code=error.code, error_message=error.message)
            return response

        remote = partition.tiers.remote
        return result if remote is None or offset <= remote.start_offset else commit()
