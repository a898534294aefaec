"""Metrics as plain values. Roles build them when they are scraped, and `node/monitoring/` serves them. No I/O.

Code that is measured only increments ordinary attributes. To export one, yield a `gauge` or `counter` for it in
`broker/metrics/node_metrics.py` or `controller/metrics.py`, and list it in docs/monitoring.md.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

#: The upper bounds of the buckets of a `LatencyHistogram`. A last bucket holds everything above them.
LATENCY_BOUNDS_S: Final = (0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0)

#: One time series: the values of its labels, then its value. A histogram's value is `LatencyHistogram.value`.
Series = Sequence[str | float | Sequence[float]]


class Metric(NamedTuple):
    name: str
    kind: Literal["counter", "gauge", "histogram"]
    help: str
    labels: Sequence[str]
    #: The most important first, because `limit_series` drops the last.
    series: Sequence[Series]


def gauge(name: str, help: str, value: float) -> Metric:
    return Metric(name, "gauge", help, (), [(value,)])


def counter(name: str, help: str, value: float) -> Metric:
    """Return a counter. Its name must end in `_total`."""
    return Metric(name, "counter", help, (), [(value,)])


def limit_series(metrics: Iterable[Metric], series_max: int) -> list[Metric]:
    """Keep the first `series_max` series of each metric, and count any omitted ones in an extra metric."""
    limited = []
    omitted: list[Series] = []
    for metric in metrics:
        limited.append(metric._replace(series=metric.series[:series_max]))
        if len(metric.series) > series_max:
            omitted.append((metric.name, len(metric.series) - series_max))
    if omitted:
        help = "Series that are not exported because of blumfeld.metrics.series.max."
        limited.append(Metric("blumfeld_metrics_omitted_series", "gauge", help, ("metric",), omitted))
    return limited


class LatencyHistogram:
    __slots__ = ("_counts", "_sum_s")

    def __init__(self) -> None:
        self._counts = [0] * (len(LATENCY_BOUNDS_S) + 1)
        self._sum_s = 0.0

    def observe(self, latency_s: float, count: int = 1) -> None:
        self._counts[bisect_left(LATENCY_BOUNDS_S, latency_s)] += count
        self._sum_s += latency_s * count

    @property
    def value(self) -> list[float]:
        """The count of each bucket (not cumulative), then the sum of all latencies."""
        return [*self._counts, self._sum_s]
