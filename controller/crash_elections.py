"""Chooses the leader after all replicas that had every committed record are down or have crashed. No I/O.

These *last eligible replicas* are the ELR and the last known ELR. A crash may have cost a replica its unsynced records,
so any other replica may have more. The partition therefore waits for all replicas, with two exceptions, each of which
rests on a `SyncState` that a last eligible replica stored before the crash:

- A replica is not awaited if it left the ISR before such a log was synced.
- No replica is awaited if two such logs were flushed before each acknowledgement. One is not enough: a file that has
  lost its last batches can look whole.

Source: the balanced recovery of KIP-966, which waits for the last eligible replicas in every case, and for no others.
"""

from collections.abc import Mapping

from cluster.metadata.image import PartitionImage
from cluster.metadata.log_ends import LogReport

#: The reports of the live replicas by broker id, in replica order.
Reports = Mapping[int, LogReport]


def awaited_replicas(partition: PartitionImage, reports: Reports) -> tuple[int, ...]:
    """Return the absent replicas that may have committed records which no live replica has."""
    eligible = [reports[each] for each in partition.last_eligible if each in reports]
    if sum(each.is_flushed for each in eligible) >= 2:
        return ()
    outdated = {replica for each in eligible for replica in each.outdated_replicas}.difference(partition.last_eligible)
    return tuple(each for each in partition.replicas if each not in reports and each not in outdated)


def leader_after_crash(partition: PartitionImage, reports: Reports) -> int | None:
    """Return the replica with the most committed records, or None while that replica is unknown.

    If the logs of two last eligible replicas diverge, they do so above the committed records. The log of another
    replica counts only if it continues the best of them: it may end in a later epoch that was never committed.
    """
    if not partition.last_eligible or awaited_replicas(partition, reports):
        return None
    committed = committed_offset(partition, reports)

    def rank(replica: int) -> tuple[bool, int, int, bool, bool]:
        report = reports[replica]
        end, is_eligible = report.end, replica in partition.last_eligible
        return end.end_offset >= committed, end.last_epoch, end.end_offset, is_eligible, not report.has_corrupt_end

    best = max((each for each in reports if each in partition.last_eligible), key=rank)
    return max((best, *(each for each in reports if reports[each].continues(reports[best].end))), key=rank)


def committed_offset(partition: PartitionImage, reports: Reports) -> int:
    """Return the highest high watermark of the last eligible replicas, of which one must be live."""
    return max(reports[each].end.high_watermark for each in partition.last_eligible if each in reports)
