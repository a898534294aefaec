"""If no broker responds, a call fails at its own timeout, and for each partition that it was given."""

import asyncio

import pytest

from client import Admin, Consumer
from client.offsets import LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

PARTITIONS = [TopicPartition("orders", 0), TopicPartition("orders", 1)]
ZEROS = dict.fromkeys(PARTITIONS, 0)


def call_silent_cluster(client_class, method, *arguments):
    async def main():
        writers = []
        async with await asyncio.start_server(lambda _, writer: writers.append(writer), "127.0.0.1", 0) as server:
            try:
                async with client_class(bootstrap_servers=f"127.0.0.1:{server.sockets[0].getsockname()[1]}") as client:
                    return await getattr(client, method)(*arguments, timeout_ms=50)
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


def test_opening_does_not_wait_for_the_longer_timeout_of_a_connection():
    with pytest.raises(KafkaError, match="no broker has responded within 50 ms"):
        call_silent_cluster(Admin, "open")
