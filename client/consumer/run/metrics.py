"""A consumer's health in the text format of Prometheus. No I/O."""

from collections.abc import Iterator
from dataclasses import dataclass

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from client.consumer.health import ConsumerHealth


def render(health: ConsumerHealth, group_id: str) -> bytes:
    registry = CollectorRegistry()
    registry.register(_Snapshot(health, group_id))
    return generate_latest(registry)


@dataclass(eq=False)
class _Snapshot(Collector):
    health: ConsumerHealth
    group_id: str

    def collect(self) -> Iterator[Metric]:
        health = self.health
        for kind, name, text, value in (
            (GaugeMetricFamily, "healthy", "1 if the consumer has no trouble", int(health.trouble is None)),
            (CounterMetricFamily, "handled_records", "Records whose handler has returned", health.handled_records),
            (CounterMetricFamily, "retried_records", "Records that have needed a retry", health.retried_records),
            (CounterMetricFamily, "dead_records", "Records written to the dead-letter topic", health.dead_records),
        ):
            family = kind(f"blumfeld_worker_{name}", text, labels=["group"])
            family.add_metric([self.group_id], value)
            yield family
        labels = ["group", "topic", "partition"]
        text = "Offsets from the oldest unfinished record to the end of the partition"
        lag = GaugeMetricFamily("blumfeld_worker_lag", text, labels=labels)
        text = "How long records have been waiting in the partition without progress"
        stuck = GaugeMetricFamily("blumfeld_worker_stuck_seconds", text, labels=labels)
        for (topic, number), partition in sorted(health.partitions.items()):
            if partition.lag is not None:
                lag.add_metric([self.group_id, topic, str(number)], partition.lag)
            if partition.stuck_ms is not None:
                stuck.add_metric([self.group_id, topic, str(number)], partition.stuck_ms / 1000)
        yield from (lag, stuck)
