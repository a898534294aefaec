"""Turns the writes and reads of a workload into a verdict, with the history checker. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

from client.network.metadata import Leader
from client.wording import count, join_ids
from tools.verify.history import EXAMPLES_MAX, Anomaly, Kind, Operation, analyse, lost_values


@dataclass(slots=True)
class Write:
    """One numbered record. Its number is unique within the workload, and times are in monotonic seconds."""

    number: int
    producer: int
    partition: int
    sent_s: float
    #: The number of the first record of the same transaction, or None without transactions.
    transaction: int | None = None
    kind: Kind = Kind.INFO
    #: When the outcome became known, or None while the write is pending.
    ended_s: float | None = None
    offset: int | None = None
    #: The partition's leader when the outcome became known.
    leader: Leader | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """The result of a workload. The counts are numbers of records."""

    sent: int
    acknowledged: int
    #: Records of transactions that were aborted.
    aborted: int
    #: Distinct records in the final read.
    stored: int
    lost: int
    duplicated: int
    reordered: int
    #: The longest time for which a partition had a pending write and acknowledged none.
    longest_stall_ms: float
    #: Time from send to acknowledgement, by "p50", "p99" and "max". Empty if nothing was acknowledged.
    latency_ms: dict[str, float]
    #: The anomalies that the producers' settings rule out, other than lost writes.
    violations: tuple[Anomaly, ...]
    #: Some of the lost writes.
    losses: tuple[Anomaly, ...]
    #: Why the records were lost, if that is known.
    explanation: str | None = None

    def summary(self) -> str:
        return f"lost {self.lost:,}   duplicated {self.duplicated:,}   out of order {self.reordered:,}"

    def to_json(self) -> dict[str, Any]:
        return {
            "sent": self.sent,
            "acknowledged": self.acknowledged,
            "aborted": self.aborted,
            "stored": self.stored,
            "lost": self.lost,
            "duplicated": self.duplicated,
            "reordered": self.reordered,
            "longest_stall_ms": self.longest_stall_ms,
            "latency_ms": self.latency_ms,
            "violations": dict(Counter(anomaly.name for anomaly in self.violations)),
            "explanation": self.explanation,
            "examples": [str(anomaly) for anomaly in (*self.losses, *self.violations[:EXAMPLES_MAX])],
        }


def history_of(writes: Sequence[Write], reads: Sequence[Operation]) -> list[Operation]:
    """Return one operation per write, in the order of sending, followed by the reads. Times count from the first."""
    began_s = writes[0].sent_s if writes else 0.0
    sends = (
        Operation(
            process=f"producer-{write.producer}",
            kind=write.kind,
            invoked_s=write.sent_s - began_s,
            completed_s=(write.ended_s or write.sent_s) - began_s,
            sends=((str(write.partition), write.number, write.offset),),
        )
        for write in writes
    )
    return [*sends, *reads]


def make_report(
    writes: Sequence[Write],
    reads: Sequence[Operation],
    *,
    idempotent: bool,
    acks: str = "all",
    leaders: Mapping[int, Leader | None] | None = None,
) -> Report:
    """Evaluate a finished workload. `writes` is indexed by record number, and `reads` ends with a final read.

    `leaders` are those from which the final read was served, by partition.
    """
    anomalies = analyse(history_of(writes, reads), dense=False)
    final = [read for operation in reads if operation.final for read in operation.reads]
    stored = {number for _, _, number in final}
    # Without idempotence, a retry may write a record again, and behind later records.
    allowed = () if idempotent else ("duplicate", "nonmonotonic-send")
    losses = [anomaly for anomaly in anomalies if anomaly.value is not None]
    lost = set(lost_values(losses))
    dropped = [writes[number] for number in lost if acks == "1" and _has_new_leader(writes[number], leaders or {})]
    if dropped:
        # acks=1 does not promise that these keep their offsets, so later records there are no further violation.
        numbers = {write.number for write in dropped}
        others = [replace(write, kind=Kind.INFO) if write.number in numbers else write for write in writes]
        anomalies = analyse(history_of(others, reads), dense=False)
    violations = [anomaly for anomaly in anomalies if anomaly.value is None and anomaly.name not in allowed]
    acknowledged = [write for write in writes if write.kind is Kind.OK]
    return Report(
        sent=len(writes),
        acknowledged=len(acknowledged),
        aborted=sum(write.kind is Kind.FAIL for write in writes),
        stored=len(stored),
        lost=len(lost),
        duplicated=len(final) - len(stored),
        reordered=_count_reordered(writes, final),
        longest_stall_ms=round(1000 * _longest_stall_s(writes), 1),
        latency_ms=percentiles_ms([(write.ended_s or 0.0) - write.sent_s for write in acknowledged]),
        violations=(*violations, *_partial_transactions(writes, stored)),
        losses=tuple(losses[:EXAMPLES_MAX]),
        explanation=_explain(dropped) if dropped else None,
    )


def _has_new_leader(write: Write, leaders: Mapping[int, Leader | None]) -> bool:
    leader = leaders.get(write.partition)
    return write.leader is not None and leader is not None and leader.leader_epoch > write.leader.leader_epoch


def _explain(dropped: Sequence[Write]) -> str:
    brokers = sorted({write.leader.node_id for write in dropped if write.leader is not None})
    return (
        f"{'Brokers' if len(brokers) > 1 else 'Broker'} {join_ids(brokers)} acknowledged "
        f"{count(len(dropped), 'record')} with acks=1, and lost the leadership before the next leader had "
        "replicated them. acks=all prevents this."
    )


def percentiles_ms(durations_s: Sequence[float]) -> dict[str, float]:
    """Return the median, the 99th percentile and the maximum, or an empty dict for no durations."""
    ordered = sorted(durations_s)
    ranks = {"p50": len(ordered) // 2, "p99": len(ordered) * 99 // 100, "max": -1} if ordered else {}
    return {name: round(1000 * ordered[rank], 1) for name, rank in ranks.items()}


def _count_reordered(writes: Sequence[Write], final: Sequence[tuple[str, int, int]]) -> int:
    """Count the records whose first copy directly follows a later record of the same producer."""
    sequences: dict[tuple[str, int], dict[int, None]] = defaultdict(dict)
    for partition, _, number in final:
        if 0 <= number < len(writes):
            sequences[partition, writes[number].producer][number] = None
    return sum(second < first for numbers in sequences.values() for first, second in pairwise(numbers))


def _longest_stall_s(writes: Sequence[Write]) -> float:
    """A stall ends with an acknowledgement, or when a write is given up with an unknown outcome."""
    longest_s = 0.0
    last_ack_s: dict[int, float] = {}
    for write in sorted((each for each in writes if each.kind is not Kind.FAIL), key=lambda each: each.ended_s or 0.0):
        ended_s = write.ended_s or 0.0
        longest_s = max(longest_s, ended_s - max(write.sent_s, last_ack_s.get(write.partition, 0.0)))
        if write.kind is Kind.OK:
            last_ack_s[write.partition] = ended_s
    return longest_s


def _partial_transactions(writes: Sequence[Write], stored: set[int]) -> Iterator[Anomaly]:
    """Yield the transactions of which only some records are visible, also if their outcome is unknown."""
    visibility: dict[int, set[bool]] = defaultdict(set)
    for write in writes:
        if write.transaction is not None:
            visibility[write.transaction].add(write.number in stored)
    for first, seen in visibility.items():
        if len(seen) > 1:
            yield Anomaly("partial-transaction", f"only part of the transaction that began with {first} is visible")
