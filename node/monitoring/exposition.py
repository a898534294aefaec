"""Formats metrics in Prometheus's text format."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import cast

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.core import Metric as Family
from prometheus_client.registry import Collector

from cluster.diagnostics.metrics import LATENCY_BOUNDS_S, Metric


def render(metrics: Iterable[Metric], pids: Mapping[str, int]) -> bytes:
    """Format `metrics`, and the CPU time, memory and open files of the process of each role in `pids`."""
    families: dict[str, Family] = {}
    for family in (*map(_family, metrics), *_process_families(pids)):
        if family.name in families:
            families[family.name].samples += family.samples
        else:
            families[family.name] = family
    registry = CollectorRegistry()
    registry.register(_Collected(list(families.values())))
    return generate_latest(registry)


class _Collected(Collector):
    def __init__(self, families: list[Family]) -> None:
        self._families = families

    def collect(self) -> list[Family]:
        return self._families


def _family(metric: Metric) -> Family:
    if metric.kind == "histogram":
        histogram = HistogramMetricFamily(metric.name, metric.help, labels=metric.labels)
        bounds = [*map(str, LATENCY_BOUNDS_S), "+Inf"]
        for *labels, value in metric.series:
            *counts, sum_s = cast(Sequence[float], value)
            histogram.add_metric(list(map(str, labels)), list(zip(bounds, accumulate(counts), strict=True)), sum_s)
        return histogram
    family = (CounterMetricFamily if metric.kind == "counter" else GaugeMetricFamily)(
        metric.name, metric.help, labels=metric.labels
    )
    for *labels, value in metric.series:
        family.add_metric(list(map(str, labels)), cast(float, value))
    return family


def _process_families(pids: Mapping[str, int]) -> Iterator[Family]:
    """Yield nothing on systems without /proc."""
    for role, pid in pids.items():
        for family in ProcessCollector(pid=pid.__int__, registry=None).collect():
            family.samples = [sample._replace(labels={"role": role}) for sample in family.samples]
            yield family
