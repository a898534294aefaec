"""Remember the automatic moves that an operator has cancelled, so that they do not start again. No I/O.

Such a partition stays where it is until its replicas change, or one of its brokers or the move's target starts, stops
or is drained. So a cancellation never keeps a broker that fails later from being replaced.

Every controller follows the log for this, also while it is not active. Snapshots do not have the cancellations.
"""

from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.balancing import DRAINED_BROKERS, listed_brokers
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import MetadataEntry, PartitionChangeRecord
from controller.balancing.automatic_moves import CAUSE
from controller.replica_sets import original_replicas


class CancelledMoves:
    """`on_image` gets every image. `on_entry` then gets the entry that has led to that image, if there is one."""

    def __init__(self) -> None:
        self._image = self._before = MetadataImage()
        #: The replicas that each partition had during its move, including the target.
        self._brokers: dict[TopicIdPartition, tuple[int, ...]] = {}

    def on_entry(self, entry: MetadataEntry) -> None:
        for each in entry.records:
            if isinstance(change := each.record, PartitionChangeRecord) and change.replicas is not None:
                key = TopicIdPartition(change.topic_id, change.partition)
                self._brokers.pop(key, None)
                old = self._before.partition(*key)
                if (
                    old is not None
                    and old.is_automatic_move
                    and set(change.replicas) == set(original_replicas(old))
                    and not each.cause.event.startswith(CAUSE)
                    # An operator who gives up on a lost or drained target wants another target.
                    and old.adding_replicas[0] in _serving_epochs(self._image)
                ):
                    self._brokers[key] = old.replicas

    def on_image(self, image: MetadataImage) -> None:
        self._before, self._image = self._image, image
        if self._brokers:
            changed = {each for each, _ in _serving_epochs(image).items() ^ _serving_epochs(self._before).items()}
            self._brokers = {
                key: brokers
                for key, brokers in self._brokers.items()
                if key.topic_id in image.topics and changed.isdisjoint(brokers)
            }

    def partitions(self) -> frozenset[TopicPartition]:
        return frozenset(TopicPartition(self._image.topics[key.topic_id].name, key.partition) for key in self._brokers)


def _serving_epochs(image: MetadataImage) -> dict[int, int]:
    """Return the epoch of each broker that is in service and not drained."""
    drained = listed_brokers(image, DRAINED_BROKERS)
    return {each: it.broker_epoch for each, it in image.brokers.items() if it.active and each not in drained}
