"""A read_committed consumer."""

from confluent_kafka import Consumer, TopicPartition


def committed_consumer(bootstrap: str, topic: str, partitions: int) -> Consumer:
    """Return a consumer that reads all partitions from the beginning."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "none",
            "enable.auto.commit": False,
            "isolation.level": "read_committed",
            "auto.offset.reset": "earliest",
        }
    )
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
    return consumer
