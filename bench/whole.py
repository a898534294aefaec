"""The workloads of whole applications, which also fetch, commit and use transactions. Their clients are in whole.go."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple

import application
import toolchain
from clusters import Cluster, Reachable
from load import Settings
from results import Figures
from workloads import CpuUsage, new_topic


class Operations(NamedTuple):
    """The operations of all clients in one run."""

    count: int
    seconds: float
    median_ms: float


@dataclass(frozen=True, slots=True)
class Whole:
    """Clients that each repeat one operation. `load` names a function of whole.go."""

    load: str
    about: str
    clients: int = 1
    config: Settings = field(default_factory=dict)
    partitions = 6

    @property
    def name(self) -> str:
        return f"whole-{self.load}"

    def run(self, cluster: Cluster, seconds: float) -> Figures:
        with self.prepared(cluster, seconds) as work:
            used = CpuUsage(cluster)
            done = work()
            cost = used.per_operation(done.count)
            return {"operations_s": done.count / done.seconds, "operation_p50_ms": done.median_ms, **cost}

    @contextmanager
    def prepared(self, cluster: Cluster, seconds: float) -> Iterator[Callable[[], Operations]]:
        """Set up a run and yield the function that is measured."""
        with (
            new_topic(cluster, self.partitions, self.config) as topic,
            new_topic(cluster, self.partitions) as output,
            self.connected(cluster, topic, output, seconds) as work,
        ):
            yield work

    @contextmanager
    def connected(
        self, cluster: Reachable, topic: str, output: str, seconds: float
    ) -> Iterator[Callable[[], Operations]]:
        """Like `prepared`, for topics that exist."""
        options = (f"-load={self.load}", f"-output={output}", f"-clients={self.clients}", f"-seconds={seconds}")
        with application.started(toolchain.WHOLE, cluster, topic, options, application.TIMEOUT_S) as work:
            yield lambda: Operations(**work())


WORKLOADS = (
    Whole("replay", "two readers replay 30,000 one-record batches", 2),
    Whole("jobs", "ten exactly-once jobs, ten records a transaction over six partitions", 10),
    Whole("commits", "20 groups commit after each record", 20),
    Whole("readers", "40 readers follow 200 records a second", 40),
    Whole("callers", "20 callers with flush.messages=1", 20, {"flush.messages": "1"}),
    Whole("producers", "a new producer for each record"),
    Whole("requests", "a request and its reply through two topics"),
)
