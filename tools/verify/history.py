"""Finds anomalies in a history of client operations. No I/O, and no index of the servers.

A value is a number that is written to its partition once. The anomalies have the names of Jepsen's Kafka workload:

- lost-write: an acknowledged value is missing, although later offsets were read. unseen: nothing later was read.
- duplicate: one value is at two offsets. inconsistent-offsets: two values are at one offset.
- phantom-read: a value was never written. G1a: its write failed. precommitted-read: an operation read its own write.
- poll-skip, nonmonotonic-poll: a process skips known offsets, or goes back, between two polls. With the prefix int-,
  it does so within one poll.
- nonmonotonic-send: a later write of a process has a lower offset. int-nonmonotonic-send, int-send-skip: the values of
  one operation are out of order, or other values lie between them.
- stale-hw: a process saw the end offset of a partition decrease. gap: an offset below the end has no value.
- ack-order: a write that began after another was acknowledged has the lower offset.

`dump` and `load` use one JSON object per line, with the fields of `Operation`.

Source: jepsen.tests.kafka, without the anomalies that only transactions can cause.
"""

import json
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any, Final, TypeVar

T = TypeVar("T", bound=Hashable)

#: Maximum number of examples in one message.
EXAMPLES_MAX: Final = 5


class Kind(StrEnum):
    """The outcome of an operation."""

    OK = "ok"
    #: It certainly did not happen and never will.
    FAIL = "fail"
    #: It may have happened, or may yet happen.
    INFO = "info"


@dataclass(frozen=True, slots=True, kw_only=True)
class Operation:
    """One operation of one process. A send is (partition, value, offset), a read is (partition, offset, value)."""

    process: str
    kind: Kind
    invoked_s: float = 0.0
    completed_s: float = 0.0
    sends: tuple[tuple[str, int, int | None], ...] = ()
    reads: tuple[tuple[str, int, int], ...] = ()
    #: The partitions in which the process changed its position before this operation.
    reset: tuple[str, ...] = ()
    #: (partition, end offset) as reported to the process.
    latest: tuple[tuple[str, int], ...] = ()
    #: True for a read of all partitions, to their ends, after all writes have ended.
    final: bool = False


@dataclass(frozen=True, slots=True)
class Anomaly:
    name: str
    text: str
    #: The value concerned, for lost writes.
    value: int | None = None

    def __str__(self) -> str:
        return f"{self.name}: {self.text}"


class _Index:
    """The operation that wrote each value, and the values that were seen at each offset."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self.writers: dict[tuple[str, int], Operation] = {}
        self.values: dict[tuple[str, int], dict[int, None]] = defaultdict(dict)
        self.offsets: dict[tuple[str, int], dict[int, None]] = defaultdict(dict)
        self.read: set[tuple[str, int]] = set()
        #: The highest offset that was read from each partition.
        self.highest: dict[str, int] = {}
        for operation in operations:
            for partition, value, offset in operation.sends:
                self.writers[partition, value] = operation
                if offset is not None and operation.kind is Kind.OK:
                    self._add(partition, offset, value)
            for partition, offset, value in operation.reads:
                self._add(partition, offset, value)
                self.read.add((partition, value))
                self.highest[partition] = max(offset, self.highest.get(partition, -1))
        self._known: dict[str, list[int]] = defaultdict(list)
        for partition, offset in sorted(self.values):
            self._known[partition].append(offset)

    def _add(self, partition: str, offset: int, value: int) -> None:
        self.values[partition, offset][value] = None
        self.offsets[partition, value][offset] = None

    def between(self, partition: str, low: int, high: int) -> list[int]:
        """Return the known offsets strictly between `low` and `high`."""
        known = self._known[partition]
        return known[bisect_right(known, low) : bisect_left(known, high)]


def analyse(operations: Sequence[Operation], *, dense: bool = True) -> list[Anomaly]:
    """Return all anomalies. Lost writes are found only if the history has a final read.

    Clear `dense` if transaction markers take up offsets.
    """
    index = _Index(operations)
    found = [
        *_check_offsets(index),
        *_check_reads(operations, index),
        *_check_sends(operations, index),
        *_check_end_offsets(operations),
    ]
    if any(operation.final for operation in operations):
        found += _check_final_read(operations, index, dense=dense)
    return [*found, *_check_ack_order(operations)]


def lost_items(acknowledged: Sequence[T], stored: Iterable[T]) -> list[T]:
    """Return the acknowledged items that are not stored, for writers that neither number records nor know offsets.

    An item that was acknowledged twice must be stored twice.
    """

    def with_occurrence(items: Iterable[T]) -> Iterator[tuple[T, int]]:
        counts: Counter[T] = Counter()
        for item in items:
            counts[item] += 1
            yield item, counts[item]

    values = {key: value for value, key in enumerate(with_occurrence(acknowledged))}
    reads = tuple(("", offset, values[key]) for offset, key in enumerate(with_occurrence(stored)) if key in values)
    history = [
        Operation(process="writer", kind=Kind.OK, sends=tuple(("", value, None) for value in values.values())),
        Operation(process="reader", kind=Kind.OK, reads=reads, final=True),
    ]
    return [acknowledged[value] for value in lost_values(analyse(history, dense=False))]


def lost_values(anomalies: Iterable[Anomaly]) -> list[int]:
    """Return the values of the lost writes among `anomalies`, sorted."""
    return sorted({anomaly.value for anomaly in anomalies if anomaly.value is not None})


def _place(value: int, partition: str, offset: int | None) -> str:
    return f"record {value}, partition {partition}, offset {offset}"


def _check_offsets(index: _Index) -> Iterator[Anomaly]:
    for (partition, offset), values in index.values.items():
        if len(values) > 1:
            yield Anomaly(
                "inconsistent-offsets", f"partition {partition}, offset {offset} has records {sorted(values)}"
            )
    for (partition, value), offsets in index.offsets.items():
        if len(offsets) > 1:
            yield Anomaly("duplicate", f"record {value} is in partition {partition} at offsets {sorted(offsets)}")


def _check_reads(operations: Iterable[Operation], index: _Index) -> Iterator[Anomaly]:
    positions: dict[tuple[str, str], int] = {}
    for operation in operations:
        for partition in operation.reset:
            positions.pop((operation.process, partition), None)
        own = {(partition, value) for partition, value, _ in operation.sends}
        in_this_operation: set[str] = set()
        for partition, offset, value in operation.reads:
            where = f"{_place(value, partition, offset)}, by {operation.process}"
            writer = index.writers.get((partition, value))
            if writer is None:
                yield Anomaly("phantom-read", where)
            elif writer.kind is Kind.FAIL:
                yield Anomaly("G1a", f"{where}, which {writer.process} failed to write")
            if (partition, value) in own:
                yield Anomaly("precommitted-read", where)
            before = positions.get((operation.process, partition))
            prefix = "int-" if partition in in_this_operation else ""
            if before is not None and offset <= before:
                yield Anomaly(f"{prefix}nonmonotonic-poll", f"{where}, after {before}")
            elif before is not None and (skipped := index.between(partition, before, offset)):
                yield Anomaly(f"{prefix}poll-skip", f"{where}, after {before}, without {skipped[:EXAMPLES_MAX]}")
            positions[operation.process, partition] = offset
            in_this_operation.add(partition)


def _check_sends(operations: Iterable[Operation], index: _Index) -> Iterator[Anomaly]:
    last: dict[tuple[str, str], int] = {}
    for operation in operations:
        if operation.kind is not Kind.OK:
            continue
        in_this_operation: set[str] = set()
        for partition, value, offset in operation.sends:
            if offset is None:
                continue
            where = f"{_place(value, partition, offset)}, by {operation.process}"
            before = last.get((operation.process, partition), -1)
            if offset <= before:
                name = "int-nonmonotonic-send" if partition in in_this_operation else "nonmonotonic-send"
                yield Anomaly(name, f"{where}, after {before}")
            elif partition in in_this_operation and (skipped := index.between(partition, before, offset)):
                yield Anomaly("int-send-skip", f"{where}, after {before}, without {skipped[:EXAMPLES_MAX]}")
            last[operation.process, partition] = offset
            in_this_operation.add(partition)


def _check_end_offsets(operations: Iterable[Operation]) -> Iterator[Anomaly]:
    ends: dict[tuple[str, str], int] = {}
    for operation in operations:
        for partition, end in operation.latest:
            before = ends.get((operation.process, partition), 0)
            if end < before:
                yield Anomaly(
                    "stale-hw",
                    f"{operation.process} saw the end offset of partition {partition} fall from {before} to {end}",
                )
            ends[operation.process, partition] = end


def _check_final_read(operations: Iterable[Operation], index: _Index, *, dense: bool) -> Iterator[Anomaly]:
    final: dict[str, dict[int, int]] = defaultdict(dict)
    for operation in operations:
        if operation.kind is Kind.OK:
            for partition, value, offset in operation.sends:
                if (partition, value) not in index.read:
                    highest = index.highest.get(partition, -1)
                    name = "unseen" if offset is None or offset > highest else "lost-write"
                    text = f"{_place(value, partition, offset)}, acknowledged at {operation.completed_s:.3f} s"
                    yield Anomaly(name, f"{text}; the log was read up to offset {highest}", value)
        if operation.final:
            for partition, offset, value in operation.reads:
                final[partition][offset] = value
    for partition, log in final.items():
        if dense and (missing := sorted(set(range(max(log) + 1)) - log.keys())):
            yield Anomaly("gap", f"partition {partition} has no records at offsets {missing[:EXAMPLES_MAX]}")
    for (partition, value), offsets in index.offsets.items():
        writer = index.writers.get((partition, value))
        was_read = writer is not None and writer.kind is Kind.OK and (partition, value) in index.read
        if was_read and not any(final[partition].get(offset) == value for offset in offsets):
            text = f"record {value} of partition {partition} was acknowledged and read, then disappeared"
            yield Anomaly("lost-write", text, value)


def _check_ack_order(operations: Iterable[Operation]) -> Iterator[Anomaly]:
    """Check that a write that was acknowledged before another began has the lower offset."""
    sends: dict[str, list[tuple[float, float, int, int]]] = defaultdict(list)
    for operation in operations:
        if operation.kind is Kind.OK:
            for partition, value, offset in operation.sends:
                if offset is not None:
                    sends[partition].append((operation.invoked_s, operation.completed_s, offset, value))
    for partition, writes in sends.items():
        ended = sorted(writes, key=lambda write: write[1])
        done, highest = 0, -1
        for invoked_s, _, offset, value in sorted(writes):
            while ended[done][1] < invoked_s:
                highest = max(highest, ended[done][2])
                done += 1
            if offset < highest:
                text = f"{_place(value, partition, offset)} was sent at {invoked_s:.3f} s"
                yield Anomaly("ack-order", f"{text}, after offset {highest} was acknowledged")


def dump(operations: Iterable[Operation]) -> str:
    return "".join(json.dumps(asdict(operation)) + "\n" for operation in operations)


def load(lines: Iterable[str]) -> list[Operation]:
    """Parse the output of `dump`. Raises ValueError with the line number."""
    operations = []
    for number, line in enumerate(lines, 1):
        try:
            fields: dict[str, Any] = json.loads(line)
            fields["kind"] = Kind(fields["kind"])
            for name in ("sends", "reads", "latest"):
                fields[name] = tuple(tuple(item) for item in fields.get(name, ()))
            fields["reset"] = tuple(fields.get("reset", ()))
            operations.append(Operation(**fields))
        except (TypeError, KeyError, ValueError) as error:
            raise ValueError(f"line {number} is not an operation: {error}") from None
    return operations
