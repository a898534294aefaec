"""Records the clients' operations and their results for the history checker.

An operation is added when it completes; one that never completes has an unknown outcome. Many threads write to the
history, but only one writes each operation.
"""

import time
from dataclasses import dataclass
from pathlib import Path

from tools.verify.history import Kind, Operation, dump


@dataclass(slots=True)
class Send:
    """A record in flight."""

    process: str
    partition: str
    value: int
    invoked_s: float


class History:
    def __init__(self) -> None:
        self._ended: list[Operation] = []
        #: In-flight records by partition and value, in the order sent.
        self._in_flight: dict[tuple[str, int], Send] = {}
        #: (process, partition) -> the offset of the last record read.
        self._last_read: dict[tuple[str, str], int] = {}
        self.acknowledged = 0
        #: The number of records whose outcome is unknown because the producer gave up.
        self.unknown = 0
        self.read = 0

    def begin(self, process: str, partition: str, value: int) -> Send:
        send = Send(process, partition, value, time.monotonic())
        self._in_flight[partition, value] = send
        return send

    def end(self, send: Send, kind: Kind, offset: int | None) -> None:
        del self._in_flight[send.partition, send.value]
        self.acknowledged += kind is Kind.OK
        self.unknown += kind is Kind.INFO
        self._ended.append(_to_operation(send, kind, offset))

    def on_reads(
        self, process: str, started_s: float, reads: list[tuple[str, int, int]], *, is_final: bool = False
    ) -> None:
        """Record a poll. `reads` holds (partition, offset, value) in the order received."""
        self.read += len(reads)
        for partition, offset, _ in reads:
            self._last_read[process, partition] = offset
        now_s = time.monotonic()
        self._ended.append(
            Operation(
                process=process,
                kind=Kind.OK,
                invoked_s=started_s,
                completed_s=now_s,
                reads=tuple(reads),
                final=is_final,
            )
        )

    def on_latest(self, process: str, started_s: float, partition: str, end: int) -> None:
        now_s = time.monotonic()
        latest = ((partition, end),)
        self._ended.append(
            Operation(process=process, kind=Kind.OK, invoked_s=started_s, completed_s=now_s, latest=latest)
        )

    def operations(self) -> list[Operation]:
        """Return the operations in completion order, followed by those still in flight."""
        # After a failure, the producers' threads still run.
        in_flight = list(self._in_flight.values())
        return [*self._ended, *(_to_operation(send, Kind.INFO, None) for send in in_flight)]

    def partitions_written_since(self, since_s: float) -> set[str]:
        """Return the partitions that acknowledged a record sent after `since_s`."""
        found: set[str] = set()
        for operation in reversed(self._ended):
            if operation.completed_s < since_s:
                break
            if operation.kind is Kind.OK and operation.invoked_s >= since_s:
                found.update(partition for partition, _, _ in operation.sends)
        return found

    def has_read(self, process: str, ends: dict[str, int]) -> bool:
        """Return whether `process` has read up to these offsets, inclusive."""
        return all(self._last_read.get((process, partition), -1) >= offset for partition, offset in ends.items())

    def save(self, path: Path) -> None:
        path.write_text(dump(self.operations()))


def _to_operation(send: Send, kind: Kind, offset: int | None) -> Operation:
    return Operation(
        process=send.process,
        kind=kind,
        invoked_s=send.invoked_s,
        completed_s=time.monotonic(),
        sends=((send.partition, send.value, offset),),
    )
