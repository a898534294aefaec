"""A call for several partitions has a result or an error for each, also if no broker responds."""

import asyncio

import pytest

from client import Admin, Consumer
from client.offsets import LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

PARTITIONS = [TopicPartition("orders", 0), TopicPartition("orders", 1)]
ZEROS = dict.fromkeys(PARTITIONS, 0)


def call_silent_cluster(client_class, method, argument):
    async def main():
        writers = []
        async with await asyncio.start_server(lambda _, writer: writers.append(writer), "127.0.0.1", 0) as server:
            try:
                async with client_class(bootstrap_servers=f"127.0.0.1:{server.sockets[0].getsockname()[1]}") as client:
                    return await getattr(client, method)(argument, timeout_ms=50)
            finally:
                for writer in writers:
                    writer.close()

    return asyncio.run(main())


@pytest.mark.parametrize(
    ("method", "argument"),
    [("beginning_offsets", PARTITIONS), ("end_offsets", PARTITIONS), ("offsets_for_times", ZEROS)],
)
def test_a_consumer_raises(method, argument):
    with pytest.raises(KafkaError, match="REQUEST_TIMED_OUT"):
        call_silent_cluster(Consumer, method, argument)


@pytest.mark.parametrize(
    ("method", "argument"),
    [
        ("list_offsets", dict.fromkeys(PARTITIONS, LATEST)),
        ("describe_producers", PARTITIONS),
        ("delete_records", ZEROS),
    ],
)
def test_an_admin_returns_an_error_for_each_partition(method, argument):
    results = call_silent_cluster(Admin, method, argument)
    assert {key: error.code for key, error in results.items()} == dict.fromkeys(PARTITIONS, ErrorCode.REQUEST_TIMED_OUT)
