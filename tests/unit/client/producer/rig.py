"""Runs a producer against a fake cluster."""

import asyncio
from collections.abc import Awaitable, Callable

from client.config import Setting, producer_config
from client.network.client import Cluster
from client.producer.producer import Producer
from cluster.seams import Clock
from cluster.wire.messages.produce import (
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceResponse,
)
from cluster.wire.schema import Api
from tests.unit.client.fake_cluster import Answer, FakeBroker, FakeCluster

VALUES = [b"%04d" % number * 250 for number in range(1500)]


def run(
    scenario: Callable[[FakeCluster, Producer], Awaitable[None]],
    *,
    brokers: int = 3,
    versions: dict[Api, range] | None = None,
    clock: Clock | None = None,
    value_serializer=None,
    **settings: Setting,
) -> None:
    async def main() -> None:
        async with FakeCluster(brokers, versions) as fake, asyncio.timeout(10):
            defaults: dict[str, Setting] = {"linger.ms": 0, "retry.backoff.ms": 1, "retry.backoff.max.ms": 2}
            given = {name.replace("_", "."): value for name, value in settings.items()}
            config = {"bootstrap.servers": fake.bootstrap_servers} | defaults | given
            cluster = Cluster(producer_config(config), auto_create=True, clock=clock)
            async with Producer(config, cluster=cluster, value_serializer=value_serializer) as producer:
                await scenario(fake, producer)

    asyncio.run(main())


def refusal(code: int, **fields: object) -> Answer:
    """Return a handler that rejects every batch of a request with `code`."""

    def answer(broker: FakeBroker, request: ProduceRequest) -> ProduceResponse:
        return ProduceResponse(
            responses=[
                TopicProduceResponse(
                    name=data.name,
                    topic_id=data.topic_id,
                    partition_responses=[
                        PartitionProduceResponse(index=part.index, error_code=code, base_offset=-1, **fields)  # type: ignore[arg-type]
                        for part in data.partition_data
                    ],
                )
                for data in request.topic_data
            ]
        )

    return answer


def values(fake: FakeCluster, topic: str = "orders", partition: int = 0) -> list[bytes | None]:
    return [value for _, value in fake.topics[topic].logs[partition].records()]


def sizes(request):
    return [len(part.records) for data in request.topic_data for part in data.partition_data]
