"""Describes a tiered partition for operators. No I/O."""

from typing import NamedTuple

from broker.maintenance.repair.ranges import offsets_text
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from broker.tiering.policy import bytes_between
from broker.tiering.service import Tiering
from cluster.config.store import URL_KEY


class TierStatus(NamedTuple):
    local_start_offset: int
    #: The first offset that is not uploaded.
    remote_end_offset: int
    remote_bytes: int
    #: About the bytes that are not uploaded, and those among them whose upload is due, or waits for a transaction.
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
            + _origin_note(name, remote.uploaded.manifest)
            for offsets, name, reason in tiering.cache.damage()
            if offsets.key == partition.key and offsets.next_offset > start_offset
        )
        due_offset, problems = leader.backlog_end(), [*dict.fromkeys(unreadable), *leader.problems()]
    end_offset = max(remote.end_offset, start_offset)
    return TierStatus(
        local_start_offset=log.log_start_offset,
        remote_end_offset=end_offset,
        remote_bytes=remote.uploaded.size_bytes,
        pending_bytes=bytes_between(log, end_offset, log.log_end_offset),
        due_bytes=bytes_between(log, end_offset, due_offset),
        problems=problems,
    )


def _origin_note(name: str, manifest: str) -> str:
    """Explain an object that belongs to another cluster than the partition's manifest does."""
    owner = name.partition("/")[0]
    if manifest.startswith(f"{owner}/"):
        return ""
    return (
        f"; these records were restored from cluster {owner}, which may have deleted them since, by retention or on "
        "request: `blumfeld topic delete-records` gives them up here too"
    )
