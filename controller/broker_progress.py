"""How far each broker has applied the metadata, as its heartbeats tell the active controller. No I/O.

DescribeQuorum lists the brokers as observers of the Raft log (KIP-836).
"""

from collections.abc import Collection
from typing import NamedTuple

from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import Heartbeat, VoterStatus


class _Progress(NamedTuple):
    applied_offset: int
    #: Wall-clock times; -1 for never.
    heard_ms: int
    caught_up_ms: int


class BrokerProgress:
    def __init__(self) -> None:
        self._brokers: dict[int, _Progress] = {}

    def clear(self) -> None:
        self._brokers.clear()

    def on_heartbeat(self, heartbeat: Heartbeat, image: MetadataImage, wall_ms: int) -> None:
        before = self._brokers.get(heartbeat.broker_id, _Progress(-1, -1, -1))
        caught_up_ms = wall_ms if heartbeat.applied_offset >= image.offset else before.caught_up_ms
        self._brokers[heartbeat.broker_id] = _Progress(heartbeat.applied_offset, wall_ms, caught_up_ms)

    def observers(self, image: MetadataImage, applied_index: int, controllers: Collection[int]) -> list[VoterStatus]:
        """Return the registered brokers that were heard, except those whose nodes are listed as `controllers`.

        Brokers get only the entries that change the image, so a broker with the latest image is at `applied_index`.
        """
        return [
            VoterStatus(
                voter_id=broker_id,
                log_end_offset=(applied_index if each.applied_offset >= image.offset else each.applied_offset) + 1,
                heard_ms=each.heard_ms,
                caught_up_ms=each.caught_up_ms,
            )
            for broker_id, each in sorted(self._brokers.items())
            if broker_id in image.brokers and broker_id not in controllers
        ]
