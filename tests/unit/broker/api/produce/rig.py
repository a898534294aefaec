"""Brokers that lead a partition, and produce requests for it."""

from pathlib import Path
from typing import Any

from broker.log.config import LogConfig
from cluster.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image


def one(records: bytes | bytearray | None, *, acks: int = 1, topic: str = "t", partition: int = 0) -> ProduceRequest:
    data = PartitionProduceData(index=partition, records=None if records is None else memoryview(records))
    return ProduceRequest(acks=acks, timeout_ms=1000, topic_data=[TopicProduceData(name=topic, partition_data=[data])])


def only(response: ProduceResponse) -> PartitionProduceResponse:
    (topic,) = response.responses
    (partition,) = topic.partition_responses
    return partition


def alone(directory: Path, config: LogConfig | None = None, **settings: Any) -> Broker:
    """Return a broker that leads t-0 and is its only replica."""
    broker = Broker(directory, cluster_image({"t": [partition_image(replicas=(1,))]}))
    broker.replicas.add("t", 0, config, **settings)
    return broker


def replicated(directory: Path, *, min_isr: int = 1, isr: tuple[int, ...] = (1, 2, 3)) -> Broker:
    """Return a broker that leads t-0 and t-1, with followers."""
    broker = Broker(directory, cluster_image({"t": [partition_image(isr=isr), partition_image(isr=isr)]}))
    for number in (0, 1):
        broker.replicas.add("t", number, min_isr=min_isr)
    return broker
