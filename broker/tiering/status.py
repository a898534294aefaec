"""Describes a tiered partition for operators. No I/O."""

from typing import NamedTuple

from broker.log.partition_log import PartitionLog
from broker.maintenance.repair.ranges import offsets_text
from broker.replication.partition import LeaderRole, Partition
from broker.tiering.service import Tiering
from cluster.config.store import URL_KEY


class TierStatus(NamedTuple):
    local_start_offset: int
    #: The first offset that is not uploaded.
    remote_end_offset: int
    remote_bytes: int
    #: About the bytes that are not uploaded, and those among them whose upload is due.
    pending_bytes: int
    due_bytes: int
    #: Why records cannot be read, uploaded or deleted, as sentences without the partition's name.
    problems: list[str]


def tier_status(partition: Partition, tiering: Tiering | None) -> TierStatus | None:
    """Return None unless the partition is tiered and this broker leads it. `tiering` is None without a store."""
    remote, log, start_offset = partition.tiers.remote, partition.log, partition.tiers.start_offset
    if remote is None or not isinstance(partition.role, LeaderRole):
        return None
    if tiering is None or (leader := tiering.leader_of(partition)) is None:
        due_offset, problems = log.segments.active.base_offset, [f"its leader has no {URL_KEY}"]
    else:
        unreadable = (
            f"{offsets_text(max(offsets.first_offset, start_offset), offsets.next_offset)} cannot be read: {reason}"
            for offsets, reason in tiering.cache.damage()
            if offsets.key == partition.key and offsets.next_offset > start_offset
        )
        due_offset, problems = leader.upload_end(), [*dict.fromkeys(unreadable), *leader.problems()]
    end_offset = max(remote.end_offset, start_offset)
    return TierStatus(
        local_start_offset=log.log_start_offset,
        remote_end_offset=end_offset,
        remote_bytes=remote.uploaded.size_bytes,
        pending_bytes=_bytes_between(log, end_offset, log.log_end_offset),
        due_bytes=_bytes_between(log, end_offset, due_offset),
        problems=problems,
    )


def _bytes_between(log: PartitionLog, first_offset: int, next_offset: int) -> int:
    """Estimate the size of local offsets without reading the disk."""
    size = 0
    for each in log.segments.from_offset(first_offset):
        count = min(each.next_offset, next_offset) - max(each.base_offset, first_offset)
        size += each.size * count // (each.next_offset - each.base_offset) if count > 0 else 0
    return size
