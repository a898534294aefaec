"""The original of a dead letter without a copy is never confused with another record."""

import asyncio

import pytest

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from cluster.ids import format_uuid
from cluster.records.record import NewRecord, build_batch
from tests.unit.client.fake_cluster import FakeCluster
from tools.replay.dead_letters import dead_letter_of
from tools.replay.originals import NoOriginal, with_original

GIVEN_UP_MS = 1_700_000_000_000
AHEAD_MS = GIVEN_UP_MS + 1
NO_LOG = {"cluster.id": "", "topic.id": "", "leader.epoch": ""}


@pytest.mark.parametrize(
    ("written_ms", "changes", "outcome"),
    [
        pytest.param(AHEAD_MS, {}, "job", id="the producer's clock was ahead"),
        pytest.param(GIVEN_UP_MS, {"leader.epoch": "4"}, "job", id="a later leader gave the record up"),
        pytest.param(GIVEN_UP_MS, {"leader.epoch": "2"}, "used its offset again", id="the log lost its end"),
        pytest.param(GIVEN_UP_MS, {"topic.id": "other"}, "created after", id="the topic was created again"),
        pytest.param(GIVEN_UP_MS, {"topic.id": "other", "cluster.id": "other"}, "job", id="on a mirror"),
        pytest.param(GIVEN_UP_MS, NO_LOG, "job", id="written by Apache Kafka"),
        pytest.param(AHEAD_MS, NO_LOG, "clock was ahead, or it is another record", id="which leaves a doubt"),
        (GIVEN_UP_MS, {"offset": "1"}, "no longer exists"),
        (GIVEN_UP_MS, {"partition": "1"}, "no longer exists"),
    ],
)
def test_only_the_record_that_was_given_up_is_returned(written_ms, changes, outcome):
    async def main():
        async with FakeCluster() as fake, Consumer(bootstrap_servers=fake.bootstrap_servers) as consumer:
            topic = fake.add_topic("jobs")
            topic.logs[0].leader_epoch = 3
            topic.logs[0].append(build_batch([NewRecord(None, b"job", written_ms, ())]))
            texts = {"topic": "jobs", "partition": "0", "offset": "0", "cluster.id": "fake", "leader.epoch": "3"}
            texts |= {"topic.id": format_uuid(topic.topic_id)} | changes
            headers = tuple((f"__dlq.errors.{name}", text.encode()) for name, text in texts.items())
            record = ConsumerRecord("dlq", 0, 0, GIVEN_UP_MS, None, None, None, headers, 0)
            return await with_original(consumer, record, dead_letter_of(record), "fake", 30_000)

    if outcome == "job":
        assert asyncio.run(main()).value == b"job"
    else:
        with pytest.raises(NoOriginal, match=outcome):
            asyncio.run(main())
