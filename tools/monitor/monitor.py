"""Samples a cluster with ordinary client requests, and keeps the latest snapshot, time series and a timeline.

A sample must finish while nodes are dead, frozen or partitioned. So every request has a short timeout, and the metadata
comes from a broker that is in contact with the active controller, as a partitioned broker reports stale leaders.
"""

import asyncio
import time
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from client.admin.admin import Admin
from client.admin.cluster import LogDir
from client.admin.health import Health, adding_replicas, is_outage, min_insync_replicas, try_describe_quorum
from client.admin.quorum import QuorumDescription
from client.config import Setting, client_config
from client.network.client import Cluster
from client.network.metadata import ClusterDescription, TopicMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint, TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.wire.messages.history import EVENTS_PER_QUERY_MAX
from tools.monitor.snapshot import Snapshot
from tools.monitor.timeline import Timeline
from tools.reports.group_lags import read_lags

#: The time series keep this many samples.
POINTS_MAX: Final = 300
_INTERVAL_S: Final = 1.0
#: After `hurry` or a change, samples are taken at the short interval for a while.
_SHORT_INTERVAL_S: Final = 0.25
_HURRY_S: Final = 4.0
#: Above this many partitions, the intervals grow in proportion, to keep the load on the brokers constant.
_PARTITIONS_PER_INTERVAL: Final = 300
#: Disks, configs and consumer groups are sampled once in this many normal intervals.
_DETAILS_EVERY: Final = 5
_TIMEOUT_MS: Final = 1500
#: A sample asks for this many decisions first, and for as many as a query allows only if there are more.
_DECISIONS_USUAL: Final = 1000
#: The lag time series covers at most this many groups.
GROUPS_MAX: Final = 200


@dataclass(frozen=True, slots=True, kw_only=True)
class Point:
    """One sample of the time series. A value is None if it is unknown."""

    time_ms: int
    #: The growth of the high watermarks of all but the internal topics.
    records_per_second: float | None
    #: The slowest broker's response time to a request for offsets.
    response_ms: float | None
    #: The largest lag of a replica, and the total lag of the consumer groups, in offsets.
    replica_lag: int | None
    group_lag: int | None
    #: Whether `group_lag` is only a lower bound.
    is_group_lag_partial: bool = False


class Monitor:
    """Call `sample` or `run`, read the attributes, and `close` it in the end. The constructor raises ConfigError."""

    def __init__(self, config: Mapping[str, Setting]) -> None:
        self.snapshot: Snapshot | None = None
        #: The error of the latest sample, if it failed. `snapshot` is then out of date.
        self.error: KafkaError | None = None
        self.timeline = Timeline()
        self.points: deque[Point] = deque(maxlen=POINTS_MAX)
        #: False if the cluster has no history of decisions, so that the timeline has no causes.
        self.has_history = True
        self._config = client_config(config)
        self._cluster = Cluster(self._config)
        self._admin = Admin(cluster=self._cluster)
        self._history_offset = -1
        self._log_dirs: dict[int, list[LogDir] | KafkaError] = {}
        self._min_insync: Mapping[str, int] = {}
        self._group_lag: int | None = None
        self._is_group_lag_partial = False
        self._details: asyncio.Task[None] | None = None
        self._details_due_s = 0.0
        self._hurry_until_s = 0.0
        self._wake = asyncio.Event()

    @property
    def source(self) -> Endpoint | None:
        """The broker that the latest metadata came from."""
        return self._cluster.preferred_broker

    def share_source(self, cluster: Cluster) -> None:
        """Make another client of this cluster prefer `source`."""
        cluster.prefer(self.source, self._cluster)

    async def close(self) -> None:
        if self._details is not None:
            self._details.cancel()
            await asyncio.wait([self._details])
        await self._admin.close()

    def set_bootstrap_servers(self, servers: tuple[Endpoint, ...]) -> None:
        self._config = self._cluster.config = replace(self._config, bootstrap_servers=servers)

    def hurry(self) -> None:
        """Sample now, and more often for a few seconds, because a change is expected."""
        self._hurry_until_s = time.monotonic() + _HURRY_S
        self._details_due_s = 0.0
        self._wake.set()

    async def run(self) -> None:
        """Sample until cancelled."""
        while True:
            await self.sample()
            await self.wait_for_next_sample()

    async def wait_for_next_sample(self) -> None:
        interval_s = _SHORT_INTERVAL_S if time.monotonic() < self._hurry_until_s else _INTERVAL_S
        with suppress(TimeoutError):
            await asyncio.wait_for(self._wake.wait(), interval_s * self._slowdown())
        self._wake.clear()

    async def sample(self) -> None:
        """Take one sample. If that fails, set `error`."""
        try:
            await self._sample()
        except KafkaError as error:
            self.error = error
            self._cluster.preferred_broker = None
        else:
            self.error = None

    def _slowdown(self) -> float:
        return max(1.0, len(self.snapshot.high_watermarks) / _PARTITIONS_PER_INTERVAL) if self.snapshot else 1.0

    async def _sample(self) -> None:
        before = self.snapshot
        quorum = await self._choose_source()
        cluster = await self._admin.describe_cluster(timeout_ms=_TIMEOUT_MS)
        topics = await self._admin.list_topics(internal=True, timeout_ms=round(_TIMEOUT_MS * self._slowdown()))
        if before is not None and before.health.cluster.cluster_id != cluster.cluster_id:
            # Another cluster now runs at this address.
            before, self._history_offset, self.timeline = None, -1, Timeline()
        offsets = _Offsets(before, topics)
        time_ms = round(time.time() * 1000)
        self.timeline.note_quorum(time_ms, is_lost=is_outage(quorum))
        await asyncio.gather(
            *(self._sample_broker(broker.node_id, topics, offsets) for broker in cluster.brokers),
            *([] if is_outage(quorum) else [self._read_history()]),
        )
        await self._refresh_details(cluster, topics, wait=before is None)
        in_service = {broker.node_id for broker in cluster.brokers}
        health = Health(
            cluster=cluster,
            quorum=quorum,
            topics=topics,
            log_dirs={node_id: dirs for node_id, dirs in self._log_dirs.items() if node_id in in_service},
            min_insync=self._min_insync,
            unresponsive=frozenset(offsets.unresponsive),
            adding={} if is_outage(quorum) else await adding_replicas(self._admin, topics, _TIMEOUT_MS),
        )
        self.snapshot = snapshot = Snapshot(
            time_ms=time_ms, health=health, high_watermarks=offsets.high_watermarks, log_ends=offsets.log_ends
        )
        if before is not None and not self.has_history:
            self.timeline.add_differences(before, snapshot)
        if before is not None and before.health.problems() != health.problems():
            self._hurry_until_s = time.monotonic() + _HURRY_S
        self._add_point(snapshot, offsets)

    async def _choose_source(self) -> QuorumDescription | KafkaError:
        """Describe the quorum, and prefer a broker that can do so, or else any that responds. Raises KafkaError."""
        if self.source is not None:
            quorum = await try_describe_quorum(self._admin, _TIMEOUT_MS // 3)
            if not is_outage(quorum):
                return quorum
        known = self.snapshot.health.cluster if self.snapshot else None
        brokers = [broker.endpoint for broker in (*known.brokers, *known.fenced)] if known else []
        quorum = await self._admin.prefer_current_broker(brokers, timeout_ms=_TIMEOUT_MS)
        # A sample must come from this broker alone.
        self._cluster.falls_back = False
        return quorum

    async def _sample_broker(self, node_id: int, topics: list[TopicMetadata], offsets: "_Offsets") -> None:
        """Look up the high watermarks of the partitions that a broker leads, and the log ends of all its replicas."""
        led, held = [], []
        for topic in topics:
            for partition in topic.partitions.values():
                if node_id in partition.replicas:
                    held.append(TopicPartition(topic.name, partition.partition))
                    if partition.leader_id == node_id:
                        led.append(held[-1])
        timeout_ms = round(_TIMEOUT_MS * self._slowdown())
        try:
            began_s = time.monotonic()
            high_watermarks = await self._admin.list_broker_offsets(node_id, led, timeout_ms=timeout_ms)
            offsets.response_ms.append(1000 * (time.monotonic() - began_s))
            offsets.high_watermarks.update(high_watermarks)
            # The log ends are read last, so that a follower that keeps up shows no lag.
            log_ends = await self._admin.list_broker_offsets(node_id, held, log_end=True, timeout_ms=timeout_ms)
            offsets.log_ends.setdefault(node_id, {}).update(log_ends)
        except KafkaError:
            offsets.unresponsive.add(node_id)

    async def _read_history(self) -> None:
        read = partial(self._admin.describe_history, after_offset=self._history_offset)
        limit = _DECISIONS_USUAL
        try:
            decisions = await read(limit=limit, timeout_ms=_TIMEOUT_MS)
        except KafkaError as error:
            self.has_history = self.has_history and error.code is not ErrorCode.UNSUPPORTED_VERSION
            return
        self.has_history = True
        if len(decisions) == limit:
            with suppress(KafkaError):
                decisions = await read(limit=EVENTS_PER_QUERY_MAX, timeout_ms=2 * _TIMEOUT_MS)
                limit = EVENTS_PER_QUERY_MAX
        if len(decisions) == limit:
            self.timeline.add_gap(decisions[0].timestamp_ms)
        if decisions:
            self._history_offset = decisions[-1].offset
            self.timeline.add_decisions(decisions)

    async def _refresh_details(self, cluster: ClusterDescription, topics: list[TopicMetadata], *, wait: bool) -> None:
        """Start sampling the details in the background if they are due. They may be slow while a node is down."""
        if self._details is not None and self._details.done():
            finished, self._details = self._details, None
            finished.result()
        has_new_topic = self._min_insync and any(topic.name not in self._min_insync for topic in topics)
        if self._details is None and (time.monotonic() >= self._details_due_s or has_new_topic):
            self._details_due_s = time.monotonic() + _DETAILS_EVERY * _INTERVAL_S * self._slowdown()
            self._details = asyncio.create_task(self._sample_details(cluster, topics))
            if wait:
                await asyncio.wait([self._details], timeout=_TIMEOUT_MS / 1000)

    async def _sample_details(self, cluster: ClusterDescription, topics: list[TopicMetadata]) -> None:
        timeout_ms = round(2 * _TIMEOUT_MS * self._slowdown())
        log_dirs = await self._admin.describe_log_dirs(
            [each.node_id for each in cluster.brokers], timeout_ms=timeout_ms
        )
        # A broker that does not respond is reported by the next sample, which is more current.
        self._log_dirs = {
            node_id: dirs
            for node_id, dirs in log_dirs.items()
            if not (isinstance(dirs, KafkaError) and dirs.code.retriable)
        }
        try:
            self._min_insync = await min_insync_replicas(self._admin, topics, timeout_ms)
            groups = await self._admin.list_groups(timeout_ms=timeout_ms)
            found = await read_lags(self._admin, groups[:GROUPS_MAX], timeout_ms)
        except KafkaError:
            self._group_lag = None
            return
        lags = [each for each in found.values() if not isinstance(each, KafkaError)]
        self._group_lag = sum(each.total for each in lags) if lags else None
        # The groups of a coordinator without a leader are missing from the list.
        coordinators = [
            each for topic in topics if topic.name == CONSUMER_OFFSETS for each in topic.partitions.values()
        ]
        self._is_group_lag_partial = (
            len(lags) < len(groups)
            or any(each.is_partial for each in lags)
            or any(each.leader_id < 0 for each in coordinators)
        )

    def _add_point(self, snapshot: Snapshot, offsets: "_Offsets") -> None:
        lags = [replica.lag for row in snapshot.partitions for replica in row.replicas if replica.lag is not None]
        elapsed_ms = snapshot.time_ms - self.points[-1].time_ms if self.points else 0
        self.points.append(
            Point(
                time_ms=snapshot.time_ms,
                records_per_second=round(1000 * offsets.growth() / elapsed_ms, 1) if elapsed_ms > 0 else None,
                response_ms=round(max(offsets.response_ms), 1) if offsets.response_ms else None,
                replica_lag=max(lags, default=None),
                group_lag=self._group_lag,
                is_group_lag_partial=self._is_group_lag_partial,
            )
        )


class _Offsets:
    """The offsets of one sample. They begin as those of the previous sample, for the topics that still exist."""

    def __init__(self, before: Snapshot | None, topics: list[TopicMetadata]) -> None:
        earlier_ids = {topic.name: topic.topic_id for topic in before.health.topics} if before else {}
        kept = {topic.name for topic in topics if earlier_ids.get(topic.name) == topic.topic_id}

        def of_kept_topics(offsets: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
            return {partition: offset for partition, offset in offsets.items() if partition.topic in kept}

        self._internal = {topic.name for topic in topics if topic.is_internal}
        self._earlier = of_kept_topics(before.high_watermarks) if before else {}
        self.high_watermarks = dict(self._earlier)
        self.log_ends = {node_id: of_kept_topics(ends) for node_id, ends in before.log_ends.items()} if before else {}
        self.response_ms: list[float] = []
        self.unresponsive: set[int] = set()

    def growth(self) -> int:
        """Return by how much the high watermarks of all but the internal topics have grown."""
        return sum(
            max(0, self.high_watermarks[partition] - offset)
            for partition, offset in self._earlier.items()
            if partition.topic not in self._internal
        )
