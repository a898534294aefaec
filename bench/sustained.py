"""The workloads that run for a minute or more, and are limited by the disk: steady writing, and reading a cold log."""

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from statistics import mean

import application
import clusters
import toolchain
from application import Done
from clusters import Cluster
from results import COMPILING, Figures
from workloads import CpuUsage, new_topic

_BULK = {"segment.bytes": "100000000", "retention.bytes": "200000000"}
_TABLE = {"cleanup.policy": "compact", "segment.bytes": "8000000"}
#: The size of the cold log: this much for each second of a run, up to the limit.
_COLD_MB_S, _COLD_MB_MAX = 20, 1000
#: The limit for writing the cold log, and for reading it once.
_PASS_S_MAX = 100
_SAMPLE_S = 0.5


@dataclass(frozen=True, slots=True)
class Sustained:
    """The load of sustained.go, optionally while a consumer replays a log that is not in the page cache."""

    name: str
    about: str
    #: The rate of the bulk load; 0 is as fast as possible.
    mb_s: int
    replays: bool = False

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with ExitStack() as stack:
            replay = stack.enter_context(_cold_log(cluster, seconds)) if self.replays else dict
            bulk = stack.enter_context(new_topic(cluster, 6, _BULK))
            table = stack.enter_context(new_topic(cluster, 3, _TABLE))
            quiet = stack.enter_context(new_topic(cluster, 3))
            options = (f"-table={table}", f"-quiet={quiet}", f"-mb-s={self.mb_s}", f"-seconds={seconds}")
            with (
                ThreadPoolExecutor(2) as beside,
                application.started(
                    toolchain.SUSTAINED, cluster, bulk, options, seconds + application.TIMEOUT_S
                ) as write,
            ):
                used = CpuUsage(cluster)
                replayed = beside.submit(replay)
                table_mb = beside.submit(_mean_size_mb, cluster, table, seconds)
                figures = {**write(), COMPILING: used.compiling_share()}
                return {**figures, "table_mb": table_mb.result(), **replayed.result()}


@dataclass(frozen=True, slots=True)
class ColdRead:
    """A consumer replays a log that is not in the page cache, on an otherwise idle cluster."""

    name: str
    about: str

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with _cold_log(cluster, seconds) as replay:
            used = CpuUsage(cluster)
            return {**replay(), COMPILING: used.compiling_share()}


WORKLOADS = (
    Sustained("sustained-30", "writing 30 MB/s", 30),
    Sustained("sustained-max", "writing flat out", 0),
    Sustained("replay-30", "writing 30 MB/s while a cold log is read", 30, replays=True),
    Sustained("replay-max", "writing flat out while a cold log is read", 0, replays=True),
    ColdRead("cold-read", "reading a log that is not in the page cache"),
)


def _mean_size_mb(cluster: Cluster, topic: str, seconds: float) -> float:
    """Sample the second half of a run. A single size would depend on when the last compaction ended."""
    time.sleep(seconds / 2)
    deadline, sizes = time.monotonic() + seconds / 2, []
    while time.monotonic() < deadline:
        sizes.append(clusters.size_mb(cluster, topic))
        time.sleep(_SAMPLE_S)
    return mean(sizes)


@contextmanager
def _cold_log(cluster: Cluster, seconds: float) -> Iterator[Callable[[], Figures]]:
    """Write a topic, and yield a function that reads it from the disk again and again for `seconds`."""
    with new_topic(cluster, 6) as topic:
        size_bytes = int(min(_COLD_MB_S * seconds, _COLD_MB_MAX) * 1e6)
        options = ("-size=2000", "-codec=none", f"-seconds={_PASS_S_MAX}", f"-max-bytes={size_bytes}")
        with application.connected(cluster, topic, *options) as write:
            records = write().records
        clusters.wait_in_sync(cluster)
        _evict(cluster, topic, sync=True)

        def replay() -> Figures:
            deadline, passes = time.monotonic() + seconds, []
            while (left_s := deadline - time.monotonic()) > 0:
                limits = (f"-read={records}", f"-read-seconds={min(left_s, _PASS_S_MAX)}")
                with application.connected(cluster, topic, *limits) as read:
                    passes.append(read())
                _evict(cluster, topic, sync=False)
            total = Done(*map(sum, zip(*passes, strict=True)))
            return {"cold_mb_s": total.bytes / 1e6 / total.seconds}

        yield replay


def _evict(cluster: Cluster, topic: str, *, sync: bool) -> None:
    """Drop the records of `topic` from the page cache. The kernel drops only pages that have been written."""
    for path in clusters.segment_files(cluster, topic):
        with path.open("rb") as file:
            if sync:
                os.fdatasync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
