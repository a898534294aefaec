"""The frame of every test of a lab: a topic, a load, faults, and then the healed cluster and the history judged.

Owns what must be true in the end whatever happened: every partition has its leader and all its replicas in sync, takes
writes, the replicas hold the same bytes, the history has no anomaly, and no node wrote a traceback.
"""

import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from client.verify.history import EXAMPLES_MAX, Anomaly, analyse
from tests.chaos.laboratory import NODES, Lab
from tests.chaos.load import Load
from tests.e2e.harness import wait_for

#: After everything was healed; many times what it takes.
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
    silence_s: float
    recovery_s: float
    anomalies: dict[str, int]


#: Of all stories of this process.
ROWS: list[Row] = []


@dataclass(slots=True)
class Story:
    """What a test has in its hands while its faults strike."""

    lab: Lab
    load: Load
    began_s: float
    #: Known when the story is over.
    anomalies: list[Anomaly] = field(default_factory=list)

    def count(self, *names: str) -> int:
        """Anomalies of these names."""
        return sum(anomaly.name in names for anomaly in self.anomalies)


@contextmanager
def story(
    lab: Lab,
    title: str,
    *,
    configs: Mapping[str, str] | None = None,
    partitions: int = PARTITIONS,
    loses: bool = False,
    per_second: int = 150,
) -> Iterator[Story]:
    """Inside, clients write and read; the end heals the lab, waits until all is well, and judges.

    `loses`: acknowledged records may be gone in the end; the test itself judges which.
    """
    lab.make_topic(TOPIC, partitions, configs or {})
    lab.wait_full_isr(TOPIC)
    log_file = lab.local.directory / "producers.log"
    with Load(lab.bootstrap, TOPIC, partitions, log_file=log_file, per_second=per_second) as load:
        told = Story(lab, load, time.monotonic())
        try:
            yield told
            recovery_s = _recover(lab, load, loses=loses)
            load.finish()
        finally:
            load.history.save(lab.local.directory / "history.jsonl")
        told.anomalies = analyse(load.history.operations())
        ROWS.append(_row(title, told, recovery_s))
        if not loses:
            assert not told.anomalies, [str(anomaly) for anomaly in told.anomalies[:EXAMPLES_MAX]]
            assert not load.surprises, load.surprises[:EXAMPLES_MAX]
            assert not load.given_up, load.given_up[:EXAMPLES_MAX]
        wait_equal(lab, TOPIC, partitions)
        lab.check_logs()


def _recover(lab: Lab, load: Load, *, loses: bool) -> float:
    """Heal the lab; the seconds that it took until everything was well again."""
    lab.heal()
    healed_s = time.monotonic()

    def whole() -> bool | None:
        # What a fault set in motion may end a node when the fault is long over.
        lab.start_what_is_down()
        # All nodes must say so: one that was cut off takes its old leaderships and full ISRs for true.
        first, *others = (lab.seen_by(node_id, TOPIC) for node_id in NODES)
        is_full = all(len(isr) == len(NODES) for _, isr in first.values())
        return (is_full and all(other == first for other in others)) or None

    wait_for(whole, f"{len(NODES)} replicas in every ISR", RECOVERY_S)
    if not loses:
        load.wait_for_progress(RECOVERY_S)
    return time.monotonic() - healed_s


def wait_equal(lab: Lab, topic: str, partitions: int) -> None:
    """Nothing is written any more, so every log ends at the high watermark: they are the same, byte for byte."""

    def equal() -> bool | None:
        for partition in range(partitions):
            folders = [lab.disks[node_id].folder / f"{topic}-{partition}" for node_id in NODES]
            first, *others = (
                b"".join(path.read_bytes() for path in sorted(folder.glob("*.log"))) for folder in folders
            )
            if not first or any(other != first for other in others):
                return None
        return True

    wait_for(equal, f"equal logs of {topic}")


def _row(title: str, told: Story, recovery_s: float) -> Row:
    history = told.load.history
    return Row(
        title=title,
        acknowledged=history.acknowledged,
        unknown=history.unknown,
        read=history.read,
        silence_s=told.load.longest_silence_s(told.began_s),
        recovery_s=recovery_s,
        anomalies=dict(Counter(anomaly.name for anomaly in told.anomalies)),
    )


def table(rows: list[Row]) -> list[str]:
    """The lines of the table."""
    lines = [f"{'story':62} {'acked':>7} {'read':>7} {'unknown':>7} {'silence':>8} {'whole':>7}  anomalies"]
    for row in rows:
        found = ", ".join(f"{count} {name}" for name, count in sorted(row.anomalies.items())) or "none"
        lines.append(
            f"{row.title:62} {row.acknowledged:7} {row.read:7} {row.unknown:7} {row.silence_s:6.2f} s "
            f"{row.recovery_s:5.1f} s  {found}"
        )
    return lines
