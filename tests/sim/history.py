"""Records what clients of one run did and saw, as operations for the history checker. Concludes nothing by itself."""

from dataclasses import dataclass, field
from typing import Final

from client.verify.history import Kind, Operation
from cluster.ids import TopicPartition

#: Who reads everything when all is over.
FINAL: Final = "final"


@dataclass(slots=True)
class Write:
    """One batch that is under way."""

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
    #: In the order of their beginnings.
    _open: dict[tuple[int, ...], Write] = field(default_factory=dict)

    def begin(self, process: str, partition: TopicPartition, count: int, now_s: float) -> Write:
        """A write of `count` new values."""
        values = tuple(range(self._next_value, self._next_value + count))
        self._next_value += count
        write = self._open[values] = Write(process, partition, values, now_s)
        return write

    def end(self, write: Write, kind: Kind, offset: int | None, now_s: float) -> None:
        """`offset` is that of the first value; None without an acknowledgement, or when that named none."""
        del self._open[write.values]
        if kind is Kind.OK:
            self.acknowledged += len(write.values)
        self.operations.append(_operation(write, kind, offset, now_s))

    def on_poll(self, process: str, partition: TopicPartition, records: list[tuple[int, int]]) -> None:
        """`records` are (offset, value) of one answer."""
        self.reads += len(records)
        name = str(partition)
        reads = tuple((name, offset, value) for offset, value in records)
        self.operations.append(Operation(process=process, kind=Kind.OK, reads=reads, final=process == FINAL))

    def on_latest(self, process: str, partition: TopicPartition, end_offset: int) -> None:
        self.operations.append(Operation(process=process, kind=Kind.OK, latest=((str(partition), end_offset),)))

    def all(self, now_s: float) -> list[Operation]:
        """With what is still under way, whose outcome nobody will know."""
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
