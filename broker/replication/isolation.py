"""Tells whether this broker's metadata may be stale, and which leaderships it may have lost unnoticed. No I/O.

A broker learns of an election from the controllers, or when its followers unsubscribe. Once it hears from neither, it
is either cut off and already replaced, or the only survivor, and it cannot tell which. It therefore keeps serving reads
of these partitions, but acknowledges no write that its successor would lack. Only closed ports and closed streams
tell: if all possible successors are dead, the broker takes writes with acks=1 and acks=0.

Silent controllers alone prove nothing: if each other broker is down or has no newer metadata, clients have no better
broker to go to.

Differs from Kafka, whose isolated leader acknowledges writes with acks=1 for as long as it is cut off.
"""

from collections.abc import Callable, Iterable

from broker.peer_state.table import PeerTable
from broker.replication.partition import Partition


class Isolation:
    """`leaders` returns the partitions that this broker leads according to its metadata."""

    def __init__(self, leaders: Callable[[], Iterable[Partition]], peers: PeerTable) -> None:
        self.peers = peers
        self._leaders = leaders
        #: The partitions that are marked as isolated.
        self.partitions: list[Partition] = []
        #: Whether the cluster may have changed its metadata without this broker.
        self.may_be_stale = False
        #: Whether clients are better served by another broker, if there is one. It implies `may_be_stale`.
        self.is_cut_off = False

    def on_tick(self) -> None:
        """Mark the isolated partitions, and unmark the others. Call it after each tick of the table."""
        peers = self.peers
        candidates: Iterable[Partition] = ()
        if peers.are_controllers_silent:
            candidates = self._leaders()
        elif peers.may_lack_metadata():
            candidates = [partition for partition in self.partitions if partition.is_isolated]
        isolated = dict.fromkeys(filter(_has_lost_its_followers, candidates))
        for partition in self.partitions:
            if partition not in isolated and partition.leadership is not None:
                partition.leadership.set_isolated(on=False)
        for partition in isolated:
            partition.leading().set_isolated(on=True)
        self.partitions = list(isolated)
        is_unconfirmed = peers.may_lack_metadata() and not peers.is_current(unless_down=True)
        self.may_be_stale = bool(isolated) or is_unconfirmed
        self.is_cut_off = is_unconfirmed and (
            bool(isolated) or peers.controller_silence_ms >= peers.timeouts.fencing_ms
        )


def _has_lost_its_followers(partition: Partition) -> bool:
    """Return whether another replica could win a clean election, and no such replica follows this leader."""
    successors = {} if partition.leadership is None else partition.leadership.successors()
    return bool(successors) and all(each.request_echo is None for each in successors.values())
