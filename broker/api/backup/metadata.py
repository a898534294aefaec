"""ExportMetadata (21000) and RestoreMetadata (21002): the metadata that Kafka's APIs neither return nor accept.

That is the stored SCRAM credentials, and the next producer id. An export leaves out the secrets of the nodes: the
brokers' registrations, their own configs and the founding id.
"""

import hashlib

from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterScramCredentials, ReserveProducerIds
from cluster.metadata.exports import without_node_secrets
from cluster.metadata.results import CommandFailed
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import encode_image
from cluster.tasks.steps import Steps
from cluster.wire.messages.backup import (
    EXPORT_METADATA,
    RESTORE_METADATA,
    ExportMetadataRequest,
    ExportMetadataResponse,
    RestoreMetadataRequest,
    RestoreMetadataResponse,
)


class BackupMetadataApi:
    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(EXPORT_METADATA, "0")
    def export_metadata(
        self, request: ExportMetadataRequest, context: RequestContext
    ) -> HandlerResult[ExportMetadataResponse]:
        return in_turns(self._export())

    def _export(self) -> Steps[ExportMetadataResponse]:
        image = self._controller.image
        identity = b"backup" + image.cluster_id.encode() + (image.founding_id or b"")
        return ExportMetadataResponse(
            fingerprint=hashlib.sha256(identity).hexdigest(),
            snapshot=(yield from encode_image(without_node_secrets(image))),
        )

    @serves(RESTORE_METADATA, "0")
    async def restore_metadata(
        self, request: RestoreMetadataRequest, context: RequestContext
    ) -> RestoreMetadataResponse:
        try:
            if request.next_producer_id >= 0:
                await self._reserve(request.next_producer_id, request.timeout_ms)
            if request.credentials:
                await self._set_credentials(bytes(request.credentials), request.timeout_ms)
        except KafkaError as error:
            return RestoreMetadataResponse(error_code=error.code, error_message=error.message)
        return RestoreMetadataResponse()

    async def _reserve(self, next_producer_id: int, timeout_ms: int) -> None:
        command = ReserveProducerIds(next_producer_id=next_producer_id)
        result = await submit_and_wait(self._controller, command, timeout_ms)
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)

    async def _set_credentials(self, encoded: bytes, timeout_ms: int) -> None:
        try:
            command = codec(AlterScramCredentials).decode(encoded)
        except ValueError as error:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"the credentials are malformed: {error}") from None
        for item in command.credentials:
            size = hashlib.new(item.mechanism.hash_name).digest_size
            if item.credential is None or {len(item.credential.stored_key), len(item.credential.server_key)} != {size}:
                raise KafkaError(ErrorCode.UNACCEPTABLE_CREDENTIAL, f"a credential needs two keys of {size} bytes")
        result = await submit_and_wait(self._controller, command, timeout_ms)
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        for outcome in result.items:
            if outcome.error_code:
                raise KafkaError(outcome.error_code, outcome.error_message)
