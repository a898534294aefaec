"""The benchmark workloads, by name. Each runs once on one cluster and returns its figures.

Clients run in separate processes, so their CPU time is measured separately from the nodes'. A run has a fixed duration
rather than a fixed number of records, because one cluster may be 40 times as fast as the other.
"""

import json
import resource
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import partial
from statistics import median
from typing import Protocol

import application
import clusters
import java
import load
import toolchain
import transactions
import usage
from application import Done
from clusters import Cluster, Reachable
from confluent_kafka.admin import AdminClient
from load import Records, Settings
from readers import readers
from results import COMPILING, COST, Figures
from silence import Trickle

BATCHED: Settings = {"linger.ms": 5, "batch.size": 1_000_000}
#: Requests of one record, many of them in flight.
UNBATCHED: Settings = {"linger.ms": 0, "batch.num.messages": 1, "max.in.flight": 1000}
#: Low-latency settings: no linger, and the five requests in flight that idempotent producers allow.
LOW_LATENCY: Settings = {"linger.ms": 0, "max.in.flight": 5, "acks": "all"}

#: Shorter runs are too noisy: a single retry costs a client half a second.
_MIN_RUN_S = 1.0
#: The limit on uncompressed values per run. With three replicas of more data, the disk would be the bottleneck.
_STORED_MB_MAX = 400
#: The records for each partition that are written before timing starts. Their keys reach 99 % of the partitions.
_UNTIMED_RECORDS = 5
#: The MB of values that a read workload reads again and again.
_READ_MB = 250
#: The number of attempts to find a large enough record count. Each uses up to 20 times as many as the last.
_TRIALS = 8
#: A pause that lets followers finish copying the previous run's records.
_REST_S = 0.2


class Workload(Protocol):
    """A workload. The name of each figure that it returns ends with its unit."""

    @property
    def name(self) -> str: ...

    @property
    def about(self) -> str: ...

    def run(self, cluster: Cluster, seconds: float) -> Figures: ...


@dataclass(frozen=True, slots=True)
class Application:
    """franz-go writes varied records; `options` are those of application.go."""

    name: str
    about: str
    options: tuple[str, ...] = ()
    partitions: int = 6

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with self.prepared(cluster, seconds) as work:
            used = CpuUsage(cluster)
            done = work()
            cost = used.per(Records(done.records, done.bytes // done.records))
            return {"records_s": done.records / done.seconds, **cost}

    @contextmanager
    def prepared(self, cluster: Cluster, seconds: float) -> Iterator[Callable[[], Done]]:
        """Set up a run and yield the function that is measured."""
        with new_topic(cluster, self.partitions) as topic, self.connected(cluster, topic, seconds) as work:
            yield work

    def connected(self, cluster: Reachable, topic: str, seconds: float) -> AbstractContextManager[Callable[[], Done]]:
        """Like `prepared`, for a topic that exists."""
        # Every codec compresses these records to less than half their size.
        stored_mb = _STORED_MB_MAX if "-codec=none" in self.options else 2 * _STORED_MB_MAX
        limits = (f"-seconds={seconds}", f"-max-bytes={stored_mb * 10**6}")
        untimed = f"-untimed={_UNTIMED_RECORDS * self.partitions}"
        return application.connected(cluster, topic, *limits, untimed, *self.options)


@dataclass(frozen=True, slots=True)
class ApplicationReading(Application):
    """franz-go reads its previously written records from the beginning, out of the page cache."""

    @contextmanager
    def prepared(self, cluster: Cluster, seconds: float) -> Iterator[Callable[[], Done]]:
        with new_topic(cluster, self.partitions) as topic:
            limits = ("-seconds=60", f"-max-bytes={_READ_MB * 10**6}")
            with application.connected(cluster, topic, *limits, *self.options) as write:
                written = write()

            def read() -> Done:
                passes: list[Done] = []
                while sum(each.seconds for each in passes) < seconds:
                    with application.connected(cluster, topic, f"-read={written.records}") as work:
                        passes.append(work())
                return Done(*map(sum, zip(*passes, strict=True)))

            yield read


@dataclass(frozen=True, slots=True)
class Write:
    """librdkafka writes identical records without idempotence, as fast as possible.

    A run consists of a short and a long process, and only the difference in their durations counts. This excludes the
    time for connecting.
    """

    name: str
    about: str
    size: int
    partitions: int
    settings: Settings
    #: Cluster -> its records a second in the last run.
    rates: dict[str, float] = field(default_factory=dict)

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with new_topic(cluster, self.partitions) as topic:

            def produce(count: int) -> float:
                records = Records(count, self.size)
                return load.produce(cluster.bootstrap, topic, self.partitions, records, self.settings)

            count = min(int(self.rates.get(cluster.name, 400) * seconds), self._max_records)
            for _ in range(_TRIALS):
                short_s = produce(count // 4)
                used = CpuUsage(cluster)
                took_s = produce(count) - short_s
                cost = used.per(Records(count, self.size))
                # Accept a shorter time if the record count is at its limit. Discard the result if the short process had
                # to retry.
                enough = took_s > (_MIN_RUN_S if count < self._max_records else _MIN_RUN_S / 4)
                measured = Records(count - count // 4, self.size)
                count = min(int(count * min(20, seconds / max(took_s, 0.001))) + 4, self._max_records)
                if enough:
                    self.rates[cluster.name] = count / seconds
                    return {**_rate(measured, took_s), **cost}
            raise RuntimeError(f"{_TRIALS} runs were too short to measure")

    @property
    def _max_records(self) -> int:
        """The maximum number of records per run."""
        return int(_STORED_MB_MAX * 1e6 / self.size)


@dataclass(frozen=True, slots=True)
class CatchUp:
    """One consumer repeatedly reads a partition from the beginning, out of the page cache."""

    name: str
    about: str
    records: Records

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with new_topic(cluster, 1) as topic:
            load.produce(cluster.bootstrap, topic, 1, self.records, BATCHED)
            load.read(cluster.bootstrap, topic, self.records)
            used, took_s, times = CpuUsage(cluster), 0.0, 0
            while took_s < seconds / 2:
                took_s += load.read(cluster.bootstrap, topic, self.records)
                times += 1
            return _throughput(Records(self.records.count * times, self.records.size), took_s, used)


@dataclass(frozen=True, slots=True)
class Group:
    """A consumer group reads records while producers write them."""

    name: str
    about: str
    #: The records per partition.
    records: Records
    members: int
    partitions: int

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        each = Records(self.records.count * self.partitions // self.members, self.records.size)
        with new_topic(cluster, self.partitions) as topic:
            reported = ("-G", topic, "-t", topic, "-c", str(each.count))
            settings = {**load.READER, "auto.offset.reset": "earliest"}
            with readers(cluster.bootstrap, self.members, *reported, settings=settings) as members:
                members.wait_for_assignment(self.partitions)
                used = CpuUsage(cluster)
                with ThreadPoolExecutor(self.partitions) as producers:
                    write = partial(load.produce, cluster.bootstrap, topic, 1, self.records, BATCHED)
                    list(producers.map(write, range(self.partitions)))
                took_s = members.finish(each)
            return _throughput(Records(each.count * self.members, each.size), took_s, used)


@dataclass(frozen=True, slots=True)
class JavaClient:
    """Apache Kafka's Java producer, run by kafka-producer-perf-test."""

    name: str
    about: str
    records: Records

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with new_topic(cluster, 6) as topic:
            used = CpuUsage(cluster)
            took_s = java.produce(cluster.bootstrap, topic, self.records)
            return _throughput(self.records, took_s, used)


@dataclass(frozen=True, slots=True)
class Latency:
    """Records are sent at a fixed rate, regardless of the cluster's speed, while a consumer reads them."""

    rate: int
    seconds: float

    @property
    def name(self) -> str:
        return f"latency-{self.rate}"

    @property
    def about(self) -> str:
        return f"{self.rate:,} records/s of 100 B, acks=all, linger.ms=0, 6 partitions"

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with new_topic(cluster, 6) as topic:
            settings = [f"{key}={value}" for key, value in LOW_LATENCY.items()]
            counted_s = self.seconds * min(1, seconds / 3)
            place = [cluster.bootstrap, topic, str(self.rate), "100", "2", str(counted_s), "reads"]
            used = CpuUsage(cluster)
            command = [str(toolchain.PACE), *place, *settings]
            finished = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
            if finished.returncode:
                raise RuntimeError(finished.stderr[-1000:])
            output = json.loads(finished.stdout)
            if output["failed"]:
                raise RuntimeError(f"{output['failed']} records failed")
            figures = {"rate_records_s": output["rate"], **used.per(Records(int(self.rate * (2 + counted_s)), 100))}
            for what in ("acknowledged", "read"):
                for quantile, latency_ms in output[what]["quantiles"]:
                    figures[f"{what}_p{quantile * 100:g}_ms"] = latency_ms
            return figures


@dataclass(frozen=True, slots=True)
class Transactions:
    """Producers that commit one transaction after the other."""

    producers: int

    @property
    def name(self) -> str:
        return f"transactions-{self.producers}"

    @property
    def about(self) -> str:
        who = f"{self.producers} producer{'s' * (self.producers > 1)}"
        return f"transactions of {transactions.RECORDS} records, {transactions.PARTITIONS} partitions, {who}"

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with new_topic(cluster, transactions.PARTITIONS) as topic:
            used = CpuUsage(cluster)
            figures = transactions.measure(cluster.bootstrap, topic, self.producers, seconds)
            return {**figures, COMPILING: used.compiling_share()}


@dataclass(frozen=True, slots=True)
class ShareWorkers:
    """Members of a share group that accept every record at once. See workers.go."""

    workers: int
    partitions: int
    #: Whether the backlog is a million records that are all delivered, with a node's memory measured before and after.
    measures_memory: bool = False

    @property
    def name(self) -> str:
        return f"share-{self.workers}-on-{self.partitions}"

    @property
    def about(self) -> str:
        partitions = f"{self.partitions} partition{'s' * (self.partitions > 1)}"
        return f"100 B, a share group of {self.workers} on {partitions}, franz-go"

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with new_topic(cluster, self.partitions) as topic:
            options = (f"-brokers={cluster.bootstrap}", f"-topic={topic}", f"-workers={self.workers}")
            backlog = ("-backlog=1000000", "-finish") if self.measures_memory else ()
            command = [str(toolchain.WORKERS), *options, *backlog, f"-seconds={seconds}"]
            before_mb, used = _memory_of_a_node(cluster), CpuUsage(cluster)
            done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
            if done.returncode:
                raise RuntimeError(f"the workers say: {done.stderr[-1000:]}")
            memory = {"before_mb": before_mb, "after_mb": _memory_of_a_node(cluster)} if self.measures_memory else {}
            return {**json.loads(done.stdout), **memory, COMPILING: used.compiling_share()}


@dataclass(frozen=True, slots=True)
class Start:
    """A new cluster: the time to its first record, its memory then and after some load, and a killed leader.

    The kill is here because it would replace a warm JVM of the other workloads by a cold one.
    """

    name: str = "start"
    about: str = "a new cluster"

    def run(self, open_cluster: clusters.Opener) -> Figures:
        started = time.monotonic()
        with open_cluster() as cluster:
            load.acknowledge_one(cluster.bootstrap)
            first_record_s = time.monotonic() - started - cluster.formatting_s
            time.sleep(2)
            idle_mb = _memory_of_a_node(cluster)
            with new_topic(cluster, 6) as topic:
                for records in (Records(500_000, 1024), Records(1_000_000, 100)):
                    load.produce(cluster.bootstrap, topic, 6, records, BATCHED)
                loaded_mb = _memory_of_a_node(cluster)
            silence_s = silence_after_kill_s(cluster)
        return {"first_record_s": first_record_s, "idle_mb": idle_mb, "loaded_mb": loaded_mb, "silence_s": silence_s}


def silence_after_kill_s(cluster: Cluster) -> float:
    with load.topic(cluster.bootstrap, 1, keep=True) as topic:
        clusters.wait_in_sync(cluster, topic)
        with Trickle(cluster.bootstrap, topic) as trickle:
            time.sleep(1)
            return trickle.silence_after(partial(clusters.kill, cluster, _leader(cluster, topic)), 60)


#: The typical application workloads.
ORDINARY = (
    Application("app-200b", "about 200 B, 6 partitions"),
    Application("app-zstd", "about 200 B, zstd", ("-codec=zstd",)),
    Application("app-uncompressed", "about 200 B, not compressed", ("-codec=none",)),
    Application("app-2kb", "about 2 KB", ("-size=2000",)),
    Application("app-100-partitions", "about 200 B, 100 partitions", partitions=100),
    Application("app-1-caller", "one caller that waits for each answer", ("-callers=1",)),
    Application("app-50-callers", "50 clients that each wait for their answer", ("-callers=50",)),
    ApplicationReading("app-read", "reading records of about 200 B"),
)
#: These run on separate clusters.
WITH_TLS = (Application("app-tls", "about 200 B, TLS for clients and between nodes"),)
SHARE_GROUPS = tuple(
    ShareWorkers(workers, partitions, measures_memory=(workers, partitions) == (10, 6))
    for partitions in (1, 6)
    for workers in (100, 10, 1)
)
LATENCIES = (Latency(10_000, 5), Latency(1_000, 5))
OTHERS: tuple[Workload, ...] = (
    Application("large-records", "about 64 KB, franz-go", ("-size=64000",)),
    Application("acks-1", "about 200 B, franz-go with acks=1, not idempotent", ("-leader-ack",)),
    JavaClient("java", "1 KiB, kafka-producer-perf-test", Records(200_000, 1024)),
    Write("librdkafka", "1 KiB, equal records, librdkafka, not idempotent", 1024, 6, BATCHED),
    Write("unbatched", "100 B, one record a request, 1,000 in flight, librdkafka, not idempotent", 100, 1, UNBATCHED),
    CatchUp("catch-up", "reading records of 1 KiB from one partition, librdkafka", Records(400_000, 1024)),
    Group("group", "1 KiB, written and read by a group of 3, librdkafka", Records(60_000, 1024), 3, 6),
    # Many producers warm a cluster up faster than one.
    Transactions(50),
    Transactions(1),
    Application("partitions-1000", "about 200 B, 1,000 partitions, franz-go", partitions=1000),
)
START = Start()


@contextmanager
def new_topic(cluster: Cluster, partitions: int, config: Settings | None = None) -> Iterator[str]:
    """Create a topic and wait until its replicas are in sync. On exit, delete it and discard its data."""
    with load.topic(cluster.bootstrap, partitions, clusters.security(cluster), config) as topic:
        clusters.wait_in_sync(cluster, topic)
        yield topic
    clusters.discard(cluster, topic)


def _memory_of_a_node(cluster: Cluster) -> float:
    return median(usage.memory_mb(usage.processes_of([group])) for group in cluster.process_groups().values())


def _leader(cluster: Cluster, topic: str) -> int:
    """Return the leader of partition 0."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    return int(admin.list_topics(topic, timeout=10).topics[topic].partitions[0].leader)


class CpuUsage:
    """Measures the CPU time of the nodes and of exited clients since this object was created.

    JIT compilation is not charged to the nodes, because it is temporary. Its fraction shows how warm they are.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._pids = clusters.pids(cluster)
        self._nodes_s = usage.cpu_s(self._pids)
        self._compiling_s = usage.compiling_s(self._pids)
        self._clients_s = _clients_s()

    def per(self, records: Records) -> dict[str, float]:
        """Return the CPU time in seconds per gigabyte of values and in microseconds per record."""
        time.sleep(_REST_S)
        nodes_s, _ = self._nodes_and_compiling_s()
        clients_s = _clients_s() - self._clients_s
        return {
            COMPILING: self.compiling_share(),
            "nodes_cpu_s_gb": nodes_s / records.megabytes * 1e3,
            "clients_cpu_s_gb": clients_s / records.megabytes * 1e3,
            COST: nodes_s / records.count * 1e6,
            "clients_cpu_us_record": clients_s / records.count * 1e6,
        }

    def per_operation(self, count: int) -> dict[str, float]:
        """Return the nodes' CPU time in microseconds per operation."""
        nodes_s, _ = self._nodes_and_compiling_s()
        return {COMPILING: self.compiling_share(), COST: nodes_s / count * 1e6}

    def compiling_share(self) -> float:
        nodes_s, compiling_s = self._nodes_and_compiling_s()
        return compiling_s / (nodes_s + compiling_s) if compiling_s else 0

    def _nodes_and_compiling_s(self) -> tuple[float, float]:
        compiling_s = max(usage.compiling_s(self._pids) - self._compiling_s, 0)
        return usage.cpu_s(self._pids) - self._nodes_s - compiling_s, compiling_s


def _throughput(records: Records, took_s: float, used: CpuUsage) -> Figures:
    return {**_rate(records, took_s), **used.per(records)}


def _rate(records: Records, took_s: float) -> dict[str, float]:
    """Return records per second for small records, and MB per second for large ones."""
    return {"records_s": records.count / took_s} if records.size <= 100 else {"mb_s": records.megabytes / took_s}


def _clients_s() -> float:
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ended.ru_utime + ended.ru_stime
