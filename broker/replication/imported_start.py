"""Settles a log start offset that the importer has read from a single file without a checksum.

A follower forgets such a claim, and takes its leader's start. A leader applies the claim as far as the files of a
follower confirm it, or at once if it is the only replica. Call these functions only for a log that has a claim.
"""

from functools import partial

from broker.log.deletion import delete
from broker.log.deletion.reasons import ConfirmedByFollower, ImportedStart
from broker.log.files import waiting
from broker.log.partition_log import PartitionLog
from broker.replication.roles import LeaderRole
from cluster.metadata.image import PartitionImage


def on_leading(log: PartitionLog, image: PartitionImage) -> None:
    if image.is_tiered:
        # The controller has the log start offset of a tiered partition.
        forget(log)
    elif len(image.replicas) > 1:
        # The claim cannot be about records that are appended from now on.
        log.limit_unconfirmed_start(log.log_end_offset)
    else:
        trust(log)


def trust(log: PartitionLog) -> None:
    """Apply the claim, and rescue the records below it. Blocks."""
    if (offset := log.unconfirmed_start_offset) > log.log_end_offset:
        waiting(partial(delete.all_records, log, offset, ImportedStart()))
    else:
        delete.before(log, offset, ImportedStart())
    forget(log)


def compare(log: PartitionLog, role: LeaderRole, follower: int, claimed_start_offset: int) -> bool:
    """Apply a leader's claim as far as a follower's agrees with it. Return whether the log start offset has moved."""
    offset = min(log.unconfirmed_start_offset, claimed_start_offset, log.log_end_offset)
    has_moved = delete.before(log, offset, ConfirmedByFollower(claimed_start_offset))
    role.start_compared_with |= {follower}
    if offset == log.unconfirmed_start_offset or role.followers.keys() <= role.start_compared_with:
        forget(log)
    return has_moved


def forget(log: PartitionLog) -> None:
    log.limit_unconfirmed_start(0)
