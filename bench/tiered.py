"""Measures tiered storage: sustained writes, replays, the recovery of a broker and of a cluster, and old histories."""

import asyncio
import os
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import ages
import click
import clusters
import load
import toolchain
import usage
from clusters import BlumfeldServers, Cluster, Kafka
from confluent_kafka import Producer
from local import BLUMFELD
from results import COMPILING, COMPILING_MAX, WARM_UP_S, Figures
from slow_proxy import slow_proxy
from warm_up import LIMIT_S, warm_rounds
from workloads import CpuUsage

from blumfeld.sync import Admin
from cluster.bucket.bucket import Bucket
from cluster.config.store import URL_KEY, parse_store_url
from cluster.host.cloud_store import CloudStore
from tests.interop.seaweed import KEY_ID, SECRET, running_seaweed
from tests.interop.tier_settings import KAFKA_SETTINGS

RECORD_BYTES = 2000
WRITE_BYTES_PER_S = 30e6
ROUNDS = 3
DELAY_S = 0.05
PARALLEL_DOWNLOADS = 8
TIERED = {
    "remote.storage.enable": "true",
    "segment.bytes": "100000000",
    "retention.ms": "-1",
    "local.retention.ms": "1000",
    "file.delete.delay.ms": "1000",
}
BATCHING = {"linger.ms": 10, "batch.size": 1_000_000}


def records_of(gigabytes: float) -> load.Records:
    return load.Records(int(gigabytes * 1e9 / RECORD_BYTES), RECORD_BYTES)


def memory_mb(cluster: Cluster) -> float:
    """Return the memory of the largest node."""
    return max(usage.memory_mb(usage.processes_of([group])) for group in cluster.process_groups().values())


def wait_until_evicted(cluster: Cluster, topic: str) -> None:
    failure = f"{cluster.name}: the local records of {topic} were not evicted"
    clusters.wait_until(lambda: clusters.size_mb(cluster, topic) < 1, failure, 300, interval_s=0.2)


def fill(cluster: Cluster, topic: str, gigabytes: float) -> None:
    """Write in steps, so that the disks never hold much."""
    while (step := min(gigabytes, 0.5)) > 0:
        load.produce(cluster.bootstrap, topic, 1, records_of(step), BATCHING | {"log_level": 0})
        wait_until_evicted(cluster, topic)
        gigabytes -= step


@contextmanager
def with_topic(
    kind: type[clusters.Servers], settings: Mapping[str, str], config: Mapping[str, str] = TIERED, partitions: int = 1
) -> Iterator[tuple[Cluster, str]]:
    with clusters.servers(kind, settings=settings) as cluster:
        clusters.wait_in_sync(cluster)
        with load.topic(cluster.bootstrap, partitions, config=config) as topic:
            clusters.wait_in_sync(cluster, topic)
            yield cluster, topic


def write_steadily(cluster: Cluster, topic: str, duration_s: float) -> str:
    failed: list[object] = []
    reports = {"delivery.report.only.error": True, "on_delivery": lambda error, _: failed.append(error)}
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0, **BATCHING, **reports})
    value, sent, samples = os.urandom(RECORD_BYTES), 0, list[tuple[float, float]]()
    cpu_before_s, began_s = usage.cpu_s(clusters.pids(cluster)), time.monotonic()
    while (elapsed_s := time.monotonic() - began_s) < duration_s:
        while sent * RECORD_BYTES < elapsed_s * WRITE_BYTES_PER_S and len(producer) < 50_000:
            producer.produce(topic, value)
            sent += 1
        if elapsed_s > len(samples):
            samples.append((clusters.size_mb(cluster, topic), memory_mb(cluster)))
        producer.poll(0.005)
    if producer.flush(60) or failed:
        raise RuntimeError(f"records have failed, such as: {failed[:1]}")
    elapsed_s, cpu_s = time.monotonic() - began_s, usage.cpu_s(clusters.pids(cluster)) - cpu_before_s
    with Admin({"bootstrap.servers": cluster.bootstrap}) as admin:
        elections = sum(each.leader_epoch for each in admin.wait_for_topic(topic).partitions.values())
    local, memory = map(max, zip(*samples, strict=True))
    return (
        f"{sent * RECORD_BYTES / elapsed_s / 1e6:.1f} MB/s, {elections} elections, {cpu_s / elapsed_s:.2f} cores; "
        f"at most {local:.0f} MB on a node's disk, and {memory:.0f} MB of memory; "
        f"load average {os.getloadavg()[1]:.1f}"
    )


def replay_mb_per_s(cluster: Cluster, topic: str, gigabytes: float) -> float:
    records = records_of(gigabytes)
    return records.megabytes / load.read(cluster.bootstrap, topic, records)


async def download_mb_per_s(url: str) -> float:
    """Download all parts of all segments, whole and several at once."""
    bucket = Bucket(CloudStore(parse_store_url(url, (KEY_ID, SECRET)), 60_000), url, 60_000)
    directories, parts = [""], list[str]()
    for directory in directories:
        children = [directory + name for name in await bucket.children(directory)]
        directories += [name for name in children if name.endswith("/")]
        parts += [name for name in children if name.endswith(".log")]
    left, began_s = iter(parts), time.monotonic()

    async def download() -> int:
        return sum([len(await bucket.get(name)) for name in left])

    sizes = await asyncio.gather(*(download() for _ in range(PARALLEL_DOWNLOADS)))
    return sum(sizes) / 1e6 / (time.monotonic() - began_s)


def wiped_broker_s(cluster: Cluster, topic: str) -> float:
    """Return the time from the start of a follower without logs until it is in sync."""
    with Admin({"bootstrap.servers": cluster.bootstrap}) as admin:

        def isr() -> tuple[int, ...]:
            return tuple(admin.wait_for_topic(topic).partitions[0].isr)

        node = next(each for each in isr() if each != admin.wait_for_topic(topic).partitions[0].leader_id)
        clusters.kill(cluster, node)
        while node in isr():
            time.sleep(0.02)
        shutil.rmtree(cluster.folder / f"node-{node}")
        began_s = time.monotonic()
        cluster.start_again(node)
        while node not in isr():
            time.sleep(0.02)
        elapsed_s = time.monotonic() - began_s
    clusters.wait_in_sync(cluster)
    return elapsed_s


def restore_s(store: str, origin: str, topic: str) -> float:
    """Return the time from the start of `blumfeld restore` until a consumer has the first record."""
    with clusters.servers(BlumfeldServers, settings={URL_KEY: store}) as cluster:
        clusters.wait_in_sync(cluster)
        began_s = time.monotonic()
        restore = ["restore", f"file://{store}", f"--cluster={origin}"]
        for command in (restore, ["consume", topic, "--from", "beginning", "-n", "1"]):
            subprocess.run([*BLUMFELD, *command, "-b", cluster.bootstrap], check=True, capture_output=True, timeout=120)
        return time.monotonic() - began_s


def print_rounds(title: str, figures: list[float], unit: str) -> None:
    median, *rounds = (f"{each:.{2 if each < 100 else 0}f}" for each in (statistics.median(figures), *figures))
    print(f"{title}: {median} {unit} ({', '.join(rounds)}); load average {os.getloadavg()[0]:.1f}", flush=True)


@click.group(chain=True, help=__doc__)
def main() -> None:
    try:
        toolchain.provide(with_kafka=True, with_store=True)
    except toolchain.Missing as missing:
        raise click.ClickException(f"cannot measure: {missing}") from None
    # A consumer in Python would take much of the processor time.
    os.environ["RDKAFKA_PERFORMANCE"] = str(toolchain.PERFORMANCE)


@main.command()
@click.option("--duration", "duration_s", default=600.0, show_default=True, help="In seconds.")
def write(duration_s: float) -> None:
    """Write 30 MB/s into six partitions with tiering, and for a tenth of the time without."""
    with with_topic(BlumfeldServers, {}, {}, partitions=6) as (cluster, topic):
        print(f"not tiered: {write_steadily(cluster, topic, duration_s / 10)}", flush=True)
    with tempfile.TemporaryDirectory() as store, with_topic(BlumfeldServers, {URL_KEY: store}, partitions=6) as tiered:
        print(f"tiered: {write_steadily(*tiered, duration_s)}", flush=True)


@main.command()
@click.option("--gigabytes", default=1.0, show_default=True)
@click.option("--warm-up", "warm_up_s", default=LIMIT_S, show_default=True, help="The limit in seconds.")
def replay(gigabytes: float, warm_up_s: float) -> None:
    """Read one partition from a directory, beside Apache Kafka with its LocalTieredStorage."""
    kafka_settings = KAFKA_SETTINGS | {"remote.log.storage.manager.class.path": str(toolchain.KAFKA_STORE)}
    with ExitStack() as stack:
        filled = {}
        for kind, settings, key in ((Kafka, kafka_settings, "rsm.config.dir"), (BlumfeldServers, {}, URL_KEY)):
            store = stack.enter_context(tempfile.TemporaryDirectory())
            cluster, topic = stack.enter_context(with_topic(kind, settings | {key: store}))
            fill(cluster, topic, gigabytes)
            filled[cluster.name] = cluster, topic

        def run(name: str) -> Figures:
            cluster, topic = filled[name]
            used = CpuUsage(cluster)
            return {"mb_s": replay_mb_per_s(cluster, topic, gigabytes), COMPILING: used.compiling_share()}

        for name, rounds in warm_rounds(list(filled), run, run, ROUNDS, warm_up_s).items():
            share = statistics.median(each[COMPILING] for each in rounds)
            verdict = "" if share < COMPILING_MAX else " (not warm: raise --warm-up)"
            title = f"{name}, after {rounds[0][WARM_UP_S]:.0f} s, JIT compiler {share:.1%}{verdict}"
            print_rounds(title, [each["mb_s"] for each in rounds], "MB/s")


@main.command()
@click.option("--gigabytes", default=1.0, show_default=True)
def distant(gigabytes: float) -> None:
    """Read one partition from SeaweedFS with 50 ms added to each read, beside a plain download."""
    with tempfile.TemporaryDirectory() as directory, running_seaweed(Path(directory)) as server:
        settings = server.settings("logs/bench")
        endpoint = parse_qs(urlsplit(settings[URL_KEY]).query)["endpoint"][0]
        with slow_proxy(urlsplit(endpoint).port or 0, DELAY_S) as port:
            url = settings[URL_KEY].replace(endpoint, f"http://127.0.0.1:{port}")
            with with_topic(BlumfeldServers, settings | {URL_KEY: url}) as (cluster, topic):
                fill(cluster, topic, gigabytes)
                rounds = [
                    (replay_mb_per_s(cluster, topic, gigabytes), asyncio.run(download_mb_per_s(url)))
                    for _ in range(ROUNDS)
                ]
    for title, rates in zip(("replay", "plain download"), zip(*rounds, strict=True), strict=True):
        print_rounds(title, list(rates), "MB/s")
    print_rounds("ratio", [ours / plain for ours, plain in rounds], "x")


@main.command()
@click.option("--gigabytes", default=10.0, show_default=True)
def recover(gigabytes: float) -> None:
    """Replace a broker and restore the cluster, with a tenth of the records and with all."""
    with ExitStack() as stack:
        trials: dict[str, Callable[[], float]] = {}
        for size in (gigabytes / 10, gigabytes):
            store = stack.enter_context(tempfile.TemporaryDirectory())
            cluster, topic = stack.enter_context(with_topic(BlumfeldServers, {URL_KEY: store}))
            fill(cluster, topic, size)
            trials[f"{size:g} GB: a wiped broker"] = partial(wiped_broker_s, cluster, topic)
            trials[f"{size:g} GB: a restore"] = partial(restore_s, store, next(Path(store).iterdir()).name, topic)
        # The sizes take turns, so that other work on the machine slows both alike.
        rounds = [{title: trial() for title, trial in trials.items()} for _ in range(ROUNDS)]
        for title in trials:
            print_rounds(title, [each[title] for each in rounds], "s")


@main.command()
@click.option("--partitions", default=200, show_default=True)
@click.option("--set", "settings", multiple=True, metavar="KEY=VALUE", help="A setting of the nodes.")
def age(partitions: int, settings: tuple[str, ...]) -> None:
    """Compare generated histories of ten years and of a month."""
    ages.compare(partitions, ROUNDS, dict(each.split("=", 1) for each in settings))


if __name__ == "__main__":
    main()
