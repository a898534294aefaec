"""The common frame of a chaos test: create a topic, run a load during the faults, heal the cluster and check the
result.

After any fault, every partition must have a leader and a full ISR and accept writes, the replicas must be identical,
the history must have no anomaly, and no node may have logged an unexpected traceback.
"""

import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from tests.chaos.lab import NODES, Lab
from tests.chaos.load import Load
from tests.e2e.harness import wait_for
from tools.verify.history import EXAMPLES_MAX, Anomaly, analyse

#: The timeout for recovery after healing; many times the usual duration.
RECOVERY_S: Final = 60.0
TOPIC: Final = "events"
PARTITIONS: Final = 3


@dataclass(slots=True, kw_only=True)
class Row:
    """One line of the table at the end of a run."""

    title: str
    acknowledged: int
    unknown: int
    read: int
    outage_s: float
    recovery_s: float
    anomalies: dict[str, int]


#: The results of all experiments in this process.
ROWS: list[Row] = []


@dataclass(slots=True)
class Experiment:
    """The state that a test can use while it injects faults."""

    lab: Lab
    load: Load
    began_s: float
    #: Set when the experiment ends.
    anomalies: list[Anomaly] = field(default_factory=list)

    def count(self, *names: str) -> int:
        """Return the number of anomalies with one of these names."""
        return sum(anomaly.name in names for anomaly in self.anomalies)


@contextmanager
def experiment(
    lab: Lab,
    title: str,
    *,
    configs: Mapping[str, str] | None = None,
    partitions: int = PARTITIONS,
    loses: bool = False,
    per_second: int = 150,
) -> Iterator[Experiment]:
    """Run a load during the block. On exit, heal the lab, wait for recovery and check the history.

    With `loses`, acknowledged records may be lost, and the test checks the anomalies itself.
    """
    lab.make_topic(TOPIC, partitions, configs or {})
    lab.wait_full_isr(TOPIC)
    log_file = lab.local.directory / "producers.log"
    with Load(lab.bootstrap, TOPIC, partitions, log_file=log_file, per_second=per_second) as load:
        trial = Experiment(lab, load, time.monotonic())
        try:
            yield trial
            recovery_s = _recover(lab, load, loses=loses)
            load.finish()
        finally:
            load.history.save(lab.local.directory / "history.jsonl")
        trial.anomalies = analyse(load.history.operations())
        ROWS.append(_row(title, trial, recovery_s))
        if not loses:
            assert not trial.anomalies, [str(anomaly) for anomaly in trial.anomalies[:EXAMPLES_MAX]]
            assert not load.unexpected_errors, load.unexpected_errors[:EXAMPLES_MAX]
            assert not load.given_up, load.given_up[:EXAMPLES_MAX]
        wait_equal(lab, TOPIC, partitions)
        lab.check_logs()


def _recover(lab: Lab, load: Load, *, loses: bool) -> float:
    """Heal the lab and return the recovery time in seconds."""
    lab.heal()
    healed_s = time.monotonic()

    def whole() -> bool | None:
        # A fault can make a node exit long after the fault has ended.
        lab.restart_stopped_nodes()
        # All nodes must agree, because a node that was isolated may still report stale leaders and ISRs.
        first, *others = (lab.partitions_seen_by(node_id, TOPIC) for node_id in NODES)
        is_full = all(len(isr) == len(NODES) for _, isr in first.values())
        return (is_full and all(other == first for other in others)) or None

    wait_for(whole, f"{len(NODES)} replicas in every ISR", RECOVERY_S)
    if not loses:
        load.wait_for_progress(RECOVERY_S)
    return time.monotonic() - healed_s


def wait_equal(lab: Lab, topic: str, partitions: int) -> None:
    """Wait until the replicas are byte-identical. Writes have stopped, so every log ends at the high watermark."""

    def equal() -> bool | None:
        for partition in range(partitions):
            directories = [lab.disks[node_id].folder / f"{topic}-{partition}" for node_id in NODES]
            first, *others = (
                b"".join(path.read_bytes() for path in sorted(directory.glob("*.log"))) for directory in directories
            )
            if not first or any(other != first for other in others):
                return None
        return True

    wait_for(equal, f"equal logs of {topic}")


def _row(title: str, trial: Experiment, recovery_s: float) -> Row:
    history = trial.load.history
    return Row(
        title=title,
        acknowledged=history.acknowledged,
        unknown=history.unknown,
        read=history.read,
        outage_s=trial.load.longest_outage_s(trial.began_s),
        recovery_s=recovery_s,
        anomalies=dict(Counter(anomaly.name for anomaly in trial.anomalies)),
    )


def table(rows: list[Row]) -> list[str]:
    """Format the rows as the lines of a table."""
    lines = [f"{'experiment':62} {'acked':>7} {'read':>7} {'unknown':>7} {'outage':>8} {'healed':>7}  anomalies"]
    for row in rows:
        found = ", ".join(f"{count} {name}" for name, count in sorted(row.anomalies.items())) or "none"
        lines.append(
            f"{row.title:62} {row.acknowledged:7} {row.read:7} {row.unknown:7} {row.outage_s:6.2f} s "
            f"{row.recovery_s:5.1f} s  {found}"
        )
    return lines
