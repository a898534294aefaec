"""A quick benchmark: the throughput of one librdkafka client on a three-node cluster, and the nodes' resource use.

    python bench/smoke.py                                   start three nodes, measure, stop them
    python bench/smoke.py --bootstrap 127.0.0.1:9092,...    measure a running cluster, such as Apache Kafka
        --pids 101,102,103                                  its processes or process groups, for resource use

Every topic has three replicas and min.insync.replicas=2, and every record is sent with acks=all. The client shares the
machine with the cluster. Each figure is the median of the runs after one warm-up run. See README.md.
"""

import argparse
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from statistics import median

import load
import usage
from load import Records, Settings
from local import local_cluster

PORT = 21092
BATCHED: Settings = {"linger.ms": 5, "batch.size": 1_000_000}
ONE_BY_ONE: Settings = {"linger.ms": 0, "batch.num.messages": 1, "max.in.flight": 1000}


@dataclass(frozen=True, slots=True)
class Workload:
    """Records to write to a new topic. With `reads`, reading them is timed instead of writing."""

    name: str
    records: Records
    partitions: int
    settings: Settings
    reads: bool = False


WORKLOADS = (
    Workload("1 KiB records, batched", Records(400_000, 1024), 6, BATCHED),
    Workload("100 B records, batched", Records(2_000_000, 100), 6, BATCHED),
    Workload("one record a request", Records(50_000, 100), 1, ONE_BY_ONE),
    Workload("reading 1 KiB records", Records(400_000, 1024), 1, BATCHED, reads=True),
)


@dataclass(frozen=True, slots=True)
class Cluster:
    """A cluster's bootstrap servers and, if known, the process groups of its nodes."""

    bootstrap: str
    groups: tuple[int, ...]


@dataclass(slots=True)
class Figures:
    """One workload's runs."""

    seconds: list[float] = field(default_factory=list)
    #: Processor time of the nodes.
    cpu_s: list[float] = field(default_factory=list)


@contextmanager
def own_cluster() -> Iterator[Cluster]:
    """Run three nodes of this checkout."""
    started = time.monotonic()
    with local_cluster(PORT) as local:
        load.acknowledge_one(local.bootstrap)
        print(f"first acknowledged record after {time.monotonic() - started:.2f} s")
        yield Cluster(local.bootstrap, tuple(node.pid for node in local.nodes))


def measure(cluster: Cluster, workload: Workload, runs: int) -> Figures:
    figures = Figures()
    pids = usage.processes_of(cluster.groups)
    bootstrap, partitions, records = cluster.bootstrap, workload.partitions, workload.records
    with load.topic(bootstrap, partitions) as name:
        warm_up = records if workload.reads else Records(records.count // 4, records.size)
        load.produce(bootstrap, name, partitions, warm_up, workload.settings)
        for _ in range(runs):
            before = usage.cpu_s(pids)
            if workload.reads:
                seconds = load.read(bootstrap, name, records)
            else:
                seconds = load.produce(bootstrap, name, partitions, records, workload.settings)
            figures.seconds.append(seconds)
            figures.cpu_s.append(usage.cpu_s(pids) - before)
    return figures


def show(workload: Workload, figures: Figures) -> None:
    records = workload.records
    seconds, cpu_s = median(figures.seconds), median(figures.cpu_s)
    columns = (
        f"{workload.name:24}",
        f"{records.megabytes / seconds:8,.1f}",
        f"{records.count / seconds:12,.0f}",
        f"({records.count / max(figures.seconds):,.0f}-{records.count / min(figures.seconds):,.0f})".rjust(24),
        f"{cpu_s * 1e3 / records.megabytes:10.2f}",
        f"{cpu_s * 1e6 / records.count:12.2f}",
    )
    print("".join(columns), flush=True)


def show_memory(cluster: Cluster, when: str) -> None:
    nodes = [usage.memory_mb(usage.processes_of([group])) for group in cluster.groups]
    if any(nodes):
        print(f"memory of each node {when}: {', '.join(f'{each:.0f}' for each in nodes)} MB")


def run(cluster: Cluster, runs: int) -> None:
    show_memory(cluster, "idle")
    print(f"{'':24}{'MB/s':>8}{'records/s':>12}{'(lowest-highest)':>24}{'CPU ms/MB':>10}{'CPU us/record':>14}")
    for workload in WORKLOADS:
        show(workload, measure(cluster, workload, runs))
    show_memory(cluster, "after the load")


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bootstrap", help="a running cluster")
    parser.add_argument("--pids", default="", help="the running cluster's processes or process groups, with commas")
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args(arguments)
    print(f"client: {'confluent-kafka' if load.program() is None else 'rdkafka_performance'}")
    if options.bootstrap is not None:
        run(Cluster(options.bootstrap, tuple(int(pid) for pid in options.pids.split(",") if pid)), options.runs)
        return
    with own_cluster() as cluster:
        run(cluster, options.runs)


if __name__ == "__main__":
    main()
