"""The metrics of one broker. No I/O.

Names that start with `kafka_` are those that Prometheus's JMX exporter gives Kafka's metrics in Strimzi's setup.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from broker.log.journal.journal import Journal
from broker.maintenance.repair.loop import LogRepair
from broker.maintenance.repair.scrubber import Scrubber
from broker.metrics.disk_usage import largest_unlimited_topics
from broker.peer_state.disk_speed import DiskSpeed
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from broker.replication.traffic import TrafficByTopic
from broker.requests.latencies import RequestLatencies
from cluster.diagnostics.metrics import Metric, Series, counter, gauge
from cluster.wire.registry import api_name

_PARTITION_LABELS: Final = ("topic", "partition")
#: The name in Kafka, the attribute of `TopicTraffic` and the description of each counter.
_TRAFFIC_COUNTERS: Final = (
    ("bytesin", "bytes_in", "Bytes of record batches that producers wrote."),
    ("bytesout", "bytes_out", "Bytes of record batches that consumers fetched."),
    ("messagesin", "records_in", "Records that producers wrote."),
    ("totalproducerequests", "produce_requests", "Produce requests, once for each partition in them."),
    ("totalfetchrequests", "fetch_requests", "Fetch requests, once for each partition that they read."),
    ("failedproducerequests", "failed_produce_requests", "Batches that the leader refused to append."),
    ("failedfetchrequests", "failed_fetch_requests", "Reads of a partition that returned an error."),
)


def replica_metrics(replicas: ReplicaManager) -> Iterator[Metric]:
    partitions = sorted(replicas.partitions(), key=lambda partition: (partition.topic, partition.partition))
    yield from _leader_metrics(partitions)
    yield from _traffic_metrics(replicas.traffic)
    prefix = "kafka_server_replicamanager_"
    yield gauge(f"{prefix}partitioncount", "Replicas on this broker.", len(partitions))
    yield gauge(f"{prefix}offlinereplicacount", "Replicas that cannot serve requests.", len(replicas.logs.offline))
    yield counter(
        f"{prefix}isrshrinks_total", "Times that the ISR of a led partition shrank.", replicas.role_changes.isr_shrinks
    )
    yield counter(
        f"{prefix}isrexpands_total", "Times that the ISR of a led partition grew.", replicas.role_changes.isr_expansions
    )
    isolated = sum(partition.is_isolated for partition in partitions)
    yield gauge(
        "blumfeld_isolated_partitions", "Led partitions for which this broker may have been replaced.", isolated
    )
    sizes = [(each.topic, each.partition, each.log.size_bytes) for each in partitions]
    yield Metric("kafka_log_log_size", "gauge", "Bytes in a replica's log.", _PARTITION_LABELS, sizes)
    yield gauge("blumfeld_log_size_bytes", "Bytes in all logs of this broker.", sum(size for _, _, size in sizes))
    yield Metric(
        "blumfeld_unlimited_topic_size_bytes",
        "gauge",
        "Bytes on this broker of its largest topics without a retention limit.",
        ("topic",),
        list(largest_unlimited_topics(partitions)),
    )
    yield gauge(
        "blumfeld_set_aside_bytes",
        "Bytes in deleted segments, which give way to other data.",
        replicas.set_aside_bytes(),
    )
    yield gauge(
        "blumfeld_disk_full", "1 while this broker refuses appends for lack of space.", int(replicas.is_disk_full)
    )


def sync_metrics(journal: Journal, speed: DiskSpeed) -> Iterator[Metric]:
    yield counter("blumfeld_journal_syncs_total", "Syncs of the journal.", journal.sync_count)
    yield counter(
        "blumfeld_journal_sync_seconds_total", "Time that the syncs of the journal took.", journal.sync_total_ms / 1000
    )
    yield gauge(
        "blumfeld_slow_sync_seconds",
        "What a sync takes at least while the disk counts as slow, or 0.",
        speed.slow_ms / 1000,
    )


def damage_metrics(repair: LogRepair, scrubber: Scrubber) -> Iterator[Metric]:
    ranges = repair.damaged_ranges(with_deleted=False)
    yield gauge("blumfeld_damaged_ranges", "Corrupt ranges of offsets that are not repaired yet.", len(ranges))
    yield gauge("blumfeld_lost_ranges", "Corrupt ranges that no replica has a copy of.", sum(r.is_lost for r in ranges))
    for name, help, value in (
        ("repaired_ranges", "Corrupt ranges that were copied from another replica.", repair.repaired_ranges),
        ("repaired_bytes", "Bytes that were copied from other replicas for repairs.", repair.repaired_bytes),
        ("scrubbed_bytes", "Bytes of logs that were verified in the background.", scrubber.verified_bytes),
        ("rewritten_files", "Corrupt indexes and checkpoints that were written again.", scrubber.rewritten_files),
    ):
        yield counter(f"blumfeld_{name}_total", help, value)


def _leader_metrics(partitions: list[Partition]) -> Iterator[Metric]:
    under_min_isr: list[Series] = []
    at_min_isr: list[Series] = []
    replica_counts: list[Series] = []
    under_replicated_count = under_min_isr_count = at_min_isr_count = lag_max = 0
    for partition in partitions:
        leadership, image = partition.leadership, partition.image
        if leadership is None or image is None:
            continue
        role = leadership.role
        # Without an active controller, the ISR keeps members that are gone.
        in_sync = len(image.isr) - role.disconnected
        is_under_min, is_at_min = int(in_sync < leadership.min_isr), int(in_sync == leadership.min_isr)
        under_replicated_count += in_sync < len(image.replicas) - len(image.adding_replicas)
        under_min_isr_count += is_under_min
        at_min_isr_count += is_at_min
        under_min_isr.append((partition.topic, partition.partition, is_under_min))
        at_min_isr.append((partition.topic, partition.partition, is_at_min))
        replica_counts.append((partition.topic, partition.partition, len(image.replicas)))
        end_offset = partition.log.log_end_offset
        for follower in role.followers.values():
            if follower.end_offset >= 0 and end_offset - follower.end_offset > lag_max:
                lag_max = end_offset - follower.end_offset
    for name, help, value in (
        ("leadercount", "Partitions that this broker leads.", len(replica_counts)),
        ("underreplicatedpartitions", "Led partitions with a replica outside the ISR.", under_replicated_count),
        ("underminisrpartitioncount", "Led partitions that refuse acks=all.", under_min_isr_count),
        ("atminisrpartitioncount", "Led partitions with exactly min.insync.replicas in sync.", at_min_isr_count),
    ):
        yield gauge(f"kafka_server_replicamanager_{name}", help, value)
    for name, help, series in (
        ("underminisr", "1 if the ISR is smaller than min.insync.replicas.", under_min_isr),
        ("atminisr", "1 if the ISR has exactly min.insync.replicas members.", at_min_isr),
        ("replicascount", "The number of replicas.", replica_counts),
    ):
        yield Metric(f"kafka_cluster_partition_{name}", "gauge", help, _PARTITION_LABELS, series)
    yield gauge(
        "blumfeld_follower_lag_max_offsets", "The most offsets by which a follower trails this leader.", lag_max
    )


def _traffic_metrics(traffic: TrafficByTopic) -> Iterator[Metric]:
    for name, attribute, help in _TRAFFIC_COUNTERS:
        series = [(topic, getattr(counters, attribute)) for topic, counters in traffic.topics.items()]
        yield Metric(f"kafka_server_brokertopicmetrics_{name}_total", "counter", help, ("topic",), series)


def network_metrics(connections: Mapping[str, int], latencies: RequestLatencies) -> Iterator[Metric]:
    """`connections` is the number of open client connections of each listener."""
    yield Metric(
        "kafka_server_socket_server_metrics_connection_count",
        "gauge",
        "Open client connections.",
        ("listener",),
        list(connections.items()),
    )
    yield Metric(
        "blumfeld_request_duration_seconds",
        "histogram",
        "Time from receiving a request until its response is ready, including waits for replicas or records.",
        ("request",),
        [(api_name(key), histogram.value) for key, histogram in sorted(latencies.by_api_key.items())],
    )
