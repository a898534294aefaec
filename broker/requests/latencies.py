"""Measures the time from receiving a request until its response is ready, by API. No I/O."""

from collections import defaultdict
from collections.abc import Callable

from cluster.diagnostics.metrics import LatencyHistogram


class RequestLatencies:
    """`now_s` is a monotonic clock. `Clock.now_ms` is too coarse, as most requests take less than a millisecond."""

    def __init__(self, now_s: Callable[[], float]) -> None:
        self.now_s = now_s
        self.by_api_key: defaultdict[int, LatencyHistogram] = defaultdict(LatencyHistogram)
