"""What most request handlers need from the replicas of this broker. `ReplicaManager` implements it."""

from typing import Protocol

from broker.replication.partition import Partition
from cluster.ids import Uuid


class ReplicaLookup(Protocol):
    def partition(self, topic: str, number: int) -> Partition:
        """Raises KafkaError if the partition is unknown, not on this broker, or offline."""
        ...

    def partition_by_id(self, topic_id: Uuid, number: int) -> Partition:
        """Like `partition`. Raises UNKNOWN_TOPIC_ID if no topic has the id."""
        ...

    def on_storage_error(self, error: OSError) -> None:
        """Report that the disk failed while a log was read."""
        ...
