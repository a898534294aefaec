"""The offsets below which clients have deleted records, which no broker may keep in a segment that it sets aside.

A follower sees only that its leader's log start offset has moved, and not why. It may also have been down, or no
replica any more. So the brokers exchange these offsets apart from replication, also for deleted topics. No I/O.
"""

import re
from collections.abc import Iterable
from itertools import takewhile
from typing import Final

from cluster.ids import TopicIdPartition, Uuid

FILE: Final = ".blumfeld-erasures"
#: Beyond this number of partitions, the one whose offset has not moved for the longest time is forgotten.
PARTITIONS_MAX: Final = 20_000
FILE_BYTES_MAX: Final = 64 * PARTITIONS_MAX
_LINE: Final = re.compile(rb"^([0-9a-f]{32}) ([0-9]{1,9}) ([0-9]{1,19})\n", re.MULTILINE)

Erasure = tuple[TopicIdPartition, int]


class Erasures:
    def __init__(self) -> None:
        #: The offset of each partition, and the sequence number at which it was set, in that order.
        self._offsets: dict[TopicIdPartition, tuple[int, int]] = {}
        #: Counts the changes in this process.
        self.sequence = 0
        #: Whether a leader may have deleted records since the other brokers were last asked.
        self.may_be_outdated = False

    def offset_of(self, key: TopicIdPartition) -> int:
        return self._offsets.get(key, (0, 0))[0]

    def add(self, key: TopicIdPartition, offset: int) -> None:
        if offset > self.offset_of(key):
            self.sequence += 1
            self._offsets.pop(key, None)
            self._offsets[key] = offset, self.sequence
            if len(self._offsets) > PARTITIONS_MAX:
                del self._offsets[next(iter(self._offsets))]

    def after(self, sequence: int) -> list[Erasure]:
        """Return the offsets that were set after `sequence`, oldest first."""
        newer = takewhile(lambda item: item[1][1] > sequence, reversed(self._offsets.items()))
        return [(key, offset) for key, (offset, _) in newer][::-1]


def render_erasures(erasures: Iterable[Erasure]) -> bytes:
    return "".join(f"{key.topic_id.hex()} {key.partition} {offset}\n" for key, offset in erasures).encode()


def parse_erasures(content: bytes) -> list[Erasure]:
    return [
        (TopicIdPartition(Uuid(bytes.fromhex(topic_id.decode())), int(number)), int(offset))
        for topic_id, number, offset in _LINE.findall(content)
    ]
