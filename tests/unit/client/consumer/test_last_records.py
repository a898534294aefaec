"""The commit rule of the default mode, and stored offsets."""

import asyncio
import pickle
import signal
from contextlib import nullcontext, suppress
from functools import partial

import pytest

from client import Consumer, RebalanceListener
from cluster.config.values import ConfigError
from tests.unit.client.consumer.rig import A, B, committed, fill, run, settings

REFUSAL = r"left early or is still running.*rewind\(\).*commit\(\).*run\(\)"


@pytest.fixture(autouse=True)
def _restored_handler():
    former = signal.getsignal(signal.SIGUSR1)
    yield
    signal.signal(signal.SIGUSR1, former)


async def read(consumer):
    assert [record.offset for record in await consumer.poll(10_000)] == [0, 1, 2]


async def stop_at(consumer, offset):
    for record in await consumer.poll(10_000):
        if record.offset == offset:
            break


async def poll_again(consumer):
    await read(consumer)
    assert await consumer.poll() == []


async def commit(consumer):
    await read(consumer)
    await consumer.commit()


async def commit_without_a_loop(consumer):
    assert (await consumer.poll(10_000))[0]
    await consumer.commit()


async def commit_a_part(consumer):
    await read(consumer)
    await consumer.commit({A: 2})


async def commit_after_a_break(consumer):
    await stop_at(consumer, 1)
    await consumer.commit()


async def commit_in_a_sorted_list(consumer):
    (records := await consumer.poll(10_000)).reverse()
    for _ in records:
        break
    await consumer.commit()


async def commit_each_record(consumer):
    for _ in await consumer.poll(10_000):
        await consumer.commit()
    await consumer.poll()


async def use_indexes(consumer):
    for offset in range(3):
        assert (await consumer.poll(10_000, max_records=1))[0].offset == offset


async def zip_after_a_loop(consumer):
    records = await consumer.poll(10_000)
    assert len(list(zip([each.offset for each in records], records, strict=False))) == 3
    await consumer.poll()


async def take_two(consumer):
    await anext(consumer), await anext(consumer)


async def iterate_until_stop(consumer):
    async for record in consumer:
        if record.offset == 1:
            consumer.stop()


async def iterate_until_break(consumer):
    async for record in consumer:
        if record.offset == 1:
            break


@pytest.mark.parametrize("end", ["block", "exception", "unsubscribe"])
@pytest.mark.parametrize(
    ("program", "offset", "warns"),
    [
        (read, 0, True),
        (poll_again, 3, False),
        (commit, 3, False),
        (commit_without_a_loop, 3, False),
        (commit_a_part, 2, True),
        (commit_after_a_break, 2, True),
        (commit_in_a_sorted_list, 0, True),
        (commit_each_record, 3, False),
        (use_indexes, 2, True),
        (zip_after_a_loop, 3, False),
        (take_two, 1, True),
        (iterate_until_stop, 2, False),
        (iterate_until_break, 1, True),
    ],
)
def test_records_count_after_a_request_or_a_commit_and_closing_warns_of_the_rest(caplog, program, offset, warns, end):
    async def scenario(fake):
        with suppress(LookupError):
            async with Consumer(settings(fake)) as consumer:
                consumer.subscribe("orders") if end == "unsubscribe" else consumer.assign([A])
                await program(consumer)
                if end == "exception":
                    raise LookupError
                if end == "unsubscribe":
                    await consumer.unsubscribe()
        assert committed(fake) == offset

    async def without_the_other_partition(fake):
        del fake.topics["orders"].logs[1]
        await scenario(fake)

    run(without_the_other_partition)
    assert ["are not committed" in line for line in caplog.messages] == [True] * warns


async def log_after_a_failure(consumer, offset):
    records = await consumer.poll(10_000)
    try:
        for record in records:
            if record.offset == offset:
                raise LookupError
    except LookupError:
        assert [each.offset for each in records] == [0, 1, 2]


async def leave_the_second_loop(consumer):
    records = await consumer.poll(10_000)
    assert len(list(records)) == 3
    for _ in records:
        break


@pytest.mark.parametrize("ask", [anext, Consumer.poll, Consumer.getmany, lambda each: anext(aiter(each))])
@pytest.mark.parametrize(
    ("program", "offset"),
    [
        (partial(stop_at, offset=0), 0),
        (partial(stop_at, offset=2), 0),
        (commit_after_a_break, 2),
        (leave_the_second_loop, 0),
        (partial(log_after_a_failure, offset=1), 0),
        (partial(log_after_a_failure, offset=2), 0),
        (iterate_until_break, 1),
    ],
)
def test_asking_for_more_after_an_unfinished_loop_raises_until_a_rewind(program, offset, ask):
    async def scenario(fake):
        async with Consumer(settings(fake, auto_commit_interval_ms=0)) as consumer:
            consumer.assign([A])
            await program(consumer)
            for _ in range(2):
                with pytest.raises(RuntimeError, match=REFUSAL):
                    await ask(consumer)
            consumer.rewind()
            assert (await anext(consumer)).offset == offset
        assert committed(fake) == offset

    run(scenario)


@pytest.mark.parametrize(
    ("given", "remedy"),
    [
        ({}, Consumer.commit_async),
        ({}, lambda consumer: consumer.seek(A, 2)),
        ({"enable_auto_commit": False}, id),
        ({"enable_auto_offset_store": False}, id),
        ({"group_id": ""}, id),
    ],
)
def test_a_new_loop_may_follow_a_commit_or_a_seek_and_is_free_without_automatic_commits(given, remedy):
    async def scenario(fake):
        async with Consumer(settings(fake, **given)) as consumer:
            consumer.assign([A])
            await iterate_until_break(consumer)
            remedy(consumer)
            assert (await anext(aiter(consumer))).offset == 2

    run(scenario)


def test_a_second_loop_raises_while_the_first_is_working_on_a_record():
    async def scenario(fake):
        async def work():
            async for _ in consumer:
                await asyncio.Event().wait()

        async with Consumer(settings(fake)) as consumer:
            consumer.assign([A])
            (done,), (working,) = await asyncio.wait(
                [asyncio.create_task(work()) for _ in range(2)], return_when=asyncio.FIRST_COMPLETED
            )
            working.cancel()
            with pytest.raises(RuntimeError, match=REFUSAL):
                done.result()
        assert committed(fake) == 0

    run(scenario)


def test_a_commit_between_the_partitions_of_getmany_covers_only_the_finished_one():
    async def scenario(fake):
        async with Consumer(settings(fake)) as consumer:
            consumer.assign([A, B])
            while None in map(consumer.high_watermark, (A, B)):  # noqa: ASYNC110
                await asyncio.sleep(0.001)
            assert len(list((await consumer.getmany())[A])) == 3
            await consumer.commit()
            with pytest.raises(RuntimeError, match=REFUSAL):
                await consumer.getmany()
        assert (committed(fake), fake.groups.groups["billing"].committed[B][0]) == (3, 0)

    run(scenario)


def test_the_list_of_a_poll_is_pickled_as_a_plain_list():
    async def scenario(fake):
        async with Consumer(settings(fake)) as consumer:
            consumer.assign([A])
            copy = pickle.loads(pickle.dumps(records := await consumer.poll(10_000)))
            assert (type(copy), copy) == (list, records)

    run(scenario)


def test_only_marked_records_are_committed_and_the_others_can_be_read_again():
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False, auto_commit_interval_ms=0)) as consumer:
            consumer.assign([A])
            records = await consumer.poll(10_000)
            await consumer.commit()
            assert committed(fake) is None
            consumer.store_offsets(records[0])
            await consumer.commit()
            assert committed(fake) == 1
            consumer.rewind()
            assert await consumer.poll(10_000) == records[1:]
            await consumer.poll()
            consumer.store_offsets({A: 2})
        assert committed(fake) == 2

    run(scenario)


@pytest.mark.parametrize(("change", "offset"), [("commit", 2), ("seek", None), ("assign", None)])
def test_a_mark_ends_with_a_named_commit_a_seek_back_and_its_assignment(change, offset):
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            consumer.store_offsets(record := await anext(consumer))
            if change == "commit":
                await consumer.commit({A: 2})
            elif change == "seek":
                consumer.seek(A, 0)
            else:
                consumer.assign([B])
                consumer.store_offsets(record)
                consumer.assign([A])
        assert committed(fake) == offset

    run(scenario)


def test_a_late_mark_of_a_deleted_topic_skips_no_unread_record_of_the_new_topic():
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            *_, last = await consumer.poll(10_000)
            fill(fake.add_topic("orders").logs[0], "new")
            assert [record.value for record in await consumer.poll(60_000)] == [b"new"]
            consumer.store_offsets(last)
        assert committed(fake) is None

    run(scenario)


def test_a_late_mark_of_a_deleted_topic_commits_no_unmarked_record_of_the_new_topic():
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            *_, last = await consumer.poll(10_000)
            fill(log := fake.add_topic("orders").logs[0], "first")
            assert [record.value for record in await consumer.poll(60_000)] == [b"first"]
            consumer.store_offsets(last)
            fill(log, "second")
            assert [record.value for record in await consumer.poll(60_000)] == [b"second"]
        assert committed(fake) is None

    run(scenario)


def test_a_mark_that_would_have_no_effect_is_refused():
    config = {"bootstrap.servers": "127.0.0.1:1", "group.id": "billing"}
    with pytest.raises(ConfigError, match=r"enable\.auto\.offset\.store=false"):
        Consumer(config).store_offsets({A: 1})
    with pytest.raises(TypeError, match="a record, or a dict"):
        Consumer(config, enable_auto_offset_store=False).store_offsets(1)


def test_a_signal_ends_all_waiting_tasks():
    async def scenario(fake):
        async def wait(iterates):
            return [each async for each in consumer] if iterates else await consumer.poll(60_000)

        async with Consumer(settings(fake, auto_offset_reset="latest")) as consumer:
            consumer.assign([A])
            consumer.stop_on(signal.SIGTERM, signal.SIGUSR1)
            waiting = asyncio.gather(*(wait(number % 2) for number in range(50)))
            await consumer.position(A)
            signal.raise_signal(signal.SIGUSR1)
            assert await waiting == [[]] * 50
            assert consumer.is_stopped

    former = signal.getsignal(signal.SIGTERM)
    run(scenario)
    assert signal.getsignal(signal.SIGTERM) == former


@pytest.mark.parametrize("rewinds", [False, True])
def test_a_mark_does_not_cover_the_records_that_replace_truncated_ones(rewinds):
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            await read(consumer)
            consumer.store_offsets({A: 3})
            log = fake.topics["orders"].logs[0]
            del log.batches[2:]
            log.end, log.leader_epoch, log.diverged = 2, 1, {0: 2}
            fill(log, "new", "newer")
            records = await consumer.poll(10_000)
            if rewinds:
                consumer.rewind()
                assert await consumer.poll(10_000) == records
        assert committed(fake) == 2

    run(scenario)


@pytest.mark.parametrize("rebalances", [False, True])
def test_the_marks_of_a_listener_are_committed_before_its_partitions_are_revoked(rebalances):
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, partitions):
                while collected:
                    consumer.store_offsets(collected.pop(0))

        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.subscribe("orders", Listener())
            collected = [await anext(consumer) for _ in range(6)]
            if rebalances:
                fake.add_topic("other")
                consumer.subscribe("other", Listener())
                while collected:
                    await consumer.poll(10)
        assert committed(fake) == 3

    run(scenario)


@pytest.mark.parametrize(("stores", "offset"), [("the records", 3), ("consumed()", 0)])
@pytest.mark.parametrize("end", ["block", "close", "unsubscribe"])
def test_the_offsets_that_a_listener_stores_after_an_exception_are_committed(end, stores, offset):
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, partitions):
                for record in collected:
                    consumer.store_offsets(record if stores == "the records" else consumer.consumed())

        consumer, collected = Consumer(settings(fake, enable_auto_offset_store=False)), []
        consumer.subscribe("orders", Listener())
        with suppress(LookupError):
            async with consumer if end == "block" else nullcontext():
                try:
                    while A not in [each[:2] for each in collected]:
                        collected += await consumer.poll(10_000)
                    raise LookupError
                finally:
                    if end != "block":
                        await getattr(consumer, end)()
        await consumer.close()
        assert committed(fake) == offset

    run(scenario)
