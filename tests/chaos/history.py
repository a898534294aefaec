"""Collects what the clients of a lab did and were told, for the checker of histories.

Owns nothing but the list: an operation is added when it is over; what never was is unknown for ever. Written by many
threads, each operation by one.
"""

import time
from dataclasses import dataclass
from pathlib import Path

from client.verify.history import Kind, Operation, dump


@dataclass(slots=True)
class Send:
    """A record under way."""

    process: str
    partition: str
    value: int
    invoked_s: float


class History:
    def __init__(self) -> None:
        self._ended: list[Operation] = []
        #: By partition and value; a dict for its order.
        self._under_way: dict[tuple[str, int], Send] = {}
        #: (process, partition) -> the offset of the last record that it read.
        self._last_read: dict[tuple[str, str], int] = {}
        self.acknowledged = 0
        #: Records that were given up: nobody knows what became of them.
        self.unknown = 0
        self.read = 0

    def begin(self, process: str, partition: str, value: int) -> Send:
        send = Send(process, partition, value, time.monotonic())
        self._under_way[partition, value] = send
        return send

    def end(self, send: Send, kind: Kind, offset: int | None) -> None:
        del self._under_way[send.partition, send.value]
        self.acknowledged += kind is Kind.OK
        self.unknown += kind is Kind.INFO
        self._ended.append(_of_send(send, kind, offset))

    def on_reads(
        self, process: str, began_s: float, reads: list[tuple[str, int, int]], *, is_final: bool = False
    ) -> None:
        """(partition, offset, value) of each, in the order in which they came."""
        self.read += len(reads)
        for partition, offset, _ in reads:
            self._last_read[process, partition] = offset
        now_s = time.monotonic()
        self._ended.append(
            Operation(
                process=process,
                kind=Kind.OK,
                invoked_s=began_s,
                completed_s=now_s,
                reads=tuple(reads),
                final=is_final,
            )
        )

    def on_latest(self, process: str, began_s: float, partition: str, end: int) -> None:
        now_s = time.monotonic()
        latest = ((partition, end),)
        self._ended.append(
            Operation(process=process, kind=Kind.OK, invoked_s=began_s, completed_s=now_s, latest=latest)
        )

    def operations(self) -> list[Operation]:
        """In the order in which they ended; those that did not come last."""
        return [*self._ended, *(_of_send(send, Kind.INFO, None) for send in self._under_way.values())]

    def partitions_written_since(self, since_s: float) -> set[str]:
        """Those with an acknowledged record that was sent after that moment."""
        found: set[str] = set()
        for operation in reversed(self._ended):
            if operation.completed_s < since_s:
                break
            if operation.kind is Kind.OK and operation.invoked_s >= since_s:
                found.update(partition for partition, _, _ in operation.sends)
        return found

    def has_read(self, process: str, ends: dict[str, int]) -> bool:
        """Whether a process read up to these offsets, inclusive."""
        return all(self._last_read.get((process, partition), -1) >= offset for partition, offset in ends.items())

    def save(self, path: Path) -> None:
        path.write_text(dump(self.operations()))


def _of_send(send: Send, kind: Kind, offset: int | None) -> Operation:
    return Operation(
        process=send.process,
        kind=kind,
        invoked_s=send.invoked_s,
        completed_s=time.monotonic(),
        sends=((send.partition, send.value, offset),),
    )
