"""The admin call that looks up offsets. A reader imports it without the rest of `Admin`, and so starts sooner."""

from collections.abc import Mapping

from client.admin.calls import AdminCalls
from client.offsets import READ_UNCOMMITTED, OffsetAndTimestamp, list_offsets
from cluster.errors import KafkaError
from cluster.ids import TopicPartition


class OffsetAdmin(AdminCalls):
    async def list_offsets(
        self,
        wanted: Mapping[TopicPartition, int],
        *,
        isolation_level: int = READ_UNCOMMITTED,
        timeout_ms: int | None = None,
    ) -> dict[TopicPartition, OffsetAndTimestamp | KafkaError]:
        """Look up an offset per partition, by timestamp (ms since the epoch) or LATEST, EARLIEST or MAX_TIMESTAMP."""
        return await list_offsets(self._cluster, wanted, isolation_level, self._cluster.deadline(timeout_ms))
