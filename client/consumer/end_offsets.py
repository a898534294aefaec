"""Looks up the high watermarks of the partitions that are not being fetched, so that health knows the whole lag."""

from typing import Final, NamedTuple

from client.config import ConsumerConfig
from client.consumer.fetcher import Fetcher, FetchStatus
from client.network.client import Cluster
from client.network.outage import GRACE_MS
from client.offsets import LATEST, READ_UNCOMMITTED, list_offsets
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

_INTERVAL_MS: Final = 2000


class _End(NamedTuple):
    offset: int
    asked_ms: int
    #: The time of the fetch that this lookup supersedes.
    fetched_ms: int


class EndOffsets:
    def __init__(self, cluster: Cluster, config: ConsumerConfig, fetcher: Fetcher) -> None:
        self._cluster = cluster
        self._config = config
        self._fetcher = fetcher
        #: It is replaced, and never changed.
        self._ends: dict[TopicPartition, _End] = {}
        self._job = cluster.background.job(self._run, "consumer end offsets")

    def start(self) -> None:
        """Idempotent."""
        if self._config.group_id:
            self._job.start()

    def latest(self, partition: TopicPartition, status: FetchStatus, now_ms: int) -> int | None:
        """Return the end from the last fetch or lookup, or None if neither is recent. Any thread may call it."""
        offset, known_ms = status.high_watermark, status.fetched_ms
        if (end := self._ends.get(partition)) is not None and end.fetched_ms == status.fetched_ms:
            offset, known_ms = end.offset, end.asked_ms
        age_ms_max = 2 * (_INTERVAL_MS + self._config.fetch_max_wait_ms) + GRACE_MS
        return offset if known_ms is not None and now_ms - known_ms <= age_ms_max else None

    async def _run(self) -> None:
        clock = self._cluster.clock
        while True:
            await clock.sleep_ms(_INTERVAL_MS)
            now_ms = clock.now_ms()
            since_ms = now_ms - _INTERVAL_MS - self._config.fetch_max_wait_ms
            stale = {
                partition: status.fetched_ms
                for partition, status in self._fetcher.statuses().items()
                if status.fetched_ms is not None and status.fetched_ms < since_ms and status.error is None
            }
            ends = {partition: end for partition, end in self._ends.items() if partition in stale}
            if stale:
                deadline = self._cluster.deadline(self._config.request_timeout_ms)
                found = await list_offsets(self._cluster, dict.fromkeys(stale, LATEST), READ_UNCOMMITTED, deadline)
                # The fetches and commits report an unreachable broker.
                for partition, at in found.items():
                    if not isinstance(at, KafkaError):
                        ends[partition] = _End(at.offset, now_ms, stale[partition])
            self._ends = ends
