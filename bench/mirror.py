"""Measures `blumfeld mirror` from Apache Kafka: its speed beside MirrorMaker 2, and its peak memory.

.venv/bin/python bench/mirror.py [speed] [size] [partitions] [--scale 0.1]

`size` needs 22 GB of disk. All data is deleted afterwards.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import clusters
import toolchain
import usage
from clusters import Cluster
from local import BLUMFELD

from blumfeld.sync import Admin
from client.admin.admin import NewTopic
from client.offsets import LATEST
from cluster.ids import TopicPartition

_POLL_INTERVAL_S = 0.25
_TIMEOUT_S = 900
#: The rate is measured from this share of the records on, which leaves out a copier's start.
_WARM_SHARE = 0.1
_MIRROR_MAKER = (
    "java", "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
    "-cp", f"{toolchain.MIRROR_MAKER}/*", "org.apache.kafka.connect.mirror.MirrorMaker",
)  # fmt: skip


class Workload(NamedTuple):
    topic: str
    partitions: int
    #: The total and the mean size of the values, before compression.
    size_bytes: float
    value_bytes: int
    codec: str
    replicas: int


WORKLOADS = {
    "speed": (Workload("small", 6, 6e8, 200, "snappy", 3), Workload("large", 6, 1e9, 2000, "none", 3)),
    "size": (Workload("size", 6, 1e10, 2000, "none", 1),),
    "partitions": (Workload("partitions", 2000, 5e8, 2000, "none", 1),),
}


def count_records(admin: Admin, workload: Workload) -> int:
    """Return the sum of the end offsets, as far as the partitions exist."""
    keys = [TopicPartition(workload.topic, number) for number in range(workload.partitions)]
    ends = admin.list_offsets(dict.fromkeys(keys, LATEST), timeout_ms=5000)
    return sum(getattr(end, "offset", 0) for end in ends.values())


@contextmanager
def filled(kafka: Cluster, workload: Workload) -> Iterator[int]:
    """Create and fill the topic with one replica, and yield its number of records."""
    with Admin({"bootstrap.servers": kafka.bootstrap, "default.api.timeout.ms": 120_000}) as admin:
        admin.create_topic(NewTopic(name=workload.topic, partitions=workload.partitions, replication_factor=1))
        admin.wait_for_topic(workload.topic)
        command = [str(toolchain.APPLICATION), "-brokers", kafka.bootstrap, "-topic", workload.topic]
        command += ["-size", str(workload.value_bytes), "-max-bytes", str(int(workload.size_bytes))]
        command += ["-seconds", str(_TIMEOUT_S), *(("-codec", "none") if workload.codec == "none" else ())]
        subprocess.run(command, input=b"\n", stdout=subprocess.DEVNULL, check=True, timeout=_TIMEOUT_S)
        yield count_records(admin, workload)
        admin.delete_topics([workload.topic])
    clusters.discard(kafka, workload.topic)


def our_command(kafka: Cluster, destination: Cluster, workload: Workload) -> Sequence[str]:
    options = ("--topic", workload.topic, "--replicas", str(workload.replicas))
    return (*BLUMFELD, "mirror", "--from", kafka.bootstrap, "-b", destination.bootstrap, *options)


def their_command(kafka: Cluster, destination: Cluster, workload: Workload) -> Sequence[str]:
    """MirrorMaker gets a task for each core, large batches and the source's codec. Its defaults are slower."""
    settings = {
        "clusters": "old, new",
        "old.bootstrap.servers": kafka.bootstrap,
        "new.bootstrap.servers": destination.bootstrap,
        "old->new.enabled": "true",
        "topics": workload.topic,
        "replication.factor": workload.replicas,
        "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
        "emit.heartbeats.enabled": "false",
        "offset-syncs.topic.location": "target",
        "tasks.max": os.cpu_count(),
        "new.producer.batch.size": 500_000,
        "new.producer.linger.ms": 10,
        "new.producer.compression.type": workload.codec,
    }
    path = destination.folder / "mirror-maker.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return (*_MIRROR_MAKER, str(path))


COPIERS = {"blumfeld mirror": our_command, "MirrorMaker 2": their_command}


def measure(copier: str, kafka: Cluster, workload: Workload, records: int) -> float:
    """Copy the topic into a new cluster, print the figures, and return the records per second."""
    with clusters.blumfeld() as destination, Admin(bootstrap_servers=destination.bootstrap) as admin:
        command = COPIERS[copier](kafka, destination, workload)
        started_at = time.monotonic()
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, start_new_session=True)
        try:
            copied, warm_records, warm_at, warm_cpu_s = 0, 0, started_at, 0.0
            while copied < records:
                if process.poll() is not None or time.monotonic() > started_at + _TIMEOUT_S:
                    raise RuntimeError(f"{copier} has copied only {copied:,} of {records:,} records")
                if warm_records < _WARM_SHARE * records:
                    warm_records, warm_at, warm_cpu_s = copied, time.monotonic(), usage.cpu_s([process.pid])
                # A poll of many partitions takes processor time from the copy.
                time.sleep(max(_POLL_INTERVAL_S, workload.partitions / 1000))
                copied = count_records(admin, workload)
            ended_at = time.monotonic()
            peak_kb = int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0])
            cpu_s = usage.cpu_s([process.pid])
        finally:
            process.kill()
            process.wait()
    rate = (records - warm_records) / (ended_at - warm_at)
    print(
        f"  {copier}: {rate:,.0f} records/s ({rate * workload.value_bytes / 1e6:.0f} MB/s of values), "
        f"{(cpu_s - warm_cpu_s) / (records - warm_records) * 1e6:.2f} s of processor time per million records; "
        f"with the start {ended_at - started_at:.1f} s and {cpu_s:.1f} s of processor time; "
        f"at most {peak_kb * 1024 / 1e6:.0f} MB; load average {os.getloadavg()[0]:.1f}",
        flush=True,
    )
    return rate


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="speed, size or partitions; by default all")
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the amount of data")
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - WORKLOADS.keys():
        parser.error(f"there is no part {unknown.pop()}")
    work = [
        (part, each._replace(size_bytes=each.size_bytes * arguments.scale))
        for part in arguments.parts or WORKLOADS
        for each in WORKLOADS[part]
    ]
    needed_bytes = max(1.1 * each.size_bytes * (1 + each.replicas) for _, each in work)
    if shutil.disk_usage(tempfile.gettempdir()).free < needed_bytes:
        sys.exit(f"{tempfile.gettempdir()} needs {needed_bytes / 1e9:.0f} GB of free space")
    toolchain.provide(with_kafka=True, with_librdkafka=False, with_mirror_maker=True)
    with clusters.servers(clusters.Kafka) as kafka:
        clusters.wait_in_sync(kafka)
        for part, workload in work:
            with filled(kafka, workload) as records:
                print(
                    f"{workload.size_bytes / 1e9:g} GB in {records:,} records, codec {workload.codec}, "
                    f"{workload.partitions:,} partitions, replication factor {workload.replicas}",
                    flush=True,
                )
                ours = measure("blumfeld mirror", kafka, workload, records)
                if part == "speed":
                    print(f"  ratio: {ours / measure('MirrorMaker 2', kafka, workload, records):.1f}", flush=True)


if __name__ == "__main__":
    main()
