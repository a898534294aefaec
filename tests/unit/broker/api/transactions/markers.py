"""Builds the requests that write transaction markers."""

from cluster.wire.messages.transactions import WritableTxnMarker, WritableTxnMarkerTopic


def marker(
    producer_id: int, *partitions: int, topic: str = "t", epoch: int = 1, version: int = 2, coordinator: int = 4
):
    return WritableTxnMarker(
        producer_id=producer_id,
        producer_epoch=epoch,
        transaction_result=producer_id != 8,
        topics=[WritableTxnMarkerTopic(name=topic, partition_indexes=partitions)],
        coordinator_epoch=coordinator,
        transaction_version=version,
    )
