"""Compares a history of ten years with one of a month: a restore, a replay, a commit and a change of leaders."""

import os
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path

import clusters
import usage
from clusters import BlumfeldServers, Cluster
from confluent_kafka import Consumer, Producer, TopicPartition
from histories import History
from local import BLUMFELD

from blumfeld.sync import Admin
from cluster.bucket import names
from cluster.config.store import URL_KEY
from cluster.ids import TopicIdPartition

TOPIC = "history"
#: The records that a replay reads of each partition.
REPLAYED = 10
HOURS = (720, 87_600)
_TIMEOUT_S = 600
#: A scan would miss the objects that are not generated.
_SETTINGS = {"blumfeld.remote.scan.interval.ms": str(2**50)}


def compare(partitions: int, rounds: int, settings: Mapping[str, str]) -> None:
    with tempfile.TemporaryDirectory() as directory:
        stores = [Path(directory, str(hours)) for hours in HOURS]
        origin = _generate(stores, partitions, settings)
        # The ages take turns, so that other work on the machine slows both alike.
        results = [[_measure(store, origin, partitions, settings) for store in stores] for _ in range(rounds)]
    for title in results[0][0]:
        ratios = [old[title] / young[title] for young, old in results]
        print(f"{title}: {statistics.median(ratios):.2f} x ({', '.join(f'{each:.2f}' for each in ratios)})")


def _run(cluster: Cluster, *words: str) -> None:
    subprocess.run(
        [*BLUMFELD, *words, "-b", cluster.bootstrap], check=True, stdout=subprocess.DEVNULL, timeout=_TIMEOUT_S
    )


def _wait(is_done: Callable[[], bool], failure: str) -> None:
    clusters.wait_until(is_done, failure, _TIMEOUT_S, interval_s=0.5)


def _generate(stores: list[Path], partitions: int, settings: Mapping[str, str]) -> str:
    """Return the name of the cluster, whose metadata is that of a real one."""
    first, second = stores
    first.mkdir()
    with clusters.servers(BlumfeldServers, settings={**settings, URL_KEY: str(first)}) as cluster:
        clusters.wait_in_sync(cluster)
        configs = ("remote.storage.enable=true", "retention.ms=-1", "local.retention.ms=1000")
        _run(
            cluster,
            "topic",
            "create",
            TOPIC,
            f"-p{partitions}",
            "--timeout=60s",
            *(f"--set={each}" for each in configs),
        )
        with Admin({"bootstrap.servers": cluster.bootstrap}) as admin:
            topic_id = admin.wait_for_topic(TOPIC).topic_id
        (origin,) = first.iterdir()
        _wait(lambda: _has_topic(origin), "the metadata was not saved")
    shutil.copytree(first, second)
    for store, hours in zip(stores, HOURS, strict=True):
        for number in range(partitions):
            directory = names.partition_directory(f"{origin.name}/", TopicIdPartition(topic_id, number))
            History(store, directory, hours, time.time_ns() // 10**6).write()
    return origin.name


def _has_topic(origin: Path) -> bool:
    try:
        saved = [each for each in (origin / names.METADATA).iterdir() if each.name.isdigit()]
        return any(TOPIC.encode() in each.read_bytes() for each in saved)
    except FileNotFoundError:
        return False


def _read(cluster: Cluster, partitions: int, count: int) -> None:
    """Read the first `count` records of each partition."""
    config = {"bootstrap.servers": cluster.bootstrap, "group.id": "replay", "enable.auto.commit": False, "log_level": 0}
    left, deadline = set(range(partitions)), time.monotonic() + _TIMEOUT_S
    with closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition(TOPIC, each, 0) for each in left])
        while left:
            if time.monotonic() > deadline:
                raise RuntimeError(f"{len(left)} partitions were not read")
            message = consumer.poll(1)
            if message is not None and not message.error() and message.offset() == count - 1:
                number = message.partition() or 0
                left.discard(number)
                consumer.pause([TopicPartition(TOPIC, number)])


def _commit(cluster: Cluster, own: Path, partitions: int) -> int:
    """Have each partition upload one record. Return the bytes of the new manifests and pages."""
    pattern = f"{names.TOPICS}*/*/{names.MANIFESTS}*{names.COMMITTED_SUFFIX}"

    def lists() -> set[Path]:
        return {*own.glob(pattern), *own.glob(f"{names.TOPICS}*/*/{names.PAGES}*.a")}

    _wait(lambda: len({each.parent for each in own.glob(pattern)}) == partitions, "not all manifests were loaded")
    before, producer = lists(), Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    for number in range(partitions):
        producer.produce(TOPIC, b"new", partition=number)
    producer.flush(_TIMEOUT_S)
    _wait(
        lambda: len({each.parent for each in set(own.glob(pattern)) - before}) == partitions, "not all have committed"
    )
    return 2 * sum(each.stat().st_size for each in lists() - before)


def _measure(store: Path, origin: str, partitions: int, settings: Mapping[str, str]) -> dict[str, float]:
    figures: dict[str, float] = {}

    @contextmanager
    def timed(title: str, nodes: tuple[int, ...] = (1, 2, 3)) -> Iterator[None]:
        pids = usage.processes_of(cluster.process_groups()[each] for each in nodes)
        began_s, before_s = time.monotonic(), usage.cpu_s(pids) + sum(os.times()[2:4])
        yield
        figures[f"{title}, time"] = time.monotonic() - began_s
        figures[f"{title}, processor time"] = usage.cpu_s(pids) + sum(os.times()[2:4]) - before_s

    with clusters.servers(BlumfeldServers, settings={**_SETTINGS, **settings, URL_KEY: str(store)}) as cluster:
        clusters.wait_in_sync(cluster)
        with timed("a restore until the first record"):
            _run(cluster, "restore", store.as_uri(), f"--cluster={origin}")
            _read(cluster, 1, 1)
        with timed("a replay"):
            _read(cluster, partitions, REPLAYED)
        groups = cluster.process_groups().values()
        figures["a node's memory"] = max(usage.memory_mb(usage.processes_of([each])) for each in groups)
        (own,) = (each for each in store.iterdir() if each.name != origin)
        figures["the bytes of a commit"] = _commit(cluster, own, partitions) / partitions
        with Admin({"bootstrap.servers": cluster.bootstrap}) as admin:
            # The restore has raised each epoch to 1. A fenced broker would have lost its partitions.
            elections = sum(each.leader_epoch - 1 for each in admin.wait_for_topic(TOPIC).partitions.values())
        with timed("a change of leaders until the next commit", (1, 2)):
            clusters.kill(cluster, 3)
            _commit(cluster, own, partitions)
    shutil.rmtree(own)
    shown = "; ".join(f"{title} {each:.1f}" for title, each in figures.items())
    print(f"{store.name} hours: {elections} unplanned elections; {shown}", flush=True)
    return figures
