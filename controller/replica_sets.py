"""Compute a partition's replica lists as a reassignment starts, completes or is cancelled. No I/O.

During a reassignment, the replicas are the target replicas in their order, followed by the replicas being removed. The
reassignment completes once all added replicas are in the ISR and a target replica can lead; the removed replicas are
then dropped. Replacing or cancelling a reassignment starts from the replicas that the partition had before it.
A reassignment also waits while the replicas that stay cannot replace one that has all acknowledged records.

Source: KIP-455.
"""

from collections.abc import Sequence
from dataclasses import replace

from cluster.metadata.image import PartitionImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.releases import V0_8
from controller.decision import LeaderEligibility


def original_replicas(partition: PartitionImage) -> tuple[int, ...]:
    """Return the replicas, excluding any that a reassignment is adding."""
    return tuple(replica for replica in partition.replicas if replica not in partition.adding_replicas)


def start_reassignment(partition: PartitionImage, target: Sequence[int], *, automatic: bool = False) -> PartitionImage:
    """Return the partition with a reassignment to `target` started. `target` must be non-empty and unique."""
    before = original_replicas(partition)
    removing = tuple(replica for replica in before if replica not in target)
    return replace(
        partition,
        replicas=(*target, *removing),
        adding_replicas=tuple(replica for replica in target if replica not in before),
        removing_replicas=removing,
        is_automatic_move=automatic,
    )


def cancel_reassignment(partition: PartitionImage) -> PartitionImage:
    """Return the partition with its ongoing reassignment cancelled."""
    return _ended(partition, original_replicas(partition))


def complete_reassignment(
    partition: PartitionImage, isr: Sequence[int], ineligible_reason: LeaderEligibility
) -> PartitionImage:
    """Return the partition with its reassignment completed if `isr` allows that, otherwise unchanged."""
    if not is_reassigning(partition):
        return partition
    final = tuple(replica for replica in partition.replicas if replica not in partition.removing_replicas)
    staying = [member for member in isr if member in final]
    if not set(partition.adding_replicas).issubset(staying) or all(
        ineligible_reason(member) is not None for member in staying
    ):
        return partition
    return _ended(partition, final)


def needs_leaving_replica(partition: PartitionImage, isr: Sequence[int], min_insync_replicas: int, rules: int) -> bool:
    """Return whether completing the reassignment would give up a complete replica for one that is not in `isr`."""
    leaving = partition.removing_replicas
    if not leaving:
        return False
    final_count = len(partition.replicas) - len(leaving)
    staying_count = sum(member in partition.replicas and member not in leaving for member in isr)
    shrinks_isr = staying_count < min(final_count, len(isr))
    if rules < V0_8.rules:
        return partition.is_automatic_move and shrinks_isr
    # Below min.insync.replicas, a replica that has left the ISR still has all acknowledged records.
    is_eligible = any(each in leaving for each in (*partition.isr, *partition.elr, *partition.last_known_elr))
    return shrinks_isr or (is_eligible and staying_count < min(final_count, min_insync_replicas))


def _ended(partition: PartitionImage, replicas: tuple[int, ...]) -> PartitionImage:
    return replace(partition, replicas=replicas, adding_replicas=(), removing_replicas=(), is_automatic_move=False)


def is_reassigning(partition: PartitionImage) -> bool:
    return bool(partition.adding_replicas or partition.removing_replicas)


def preserves_acknowledged_records(
    old: PartitionImage, new: PartitionImage, ineligible_reason: LeaderEligibility
) -> bool:
    """Return whether changing to the replicas of `new` keeps all acknowledged records and, if it has one, a leader."""
    if old.leader != NO_LEADER:
        return any(member in new.replicas and ineligible_reason(member) is None for member in old.isr)
    holders = old.isr or old.elr or old.last_known_elr
    return not holders or any(member in new.replicas for member in holders)
