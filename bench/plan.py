"""The workloads of `make -C bench`: the order in which they run, and the figures that are published."""

from typing import NamedTuple

import months
import sustained
import whole
from workloads import LATENCIES, ORDINARY, OTHERS, SHARE_GROUPS, START, WITH_TLS, Workload

#: The rounds of the workload "start", whose pauses differ widely.
START_ROUNDS = 9


class Published(NamedTuple):
    """A row of docs/performance.md."""

    workload: str
    figure: str
    label: str
    unit: str
    #: False if a ratio would only measure a timeout.
    has_ratio: bool = True
    #: The fewest rounds that may be published.
    rounds_min: int = 1


class Table(NamedTuple):
    """Rows that are measured in one run. `name` picks their workloads, and marks their place in the pages."""

    name: str
    rows: tuple[Published, ...]
    #: The chart's file in docs/, if there is one.
    chart: str | None = None

    @property
    def workloads(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(each.workload for each in self.rows))


#: Their workloads run first, in this order. Small requests warm up a JVM fastest, because they make the most calls,
#: and each later load adds little code to those before it.
_MAIN_ROWS = (
    Published("start", "first_record_s", "from the start to the first acknowledged record", "s"),
    Published("start", "idle_mb", "memory of an idle node", "MB"),
    Published("start", "loaded_mb", "memory of a node after 1.5 million records", "MB"),
    Published(
        "start",
        "silence_s",
        "pause of writes after their leader is killed; Kafka mostly waits for its 9 s lease",
        "s",
        has_ratio=False,
        rounds_min=START_ROUNDS,
    ),
    Published("app-50-callers", "records_s", "50 clients that wait for each response", "records/s"),
    Published("app-1-caller", "records_s", "one client that waits for each response", "records/s"),
    Published("app-200b", "records_s", "writing records of 200 B", "records/s"),
    Published("app-zstd", "records_s", "writing records of 200 B with zstd", "records/s"),
    Published("app-2kb", "records_s", "writing records of 2 KB", "records/s"),
    Published("large-records", "records_s", "writing records of 64 KB", "records/s"),
    Published("app-100-partitions", "records_s", "writing records of 200 B into 100 partitions", "records/s"),
    Published("acks-1", "records_s", "writing records of 200 B with acks=1", "records/s"),
    Published("java", "mb_s", "writing records of 1 KiB with the Java client", "MB/s"),
    Published("app-read", "records_s", "reading records of 200 B", "records/s"),
    Published("cold-read", "cold_mb_s", "reading a log that is not in the page cache", "MB/s"),
    Published("latency-1000", "acknowledged_p50_ms", "latency at 1,000 records/s with librdkafka, p50", "ms"),
    Published("latency-1000", "acknowledged_p99_ms", "latency at 1,000 records/s with librdkafka, p99", "ms"),
    Published("sustained-max", "mb_s", "sustained load: writing", "MB/s"),
    Published("sustained-max", "quiet_p99_ms", "sustained load: latency in a quiet topic, p99", "ms"),
    Published("sustained-max", "table_mb", "sustained load: size of a compacted topic", "MB"),
)
_WHOLE_ROWS = (
    Published("whole-commits", "operations_s", "20 groups commit after each record", "commits/s"),
    Published("whole-jobs", "operation_p50_ms", "a transaction while ten exactly-once jobs run, p50", "ms"),
    Published("whole-readers", "operation_p50_ms", "delivery to 40 readers of 200 records/s, p50", "ms"),
    Published("whole-requests", "operation_p50_ms", "a request and its reply through two topics, p50", "ms"),
    Published("whole-producers", "operations_s", "a new producer for each record", "records/s"),
    Published("whole-callers", "operations_s", "20 clients that wait, with flush.messages=1", "records/s"),
    Published("whole-replay", "operations_s", "two readers replay 30,000 one-record batches", "replays/s"),
)
TABLES = (Table("main", _MAIN_ROWS, "performance.svg"), Table("whole", _WHOLE_ROWS))
MAIN = TABLES[0].workloads
_PUBLISHED = tuple(name for table in TABLES for name in table.workloads)

#: The workloads that share one cluster of Apache Kafka, in the order in which they run.
PLAINTEXT: list[Workload] = sorted(
    (*ORDINARY, *whole.WORKLOADS, *LATENCIES, *OTHERS, *sustained.WORKLOADS, *SHARE_GROUPS),
    key=lambda each: _PUBLISHED.index(each.name) if each.name in _PUBLISHED else len(_PUBLISHED),
)
ALL = (START, *PLAINTEXT, *WITH_TLS, *months.WORKLOADS)
ORDER = tuple(each.name for each in ALL)
