"""A call for the partitions of several leaders."""

import asyncio

import pytest

from client.admin.admin import Admin
from client.offsets import LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tests.unit.client.fake_cluster import FakeCluster


@pytest.mark.long
@pytest.mark.parametrize("call", ["list_offsets", "delete_records"])
def test_a_leader_that_never_responds_fails_only_its_own_partitions(call):
    async def main():
        async with FakeCluster(3) as fake, Admin({"bootstrap.servers": fake.bootstrap_servers}) as admin:
            fake.add_topic("orders", 3)
            fake.brokers[2].is_paused = True
            wanted = {TopicPartition("orders", number): LATEST for number in range(4)}
            return await getattr(admin, call)(wanted, timeout_ms=2000)

    codes = [each.code if isinstance(each, KafkaError) else None for each in asyncio.run(main()).values()]
    assert codes == [None, ErrorCode.REQUEST_TIMED_OUT, None, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
