"""Benchmark results: medians, ranges and ratios, as a terminal table and as JSON."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

#: Table heading -> figure name -> label. The JSON output also has the figures that are not listed here.
SECTIONS: Mapping[str, Mapping[str, str]] = {
    "Throughput": {
        "records_s": "records/s",
        "mb_s": "MB/s",
        "transactions_s": "transactions/s",
        "operations_s": "operations/s",
        "cold_mb_s": "MB/s from the cold log",
    },
    "Latency": {
        "acknowledged_p50_ms": "ms acknowledged, p50",
        "acknowledged_p99_ms": "ms acknowledged, p99",
        "acknowledged_p99.9_ms": "ms acknowledged, p99.9",
        "read_p50_ms": "ms read, p50",
        "read_p99_ms": "ms read, p99",
        "read_p99.9_ms": "ms read, p99.9",
        "committed_p50_ms": "ms committed, p50",
        "committed_p99_ms": "ms committed, p99",
        "operation_p50_ms": "ms an operation, p50",
        "quiet_p50_ms": "ms in the quiet topic, p50",
        "quiet_p99_ms": "ms in the quiet topic, p99",
        "quiet_longest_ms": "ms in the quiet topic, longest",
    },
    "Stability": {
        "fenced": "brokers fenced",
        "leader_changes": "changes of leader",
        "table_mb": "MB of the compacted topic",
    },
    "Start, memory, a killed leader": {
        "first_record_s": "s to the first acknowledged record",
        "idle_mb": "MB a node, idle",
        "loaded_mb": "MB a node, after 1.5 million records",
        "before_mb": "MB a node, before",
        "after_mb": "MB a node, after a million records",
        "silence_s": "s without an acknowledgement after kill -9 of the leader",
    },
    "An idle cluster, and an old one": {
        "idle_cpu_ms_s": "ms of CPU time a second",
        "wake_ups_s": "wake-ups a second",
        "first_commit_s": "s from kill -9 of the coordinator to a commit",
        "first_transaction_s": "s from that kill to the end of a transaction",
    },
}
UNITS = {figure: unit for section in SECTIONS.values() for figure, unit in section.items()}
#: The figure for the fraction of the nodes' CPU time spent in Java's JIT compiler. A warm cluster is below the limit.
COMPILING, COMPILING_MAX = "compiling_share", 0.05
#: The figure for the nodes' CPU time for one record or operation, in microseconds.
COST = "nodes_cpu_us_record"
#: The figure for how long the workload had been repeated before a run.
WARM_UP_S = "warm_up_s"
#: A ratio can differ by this factor in another run, so a smaller difference counts as none.
NOISE = 1.25
#: The name of a third cluster, which shows how fast the client alone can go.
IN_MEMORY = "in-memory broker"
#: The name of the cluster that runs an earlier release of Blumfeld, which would show a regression.
EARLIER = "earlier release"
_RATES = SECTIONS["Throughput"]
_COUNTS = ("fenced", "leader_changes")

Figures = Mapping[str, float]


@dataclass(slots=True)
class Results:
    """The results of a set of workloads."""

    #: The clusters, ours first.
    clusters: tuple[str, str]
    #: workload -> cluster -> the figures of each round.
    rounds: dict[str, dict[str, list[Figures]]] = field(default_factory=dict)
    #: workload -> its description, in table order.
    about: dict[str, str] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)
    releases: str = ""
    #: The date, the machine and the code of the measurement.
    setup: str = ""
    #: The name and the version of the earlier release, if one was measured.
    earlier_release: str = ""

    def values(self, workload: str, cluster: str, figure: str) -> list[float]:
        """Return the figure's value from each round that has it."""
        return [each[figure] for each in self.rounds[workload].get(cluster, []) if figure in each]

    def workloads(self) -> list[str]:
        """Return the workloads that have results, in table order."""
        return [name for name in {**self.about, **self.rounds} if name in self.rounds]

    def is_warm(self, workload: str) -> bool:
        return median(self.values(workload, self.clusters[1], COMPILING)) < COMPILING_MAX

    def put(self, workload: str, about: str, rounds: dict[str, list[Figures]], failures: Sequence[str]) -> None:
        """Replace all that is known of a workload."""
        self.about[workload] = about
        self.rounds.pop(workload, None)
        if rounds:
            self.rounds[workload] = rounds
        others = [each for each in self.failures if each.partition(",")[0] != workload]
        self.failures = [*others, *(f"{workload}, {each}" for each in failures)]


@dataclass(frozen=True, slots=True)
class Row:
    """One figure for both clusters, with one value per round. A cluster may have no values."""

    workload: str
    figure: str
    ours: Sequence[float]
    theirs: Sequence[float]
    #: For throughput figures, the nodes' CPU time per record in microseconds.
    costs: tuple[Sequence[float], Sequence[float]]
    #: Whether the other cluster had a warm-up. Without one there is no ratio.
    is_warmed_up: bool
    in_memory: Sequence[float] = ()
    earlier: Sequence[float] = ()

    @property
    def ratio(self) -> float | None:
        """Return our median divided by theirs."""
        return _ratio(self.ours, self.theirs) if self.is_warmed_up else None

    @property
    def advantage(self) -> float:
        """Return the factor by which our median is better. Higher is better only for rates."""
        ratio = median(self.ours) / median(self.theirs)
        return ratio if self.figure in _RATES else 1 / ratio

    @property
    def is_about_equal(self) -> bool:
        return 1 / NOISE < self.advantage < NOISE

    @property
    def ranges_overlap(self) -> bool:
        return max(min(self.ours), min(self.theirs)) <= min(max(self.ours), max(self.theirs))

    @property
    def is_worse(self) -> bool:
        return self.advantage < 1 and not self.is_about_equal

    @property
    def verdict(self) -> str:
        if self.is_about_equal:
            return "about equal"
        factor = self.advantage
        return f"{rounded(1 / factor)} times worse" if self.is_worse else f"{rounded(factor)} times better"

    @property
    def cost_ratio(self) -> float | None:
        return _ratio(*self.costs)

    def cells(self) -> tuple[str, ...]:
        """Return one cell for each column in `heads`."""
        ratio, cost_ratio = ("" if each is None else number(each) for each in (self.ratio, self.cost_ratio))
        costs = " / ".join(number(median(each)) if each else "-" for each in self.costs) if any(self.costs) else ""
        ours, theirs, *others = (
            spread(self.figure, each) for each in (self.ours, self.theirs, self.in_memory, self.earlier)
        )
        return ours, theirs, ratio, costs, cost_ratio, *others


def _ratio(ours: Sequence[float], theirs: Sequence[float]) -> float | None:
    return median(ours) / median(theirs) if ours and theirs and median(theirs) else None


def rows(results: Results, section: str) -> Iterator[Row]:
    ours, theirs = results.clusters
    for workload in results.workloads():
        for figure in SECTIONS[section]:
            costs = [results.values(workload, each, COST) if figure in _RATES else [] for each in results.clusters]
            values = [results.values(workload, each, figure) for each in (ours, theirs)]
            if any(values):
                is_warmed_up = bool(results.values(workload, theirs, WARM_UP_S))
                others = (results.values(workload, each, figure) for each in (IN_MEMORY, EARLIER))
                yield Row(workload, figure, values[0], values[1], (costs[0], costs[1]), is_warmed_up, *others)


def all_rows(results: Results) -> list[Row]:
    return [row for section in SECTIONS for row in rows(results, section)]


def heads(results: Results) -> tuple[str, ...]:
    return (*results.clusters, "ratio", "CPU us for one", "CPU ratio", IN_MEMORY, EARLIER)


def table(results: Results) -> str:
    """Format the results for a terminal."""
    lines: list[tuple[str, ...]] = [("", "", *heads(results))]
    before = ""
    for section, units in SECTIONS.items():
        for row in rows(results, section):
            lines.append(("" if row.workload == before else row.workload, units[row.figure], *row.cells()))
            before = row.workload
    widths = [max(len(line[column]) for line in lines) for column in range(len(lines[0]))]
    return "\n".join(
        "  ".join(
            cell.ljust(width) if column < 2 else cell.rjust(width)
            for column, (cell, width) in enumerate(zip(line, widths, strict=True))
        ).rstrip()
        for line in lines
    )


def spread(figure: str, values: Sequence[float]) -> str:
    """Format the median, followed by the minimum and maximum if there are several values."""
    if not values:
        return "-"
    middle, low, high = (_value(figure, pick(values)) for pick in (median, min, max))
    return middle if len(values) == 1 else f"{middle} ({low}-{high})"


def _value(figure: str, value: float) -> str:
    return f"{value:g}" if figure in _COUNTS else number(value)


def number(value: float) -> str:
    """Format with three significant digits, but keep all digits before the decimal point."""
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 10 else f"{value:.2f}" if value >= 0.1 else f"{value:.3f}"


def rounded(value: float) -> str:
    """Format with two significant digits."""
    return f"{float(f'{value:.2g}'):,.15g}"


def save(results: Results, path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    content = {name: getattr(results, name) for name in Results.__slots__}
    partial = path.with_suffix(".partial")
    partial.write_text(json.dumps(content, indent=1) + "\n")
    partial.replace(path)


def load(path: Path) -> Results:
    """Load a file written by `save`. Raises ValueError for any other content."""
    try:
        content = json.loads(path.read_text())
        return Results(**{**content, "clusters": tuple(content["clusters"])})
    except (KeyError, TypeError) as error:
        raise ValueError(f"{path} holds no results") from error


def glance(figures: Figures) -> str:
    """Summarize one run in one line."""
    return ", ".join(f"{_value(figure, figures[figure])} {unit}" for figure, unit in UNITS.items() if figure in figures)
