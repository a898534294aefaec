"""RestoreRemoteLog (21004): an empty partition continues one that another cluster has left in the object store."""

from functools import partial

from broker.replication.lookup import ReplicaLookup
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from broker.tiering.service import Tiering
from cluster.bucket.pages import Pages
from cluster.bucket.tree import truncated
from cluster.config.store import URL_KEY
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import ObjectMissing, StoreError
from cluster.wire.messages.backup import RESTORE_REMOTE_LOG, RestoreRemoteLogRequest, RestoreRemoteLogResponse


class RestoreRemoteLogApi:
    """`tiering` is None on a broker without a store."""

    def __init__(self, *, replicas: ReplicaLookup, tiering: Tiering | None) -> None:
        self._replicas = replicas
        self._tiering = tiering

    @serves(RESTORE_REMOTE_LOG, "0")
    async def restore_remote_log(
        self, request: RestoreRemoteLogRequest, context: RequestContext
    ) -> RestoreRemoteLogResponse:
        if self._tiering is None:
            return _error(ErrorCode.INVALID_CONFIG, f"the broker has no {URL_KEY}")
        try:
            manifest = await self._tiering.bucket.read_manifest(request.manifest)
            if request.end_offset >= 0:
                manifest = await Pages(self._tiering.bucket).resolve(partial(truncated, manifest, request.end_offset))
            if not request.validate_only:
                partition = self._replicas.partition_by_id(request.topic_id, request.partition)
                await self._tiering.restore(partition, manifest, request.timeout_ms)
        except ObjectMissing as error:
            return _error(ErrorCode.RESOURCE_NOT_FOUND, f"the broker has {URL_KEY}={self._tiering.bucket.url}: {error}")
        except StoreError as error:
            return _error(ErrorCode.KAFKA_STORAGE_ERROR, str(error))
        except KafkaError as error:
            return _error(error.code, error.message)
        return RestoreRemoteLogResponse()


def _error(code: ErrorCode, message: str) -> RestoreRemoteLogResponse:
    return RestoreRemoteLogResponse(error_code=code, error_message=message)
