"""The election after a crash as releases before 0.7.0 decide it. No I/O.

Their commands are in the journal, and must have the same results when they are applied again. These rules also hold
while such a broker is registered. They remember only the last leader in the last known ELR. Do not change them.
"""

from collections.abc import Mapping

from cluster.metadata.image import PartitionImage
from cluster.metadata.log_ends import LogEnd, most_complete
from cluster.metadata.records import NO_LEADER
from controller.decision import LeaderEligibility


def last_known_elr(partition: PartitionImage, new_leader: int, lost_disk: int | None) -> tuple[int, ...]:
    last_leader = partition.last_known_elr if partition.leader == NO_LEADER else (partition.leader,)
    return () if new_leader != NO_LEADER or lost_disk in last_leader else last_leader


def returned_last_leader(partition: PartitionImage, ineligible_reason: LeaderEligibility) -> int | None:
    """Return the last leader if it is active, and the ISR and the ELR are empty."""
    last_leader = (partition.last_known_elr or (partition.leader,))[0]
    is_back = last_leader in partition.replicas and ineligible_reason(last_leader) is None
    return last_leader if is_back and not (partition.isr or partition.elr) else None


def compare_with_last_leader(
    last_leader: int, ends: Mapping[int, LogEnd], *, has_all_replicas: bool
) -> tuple[int, bool]:
    """Choose a leader after all replicas that had every committed record have crashed. `ends` includes `last_leader`.

    Also return whether to wait instead: the chosen log lacks committed records that an absent replica, or one under
    repair, may have.

    The last leader had every committed record, so another log is better only if it extends the last leader's, or if the
    last leader has evidently lost records. A later epoch alone is no reason: a leader can commit the records of an
    earlier epoch that a replica with a later one never got.
    """
    own = ends[last_leader]
    if own.is_offline:
        # Its end is known once it is repaired, and no follower truncates before that.
        return last_leader, False
    candidates = {last_leader: own, **ends}
    committed = max(end.high_watermark for end in ends.values())
    if own.end_offset >= max(committed, 1):
        return most_complete({each: end for each, end in candidates.items() if end.extends(own)}), False
    best = most_complete(candidates)
    best_end_offset = ends[best].end_offset
    is_under_repair = any(end.is_offline and end.high_watermark > best_end_offset for end in ends.values())
    return best, is_under_repair or (best_end_offset < committed and not has_all_replicas)
