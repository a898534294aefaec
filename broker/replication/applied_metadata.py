"""The metadata that the replicas of this broker have applied. Only `ReplicaManager.on_image` changes it."""

from cluster.ids import Endpoint
from cluster.metadata.image import MetadataImage


class AppliedMetadata:
    def __init__(self, broker_id: int) -> None:
        self.broker_id = broker_id
        self.image = MetadataImage()

    def broker_epoch(self) -> int:
        """Return this broker's epoch, or -1 before its first registration."""
        broker = self.image.brokers.get(self.broker_id)
        return -1 if broker is None else broker.broker_epoch

    def endpoint_of(self, broker_id: int) -> Endpoint | None:
        broker = self.image.brokers.get(broker_id)
        return None if broker is None else broker.node_endpoint
