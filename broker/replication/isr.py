"""The in-sync replicas of a partition as its leader sees them, and the rules for them. No I/O.

The leader proposes an ISR change to the controller, and cannot know whether it took effect until the response arrives.
Until then the high watermark waits for the *maximal* ISR, the union of the old and the new. Each of the three states is
a type. Broker ids are sorted. Sources: KIP-497, KIP-841, KIP-903, KIP-966.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from cluster.metadata.image import PartitionImage
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True, kw_only=True)
class CommittedIsr:
    """No change is in flight: the controller has this ISR at this partition epoch."""

    isr: tuple[int, ...]
    partition_epoch: int

    @property
    def maximal(self) -> tuple[int, ...]:
        return self.isr


@value_class(frozen=True, slots=True, kw_only=True)
class PendingExpand:
    """Adding `joining` was proposed. The high watermark waits for it, but min.insync.replicas does not count it yet."""

    committed: CommittedIsr
    joining: int

    @property
    def isr(self) -> tuple[int, ...]:
        return self.committed.isr

    @property
    def maximal(self) -> tuple[int, ...]:
        return self.proposed

    @property
    def proposed(self) -> tuple[int, ...]:
        return tuple(sorted((*self.committed.isr, self.joining)))


@value_class(frozen=True, slots=True, kw_only=True)
class PendingShrink:
    """Removing `leaving` was proposed. The high watermark waits for them until the controller confirms."""

    committed: CommittedIsr
    leaving: tuple[int, ...]

    @property
    def isr(self) -> tuple[int, ...]:
        return self.committed.isr

    @property
    def maximal(self) -> tuple[int, ...]:
        return self.committed.isr

    @property
    def proposed(self) -> tuple[int, ...]:
        return tuple(broker for broker in self.committed.isr if broker not in self.leaving)


IsrState = CommittedIsr | PendingExpand | PendingShrink


class Streamless(NamedTuple):
    """The brokers that the controllers take for alive, but that have no stream to this broker, as behind a firewall."""

    brokers: frozenset[int]
    #: If such a broker has been disconnected since this time, it would have been fenced by now if it were dead.
    alive_since_ms: int


NO_STREAMLESS: Final = Streamless(frozenset(), 0)

#: For each broker with a slow disk, the brokers whose disks are far faster.
FasterBrokers = Mapping[int, frozenset[int]]
NO_SLOW_DISKS: Final[FasterBrokers] = {}


def committed_epoch(isr: IsrState) -> int:
    """Return the partition epoch of the last ISR that the controller has confirmed."""
    return isr.partition_epoch if isinstance(isr, CommittedIsr) else isr.committed.partition_epoch


def counted_replicas(image: PartitionImage, isr: IsrState) -> int:
    """Return the number of replicas at which min.insync.replicas is capped.

    Differs from Kafka: a replica that a reassignment adds counts only while it is in the ISR or the ELR. Otherwise a
    partition with one replica would refuse acks=all for as long as it is copied. ELR members count because the
    controller relies on the high watermark standing still while there are any (KIP-966). An image that is older than
    the leader's ISR may lack such members, so all its replicas count.
    """
    if committed_epoch(isr) > image.partition_epoch:
        return len(image.replicas)
    return len(image.replicas) - sum(
        each not in image.isr and each not in image.last_eligible for each in image.adding_replicas
    )


def advanced_high_watermark(current: int, end_offsets: Iterable[int], isr_size: int, min_isr: int) -> int:
    """Return the high watermark, given the `end_offsets` of the maximal ISR including the leader.

    It never decreases, and does not advance while the committed ISR is smaller than min.insync.replicas (KIP-966). So
    acknowledged records are always on at least that many replicas. Eligible replicas that count on full disks are
    among the `end_offsets`, and lower `min_isr`.
    """
    if isr_size < min_isr:
        return current
    return max(current, min(end_offsets))


def may_join(end_offset: int, high_watermark: int, epoch_start_offset: int) -> bool:
    """Return whether a follower has caught up far enough to join the ISR.

    Reaching the high watermark is not enough, as it may lag right after an election. The follower must also have all
    records of earlier epochs (KIP-497).
    """
    return end_offset >= max(high_watermark, epoch_start_offset)
