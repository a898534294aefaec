"""A table has the newest value of each key of its topic, or says why it may not."""

import asyncio
import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client import ClientError, ConsumerRecord, DeserializationError, Json, Table, TimestampType, sync
from client.consumer.decoder import RecordDecoder
from client.consumer.fetcher import FetchStatus
from client.network.outage import Outage
from client.table.contents import Contents
from client.table.freshness import Freshness
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.sync.conftest import fake as fake

QUICK = {"retry.backoff.ms": 1, "retry.backoff.max.ms": 2, "fetch.max.wait.ms": 20, "metadata.max.age.ms": 20}


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    monkeypatch.setattr("client.table.table._FOLLOWING_POLL_MS", 20)
    monkeypatch.setattr("client.table.table._NEW_TOPIC_MS", 100)


def write(log, timestamp=1000, **values):
    for key, value in values.items():
        log.append(build_batch([NewRecord(key.encode(), value and value.encode(), timestamp)]))


def settings(fake):
    return QUICK | {"bootstrap.servers": fake.bootstrap_servers}


def run(scenario):
    async def main():
        async with FakeCluster(2) as fake, asyncio.timeout(60):
            await scenario(fake, fake.add_topic("prices", 2).logs)

    asyncio.run(main())


async def until(condition):
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.005)


def test_it_opens_with_all_partitions_and_follows_values_and_tombstones():
    async def scenario(fake, logs):
        write(logs[0], tea="1", cake="2", empty="")
        write(logs[0], tea="3", cake=None)
        write(logs[1], milk="4")
        logs[1].append(build_batch([NewRecord(None, b"no key", 1000)]))
        of_a_worker = {"group_id": "totals", "auto_offset_reset": "latest", "acknowledgement.mode": "explicit"}
        table = Table(settings(fake) | of_a_worker, "prices")
        with pytest.raises(RuntimeError, match="not open"):
            len(table)
        async with table:
            assert table == {b"tea": b"3", b"milk": b"4", b"empty": b""}
            assert (table["tea"], "tea" in table, table.get("cake"), table.trouble) == (b"3", True, None, None)
            before = table.items()
            write(logs[1], milk=None, jam="5")
            await until(lambda: "jam" in table)
            assert "milk" not in table
            assert dict(before)[b"milk"] == b"4"
        assert not fake.groups.groups
        assert "not open" in str(table.trouble)
        with pytest.raises(ValueError, match="the table is closed"):
            table.get("tea")

    run(scenario)


@pytest.mark.long
def test_it_does_not_open_without_the_records_behind_an_open_transaction():
    async def scenario(fake, logs):
        write(logs[0], tea="1", cake="2")
        logs[0].last_stable = 1
        table = Table(settings(fake), "prices")
        with pytest.raises(ClientError, match="open transaction"):
            await table.open(timeout_ms=1000)
        logs[0].last_stable = None
        async with table:
            assert len(table) == 2

    run(scenario)


def test_it_opens_although_compaction_removes_records_that_it_is_about_to_load():
    async def scenario(fake, logs):
        write(logs[0], tea="1", cake="2")
        write(logs[0], tea="3", cake="4")
        logs[0].last_stable = 1
        table = Table(settings(fake), "prices")
        opening = asyncio.create_task(table.open())
        await until(lambda: any(each.position for each in table._consumer.reader.fetcher.statuses().values()))
        logs[0].start, logs[0].last_stable = 2, None
        await opening
        async with table:
            assert table == {b"tea": b"3", b"cake": b"4"}

    run(scenario)


def test_a_missing_topic_is_an_error_and_is_not_created():
    async def scenario(fake, _logs):
        fake.auto_create = True
        with pytest.raises(ClientError, match="UNKNOWN_TOPIC_OR_PARTITION prizes"):
            await Table(settings(fake), "prizes", allow_auto_create_topics=True).__aenter__()
        assert list(fake.topics) == ["prices"]

    run(scenario)


def test_only_the_key_with_an_undecodable_newest_value_raises():
    async def scenario(fake, logs):
        write(logs[0], tea="1", cake="{", milk="2")
        write(logs[0], tea="{", cake="3")
        async with Table(settings(fake), "prices", value_deserializer=Json()) as table:
            assert (table["cake"], table["milk"], "tea" in table, len(table)) == (3, 2, True, 3)
            with pytest.raises(DeserializationError, match="prices/0 at offset 3"):
                table.get("tea")
            write(logs[0], tea=None)
            await until(lambda: "tea" not in table)

    run(scenario)


def test_an_undecodable_key_is_trouble_until_it_is_deleted(caplog):
    async def scenario(fake, logs):
        write(logs[0], **{"1": "a", "01": "b", "x": "c"})
        async with Table(settings(fake), "prices", key_deserializer=int) as table:
            assert table == {1: b"b"}
            assert "the key cannot be deserialized" in str(table.trouble)
            write(logs[0], x=None)
            await until(lambda: table.trouble is None)
        with pytest.raises(TypeError, match="hashable key, such as a tuple, not list"):
            await Table(settings(fake), "prices", key_deserializer=list).__aenter__()

    run(scenario)
    assert "the table leaves out a record" in caplog.text


def test_no_record_is_lost_while_the_deserializer_of_keys_has_an_outage():
    def decode(key):
        if is_down:
            raise ConnectionError("the registry is down")
        return key.decode()

    async def scenario(fake, logs):
        nonlocal is_down
        async with Table(settings(fake), "prices", key_deserializer=decode) as table:
            is_down = True
            write(logs[0], tea="1")
            await until(lambda: "the registry is down" in str(table.trouble))
            is_down = False
            await until(lambda: table.trouble is None)
            assert table == {"tea": b"1"}

    is_down = False
    run(scenario)


def test_it_follows_new_partitions_to_which_keys_move():
    async def scenario(fake, logs):
        write(logs[0], tea="1", cake="2")
        async with Table(settings(fake), "prices") as table:
            logs.append(fake.add_topic("other").logs[0])
            write(logs[2], 2000, cake=None, tea="3")
            await until(lambda: table == {b"tea": b"3"})
        async with Table(settings(fake), "prices") as reopened:
            assert reopened == {b"tea": b"3"}

    run(scenario)


@pytest.mark.parametrize("partitions", [1, 3])
def test_a_recreated_topic_replaces_all_keys_at_once(partitions):
    async def scenario(fake, logs):
        fake.auto_create = True
        write(logs[0], tea="1")
        write(logs[1], cake="2")
        async with Table(settings(fake), "prices") as table:
            del fake.topics["prices"]
            await until(lambda: "UNKNOWN_TOPIC" in str(table.trouble))
            assert (len(table), list(fake.topics)) == (2, [])
            fake.add_topic("takes-the-old-id")
            write(fake.add_topic("prices", partitions).logs[-1], 1, milk="3", jam="4", salt="5")
            await until(lambda: "tea" not in table)
            assert sorted(table) == [b"jam", b"milk", b"salt"]
            await until(lambda: table.trouble is None)

    run(scenario)


def test_deleted_records_leave_a_running_table_as_they_leave_its_topic():
    async def scenario(fake, logs):
        write(logs[0], **{"1": "a", "x": "b", "2": "c"})
        write(logs[1], **{"3": "d"})
        async with Table(settings(fake), "prices", key_deserializer=int) as table:
            logs[0].start = 2
            await until(lambda: table == {2: b"c", 3: b"d"} and table.trouble is None)

    run(scenario)


def test_an_open_transaction_that_hides_records_is_trouble(monkeypatch):
    async def scenario(fake, logs):
        async with Table(settings(fake), "prices") as table:
            logs[0].last_stable = 0
            write(logs[0], tea="1")
            await until(lambda: "open transaction" in str(table.trouble))
            logs[0].last_stable = None
            await until(lambda: table == {b"tea": b"1"} and table.trouble is None)

    monkeypatch.setattr("client.table.freshness.GRACE_MS", 50)
    run(scenario)


def test_unread_records_that_an_unclean_election_removes_are_no_trouble():
    def statuses(high_watermark, now_ms):
        return {TopicPartition("prices", 0): FetchStatus(3, 0, high_watermark, now_ms, False, None, Outage())}

    freshness = Freshness("prices", Contents(RecordDecoder(None, None, ""), decodes_keys=False), 5000, 0, 0)
    for now_ms in (1000, 7000):
        freshness.on_applied(statuses(9, now_ms), now_ms)
    assert freshness.trouble is not None
    freshness.on_assigned(8000)
    for now_ms in (8000, 9000):
        freshness.on_applied(statuses(3, now_ms), now_ms)
    assert freshness.trouble is None


@pytest.mark.long
def test_a_tombstone_that_is_compacted_away_during_a_long_outage_removes_its_key(monkeypatch):
    async def scenario(fake, logs):
        write(log := logs[0], cake="1", tea="2")
        async with Table(settings(fake), "prices") as table:
            leader, log.leader = log.leader, -1
            await until(lambda: table.trouble is not None)
            write(log, tea=None, jam="3")
            del log.batches[1:3]
            log.leader = leader
            await until(lambda: table == {b"cake": b"1", b"jam": b"3"} and table.trouble is None)

    monkeypatch.setattr("client.network.outage.GRACE_MS", 600)
    monkeypatch.setattr("client.table.freshness._BEHIND_MS_MAX", 500)
    run(scenario)


def test_a_tombstone_that_is_compacted_away_while_the_machine_is_suspended_removes_its_key(monkeypatch):
    async def scenario(fake, logs):
        write(log := logs[0], cake="1", tea="2")
        async with Table(settings(fake), "prices") as table:
            write(log, tea=None, jam="3")
            del log.batches[1:3]
            clock = type(table._cluster.clock)
            wall_ms = clock.wall_ms
            monkeypatch.setattr(clock, "wall_ms", lambda self: wall_ms(self) + 2 * 86_400_000)
            await until(lambda: table == {b"cake": b"1", b"jam": b"3"} and table.trouble is None)

    run(scenario)


@pytest.mark.long
def test_a_deleted_key_does_not_return_with_an_older_value_from_a_partition_that_was_offline(monkeypatch):
    async def scenario(fake, logs):
        write(logs[0], 1000, tea="1")
        async with Table(settings(fake), "prices") as table:
            write(logs[1], ready="")
            await until(lambda: "ready" in table)
            leader, logs[1].leader = logs[1].leader, -1
            write(logs[1], 2000, tea="2", jam="3")
            write(logs[0], 3000, tea=None)
            await until(lambda: "tea" not in table and table.trouble is not None)
            logs[1].leader = leader
            await until(lambda: "jam" in table)
            assert "tea" not in table

    monkeypatch.setattr("client.network.outage.GRACE_MS", 500)
    monkeypatch.setattr("client.table.freshness.GRACE_MS", 20)
    run(scenario)


@given(st.lists(st.tuples(st.integers(0, 2), st.sampled_from([b"a", b"b"]), st.sampled_from([None, b"", b"1", b"2"]))))
def test_loading_and_following_agree_in_whatever_order_the_partitions_arrive(writes):
    records = [
        ConsumerRecord("prices", partition, time, time, TimestampType.CREATE_TIME, key, value, (), 0)
        for time, (partition, key, value) in enumerate(writes)
    ]
    newest = {record.key: record for record in records}
    loaded, followed = (Contents(RecordDecoder(None, None, ""), decodes_keys=False) for _ in range(2))
    for partition in (1, 2, 0):
        loaded.load(partition, own := [record for record in records if record.partition == partition])
        followed.apply(own)
    loaded.finish_loading()
    assert loaded.records == followed.records == {key: each for key, each in newest.items() if each.value is not None}


def test_a_tombstone_is_forgotten_at_the_second_aging():
    contents = Contents(RecordDecoder(None, None, ""), decodes_keys=False)
    for offset, key in enumerate([b"a", b"b", b"b"]):
        contents.apply([ConsumerRecord("prices", 0, offset, 0, TimestampType.CREATE_TIME, key, None, (), 0)])
        contents.age_tombstones()
        assert list(contents._tombstones) == [key]


def test_the_blocking_table_is_open_at_once_and_loads_again_in_a_forked_child(fake):
    write(log := fake.topics["orders"].logs[0], tea="1")
    with pytest.raises(ClientError, match="UNKNOWN_TOPIC_OR_PARTITION"):
        sync.Table(settings(fake), "missing")
    with sync.Table(settings(fake), "orders", value_deserializer=Json()) as table:
        assert (table["tea"], table.trouble) == (1, None)
        write(log, tea="2")
        if (child := os.fork()) == 0:
            try:
                os._exit(table["tea"])
            finally:
                os._exit(99)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 2
    with pytest.raises(ValueError, match="the table is closed"):
        table["tea"]
