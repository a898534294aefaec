"""The workloads of `make bench`: their tables, and the order in which they run."""

from collections.abc import Mapping

import sustained
from workloads import LATENCIES, ORDINARY, OTHERS, SHARE_GROUPS, START, WITH_TLS, Start, Workload

#: The tables of docs/performance.md, with their rows.
TABLES: Mapping[str, tuple[Workload | Start, ...]] = {
    "applications": (*ORDINARY, *WITH_TLS),
    "other loads": OTHERS,
    "latency": LATENCIES,
    "the start": (START,),
    "sustained load": sustained.WORKLOADS,
    "share groups": SHARE_GROUPS,
}

#: These run first, so that an interrupted run has the README's rows and the lowest ratios. Small requests warm up a
#: JVM fastest, because they make the most calls, and each later load adds little code to those before it.
MAIN = (
    "start",
    "app-50-callers",
    "app-1-caller",
    "app-200b",
    "app-2kb",
    "app-zstd",
    "app-100-partitions",
    "app-read",
    "cold-read",
    "catch-up",
    "sustained-max",
)

#: The workloads that share one cluster of Apache Kafka, in the order in which they run.
PLAINTEXT: list[Workload] = sorted(
    (*ORDINARY, *LATENCIES, *OTHERS, *sustained.WORKLOADS, *SHARE_GROUPS),
    key=lambda each: MAIN.index(each.name) if each.name in MAIN else len(MAIN),
)
ORDER = tuple(each.name for each in (START, *PLAINTEXT, *WITH_TLS))
