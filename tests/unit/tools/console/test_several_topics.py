"""A search in several topics counts all matches, and lists the oldest."""

import asyncio

import pytest

from cluster.errors import KafkaError
from cluster.records.record import NewRecord, build_batch
from tests.unit.tools.console.scanning import console
from tools.console import scans, summaries
from tools.http.arguments import BadRequest


def test_the_oldest_matches_of_all_topics_are_listed_and_all_are_counted(monkeypatch):
    monkeypatch.setattr(summaries, "_ROWS_SHOWN", 3)
    monkeypatch.setattr(scans, "STEP_S", 0)

    async def main():
        async with console() as (fake, scan):
            for name, times_ms in ("orders", (50, 10, 40)), ("bills", (20, 60, 30)), ("mails", ()), ("other", (1,)):
                topic = fake.add_topic(name, 2)
                for number, time_ms in enumerate(times_ms):
                    records = [NewRecord(timestamp=time_ms, key=key, value=b"") for key in (b"7", b"70")]
                    topic.logs[number % 2].append(build_batch(records))
            search = {"topics": "orders, bills mails,orders", "exact_key": "7"}
            return await scan("records/find", **search), await scan("records/count", **search, path="@.topic")

    found, counted = asyncio.run(main())
    listed = [step["records"] for step in found if step["records"] is not None][-1]
    assert [(it["topic"], it["timestamp"]) for it in listed] == [("orders", 10), ("bills", 20), ("bills", 30)]
    assert found[-1]["topics"] == [("orders", 3), ("bills", 3), ("mails", 0)]
    assert found[-1]["progress"] == "read 12 records"
    assert sorted(counted[-1]["rows"]) == [("bills", 3), ("orders", 3)]


@pytest.mark.parametrize(
    ("topics", "message"), [("orders, bils", "bils"), (",", "1 to 100"), (",".join(map(str, range(101))), "1 to 100")]
)
def test_a_wrong_list_of_topics_is_refused(topics, message):
    async def main():
        async with console() as (fake, scan):
            fake.add_topic("orders")
            with pytest.raises((BadRequest, KafkaError), match=message):
                await scan("records/find", topics=topics)

    asyncio.run(main())


def test_a_partition_without_a_leader_is_named_and_left_out():
    async def main():
        async with console() as (fake, scan):
            for log in *fake.add_topic("orders").logs, *(bills := fake.add_topic("bills", 2)).logs:
                log.append(build_batch([NewRecord(timestamp=1, key=b"7", value=b"")]))
            bills.logs[1].leader = -1
            fake.add_topic("mails", leader=-1)
            with pytest.raises(BadRequest, match="mails in partition 0 cannot be read"):
                await scan("records/find", topics="mails")
            return await scan("records/find", topics="orders, bills")

    found = asyncio.run(main())[-1]
    assert found["topics"] == [("orders", 1), ("bills", 1)]
    assert found["notes"] == ["the records of bills in partition 1 cannot be read, because there is no leader"]
