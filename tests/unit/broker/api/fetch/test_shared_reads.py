"""Consumers of the same records share a read, and each still gets what a read of its own would return."""

import asyncio

import pytest

from broker.api.fetch.shared_reads import KEPT_BYTES_MAX, KEPT_MS_MAX
from broker.log.files import waiting as blocking
from broker.log.read.reader import SENDFILE_SIZE_MIN
from cluster.errors import ErrorCode
from cluster.host.disk import HostFile
from tests.unit.broker.api.fetch.rig import SIZE, broker_with, fetch_request, offsets, partitions_of, put
from tests.unit.broker.api.rig import WALL_MS, batch, turn
from tests.unit.broker.network.wire_rig import on_loop

LARGE = "v" * SENDFILE_SIZE_MIN


@pytest.fixture
def reads(monkeypatch):
    """The positions of all reads of a file."""
    positions, pread = [], HostFile.pread
    monkeypatch.setattr(HostFile, "pread", lambda file, length, at: positions.append(at) or pread(file, length, at))
    return positions


def fetched(broker, offset=0, **fields):
    (data,) = partitions_of(broker.ask(fetch_request(offset, **fields), 12))
    return data.error_code or offsets(data)


def corrupt(broker):
    segment = broker.replicas.partition("t", 0).log.segments.active
    segment.file.pwrite((b"?",), segment.size - 2)


@pytest.mark.parametrize("value", ["v", LARGE], ids=["small", "large"])
@on_loop
async def test_fetches_that_wake_together_read_once(tmp_path, reads, value):
    broker = broker_with(tmp_path)
    waiting = [broker.ask_later(fetch_request(0, max_wait_ms=500), 12) for _ in range(5)]
    put(broker, value)
    await turn()
    assert [offsets(partitions_of(each.response)[0]) for each in waiting] == [[0]] * 5
    assert reads == [0]


@on_loop
async def test_corrupt_records_reach_none_of_the_fetches_that_wake_together(tmp_path):
    broker = broker_with(tmp_path)
    waiting = [broker.ask_later(fetch_request(0, max_wait_ms=500), 12) for _ in range(2)]
    put(broker, LARGE)
    corrupt(broker)
    await turn()
    assert [partitions_of(each.response)[0].error_code for each in waiting] == [ErrorCode.KAFKA_STORAGE_ERROR] * 2


@on_loop
async def test_records_that_stay_in_their_file_are_verified_again_for_a_later_fetch(tmp_path):
    broker = broker_with(tmp_path)
    waiting = broker.ask_later(fetch_request(0, max_wait_ms=500), 12)
    put(broker, LARGE)
    await turn()
    assert offsets(partitions_of(waiting.response)[0]) == [0]
    corrupt(broker)
    assert fetched(broker) == ErrorCode.KAFKA_STORAGE_ERROR


def test_small_records_are_kept_for_a_moment(tmp_path, reads):
    broker = broker_with(tmp_path)
    put(broker, "a")
    for count in (1, 2):
        assert (fetched(broker), fetched(broker), len(reads)) == ([0], [0], count)
        broker.clock.advance(KEPT_MS_MAX)


def test_the_kept_records_have_a_size_limit(tmp_path, reads):
    value = "v" * (SENDFILE_SIZE_MIN - 100)
    fitting = KEPT_BYTES_MAX // len(batch(value))
    broker = broker_with(tmp_path, partitions=fitting + 1)
    for number in range(fitting + 1):
        put(broker, value, partition=number)
    for count in (fitting + 1, fitting + 2):
        broker.ask(fetch_request(*[0] * (fitting + 1), max_bytes=2 * KEPT_BYTES_MAX), 12)
        assert len(reads) == count


def test_each_fetch_keeps_its_own_limits(tmp_path):
    broker = broker_with(tmp_path)
    put(broker, "a", "b")
    assert [fetched(broker, partition_max_bytes=size) for size in (SIZE, 9 * SIZE, SIZE)] == [[0], [0, 1], [0]]
    put(broker, "c")
    assert fetched(broker) == [0, 1, 2]


def test_deleted_records_are_not_served_from_an_earlier_read(tmp_path):
    broker = broker_with(tmp_path)
    put(broker, "a", "b")
    assert fetched(broker) == [0, 1]
    broker.replicas.partition("t", 0).delete_records(1)
    assert fetched(broker) == ErrorCode.OFFSET_OUT_OF_RANGE


def test_truncated_records_are_not_served_from_an_earlier_read(tmp_path):
    broker = broker_with(tmp_path)
    put(broker, "old")
    assert fetched(broker) == [0]
    log = broker.replicas.partition("t", 0).log
    blocking(lambda: log.truncate_to(0))
    log.append_as_leader(batch("new"), 5, WALL_MS)
    log.on_high_watermark(1)
    assert b"new" in partitions_of(broker.ask(fetch_request(0), 12))[0].records[0]


@on_loop
async def test_a_fetch_that_fails_unexpectedly_does_not_hold_up_those_that_woke_with_it(tmp_path):
    broker, reported, error = broker_with(tmp_path), [], ValueError("the response cannot be encoded")
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reported.append(context["exception"]))
    first, failing, last = (broker.ask_later(fetch_request(0, max_wait_ms=500), 12) for _ in range(3))

    def fail(_response):
        raise error

    failing.later.deliver_to(fail)
    put(broker, "a")
    await turn()
    assert [offsets(partitions_of(each.response)[0]) for each in (first, last)] == [[0]] * 2
    assert reported == [error]
