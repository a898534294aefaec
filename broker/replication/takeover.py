"""What a leader does to a log whose records came from elsewhere: an import, the object store or a mirror's source."""

from functools import partial

from broker.log.deletion import delete, reasons
from broker.log.files import waiting
from broker.log.partition_log import PartitionLog
from broker.replication import imported_start
from broker.replication.config import ReplicationConfig
from broker.replication.tiers import Tiers
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import PartitionImage


def prepare_log(log: PartitionLog, tiers: Tiers, image: PartitionImage, config: ReplicationConfig) -> None:
    """Make a log fit to begin the leader epoch of `image`. Blocks."""
    if log.unconfirmed_start_offset:
        imported_start.on_leading(log, image)
    if (remote := tiers.remote) is not None:
        # The uploaded records were committed, whatever this replica has lost or missed.
        if not tiers.continues_remote():
            waiting(partial(delete.all_records, log, remote.end_offset, reasons.ContradictsStore(remote)))
        log.on_high_watermark(max(log.high_watermark, remote.end_offset))
        adopt_remote_start(log, tiers)
    log.start_epoch(image.leader_epoch)
    forget_mirrored_producers(log, config)


def adopt_remote_start(log: PartitionLog, tiers: Tiers) -> bool:
    """Delete what the controllers have deleted from both tiers. Return whether the log start offset has moved."""
    if (remote := tiers.remote) is None:
        return False
    return delete.before(log, min(remote.start_offset, log.high_watermark), reasons.DeletedFromBothTiers(remote))


def forget_mirrored_producers(log: PartitionLog, config: ReplicationConfig) -> None:
    """Call this whenever a leader gets a producer state from a replay, and at the switch of a mirror."""
    switch, number = config.mirror_switch, log.partition.partition
    if switch is not None and number < len(switch.end_offsets):
        log.producers.forget_copied(switch.end_offsets[number], switch.next_producer_id)


def read_only_error(topic: str) -> KafkaError:
    return KafkaError(
        ErrorCode.POLICY_VIOLATION,
        f"{topic} is a read-only mirrored topic until `blumfeld mirror --switch`",
    )
