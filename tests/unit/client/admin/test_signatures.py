"""The admin client refuses arguments of a wrong type before it sends a request."""

import asyncio

import pytest

from client import Admin, NewTopic, TopicPartition
from tests.unit.client.fake_cluster import FakeCluster


def run(scenario):
    async def main():
        async with FakeCluster() as fake, Admin(bootstrap_servers=fake.bootstrap_servers) as admin:
            fake.add_topic("o")
            await scenario(fake, admin)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("method", "arguments", "message"),
    [
        ("delete_topics", ["o"], r"names must be Collection\[str\], not str"),
        ("describe_topics", [[1]], r"not list\[int\]"),
        ("create_topic", ["o"], "must be NewTopic"),
        ("create_topics", [NewTopic(name="o")], "not NewTopic"),
        ("create_partitions", ["o", "3"], "must be int"),
        ("delete_records", [{TopicPartition("o", 0): "1"}], r"not dict\[TopicPartition, str\]"),
        ("delete_records", [{("o", "0"): 1}], r"before must be Mapping\[TopicPartition, int\]"),
        ("describe_producers", [TopicPartition("o", 0)], "partitions must be"),
        ("list_share_group_offsets", [None], "group_id must be str"),
    ],
)
def test_a_wrong_argument_is_named_and_nothing_is_sent(method, arguments, message):
    async def scenario(fake, admin):
        with pytest.raises(TypeError, match=message):
            await getattr(admin, method)(*arguments)
        assert fake.requests == []
        assert await admin.delete_topics(["o"]) == {"o": None}

    run(scenario)


def test_a_plain_tuple_is_taken_as_a_partition_and_a_generator_as_a_list():
    async def scenario(fake, admin):
        assert (await admin.list_offsets({("o", 0): -1}))[TopicPartition("o", 0)].offset == 0
        assert await admin.delete_topics(name for name in ["o"]) == {"o": None}

    run(scenario)


@pytest.mark.parametrize("wrong", [{"name": 3}, {"partitions": "3"}, {"configs": {"retention.ms": 5}}])
def test_a_wrong_field_of_a_new_topic_is_named(wrong):
    with pytest.raises(TypeError, match=f"NewTopic.{next(iter(wrong))} must be"):
        NewTopic(**{"name": "orders", **wrong})
