"""Serves the state of a running mirror to Prometheus."""

from collections import Counter
from collections.abc import Iterator

from prometheus_client import CollectorRegistry, Metric, start_http_server
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from tools.mirror.follower import Mirror


def serve_metrics(mirror: Mirror, host: str, port: int) -> None:
    """Serve from a thread until the process ends. Raises OSError."""
    registry = CollectorRegistry()
    registry.register(_MirrorCollector(mirror))
    start_http_server(port, host, registry)


class _MirrorCollector(Collector):
    """The mirror replaces its table of partitions and never changes it, so another thread may read it."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror

    def collect(self) -> Iterator[Metric]:
        mirror, lags = self._mirror, Counter[str]()
        for each in mirror.partitions.values():
            lags[each.key.topic] += each.lag
        lag = GaugeMetricFamily(
            "blumfeld_mirror_lag_offsets", "Offsets not copied yet, as last read.", labels=["topic"]
        )
        for topic, offsets in lags.items():
            lag.add_metric([topic], offsets)
        yield lag
        yield CounterMetricFamily("blumfeld_mirror_copied_bytes", "Bytes copied by this run.", mirror.copied_bytes)
        yield GaugeMetricFamily(
            "blumfeld_mirror_groups_wait_seconds",
            "How long the offsets of groups have waited for records to be copied.",
            mirror.groups.waited_ms / 1000,
        )
        failing = len(mirror.problems) + len(mirror.failures)
        yield GaugeMetricFamily("blumfeld_mirror_problems", "Topics, partitions, groups and steps that fail.", failing)
