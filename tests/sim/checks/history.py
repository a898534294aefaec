"""Records the clients' operations in one run for the history checker."""

from dataclasses import dataclass, field
from typing import Final

from cluster.ids import TopicPartition
from tools.verify.history import Kind, Operation

#: The name of the process that reads everything at the end.
FINAL: Final = "final"


@dataclass(slots=True)
class Write:
    """One batch in flight."""

    process: str
    partition: TopicPartition
    values: tuple[int, ...]
    invoked_s: float


@dataclass(slots=True)
class History:
    operations: list[Operation] = field(default_factory=list)
    reads: int = 0
    acknowledged: int = 0
    _next_value: int = 0
    #: The writes in flight, in start order.
    _open: dict[tuple[int, ...], Write] = field(default_factory=dict)

    def begin(self, process: str, partition: TopicPartition, count: int, now_s: float) -> Write:
        """Start a write of `count` new values."""
        values = tuple(range(self._next_value, self._next_value + count))
        self._next_value += count
        write = self._open[values] = Write(process, partition, values, now_s)
        return write

    def end(self, write: Write, kind: Kind, offset: int | None, now_s: float) -> None:
        """Complete a write. `offset` is the base offset, or None if no acknowledgement contained one."""
        del self._open[write.values]
        if kind is Kind.OK:
            self.acknowledged += len(write.values)
        self.operations.append(_operation(write, kind, offset, now_s))

    def on_poll(self, process: str, partition: TopicPartition, records: list[tuple[int, int]]) -> None:
        """Record the (offset, value) pairs of one fetch response."""
        self.reads += len(records)
        name = str(partition)
        reads = tuple((name, offset, value) for offset, value in records)
        self.operations.append(Operation(process=process, kind=Kind.OK, reads=reads, final=process == FINAL))

    def on_latest(self, process: str, partition: TopicPartition, end_offset: int) -> None:
        self.operations.append(Operation(process=process, kind=Kind.OK, latest=((str(partition), end_offset),)))

    def all(self, now_s: float) -> list[Operation]:
        """Return all operations. Writes still in flight have an unknown outcome."""
        return [*self.operations, *(_operation(write, Kind.INFO, None, now_s) for write in self._open.values())]


def _operation(write: Write, kind: Kind, offset: int | None, now_s: float) -> Operation:
    name = str(write.partition)
    return Operation(
        process=write.process,
        kind=kind,
        invoked_s=write.invoked_s,
        completed_s=now_s,
        sends=tuple(
            (name, value, None if offset is None else offset + place) for place, value in enumerate(write.values)
        ),
    )
