"""What the replicas of a broker know about full disks, and which logs may still grow on those.

An open transaction holds back the uploads of a tiered partition, and so the eviction that would free the disks. The
records that end the transaction may therefore use half of the released reserve. Those are the coordinator's records,
the marker, and the batches before the marker that a follower still lacks.
"""

from broker.log.partition_log import PartitionLog
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.storage import FREE_BYTES_MIN


class FullDisks:
    __slots__ = ("brokers", "includes_own", "spared_bytes")

    def __init__(self) -> None:
        #: The unfenced brokers whose disks are full according to the metadata.
        self.brokers: frozenset[int] = frozenset()
        #: Whether this process has found its own disk full.
        self.includes_own = False
        #: What an append to the full disk must leave free, for the controller and for compaction.
        self.spared_bytes = FREE_BYTES_MIN

    def on_image(self, image: MetadataImage) -> None:
        self.brokers = frozenset(
            [each.broker_id for each in image.brokers.values() if each.is_disk_full and not each.fenced]
        )

    def counted(self, topic: str, image: PartitionImage) -> tuple[int, ...]:
        """Return the replicas outside the ISR whose acknowledgements may yet commit the end of a transaction."""
        if not self.brokers or not (topic == TRANSACTION_STATE or image.is_tiered):
            return ()
        return tuple([each for each in image.last_eligible if each in self.brokers])

    def may_append(self, log: PartitionLog, image: PartitionImage | None, size: int) -> bool:
        """Return whether `size` bytes may be appended although this broker's disk is full. Raises OSError."""
        if image is None or not may_use_reserve(log, image):
            return False
        return log.files.disk.free_bytes() - size >= self.spared_bytes


def may_use_reserve(log: PartitionLog, image: PartitionImage) -> bool:
    """Return whether the log is the transaction coordinator's, or an open transaction holds back its uploads."""
    if log.partition.topic == TRANSACTION_STATE:
        return True
    return image.is_tiered and log.last_stable_offset(log.high_watermark) < log.high_watermark
