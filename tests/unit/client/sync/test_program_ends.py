"""What the clients do when tasks, threads and loops end, which the simulation cannot show."""

import asyncio

import pytest

from client import Consumer, Producer, sync
from tests.unit.client.consumer.rig import settings
from tests.unit.client.sync.orders import ORDERS, produce


@pytest.mark.parametrize("delay_s", [0, 0.001])
@pytest.mark.parametrize("topic", ["orders", "unused"])
def test_a_send_in_finally_is_flushed_at_the_end_of_the_loop_and_no_task_is_left(fake, delay_s, topic):
    async def work(has_sent):
        producer = Producer(bootstrap_servers=fake.bootstrap_servers)
        try:
            has_sent.set_result(await producer.send_and_wait("orders", b"first"))
            await asyncio.Future()
        finally:
            await asyncio.sleep(delay_s)
            await producer.send(topic, b"last")

    async def main():
        task = asyncio.create_task(work(has_sent := asyncio.Future()))
        await has_sent
        return task

    fake.add_topic("unused")
    assert not asyncio.all_tasks(asyncio.run(main()).get_loop())
    assert fake.topics[topic].logs[0].records()[-1] == (None, b"last")


def test_a_poll_raises_the_failure_of_a_background_job_which_then_runs_again(fake, monkeypatch):
    async def main():
        async with Consumer(settings(fake)) as consumer:
            monkeypatch.setattr(consumer.reader.fetch_loop, "_fetch_ready", lambda _: 1 / 0)
            consumer.assign([ORDERS])
            with pytest.raises(ZeroDivisionError):
                await consumer.poll(20_000)
            monkeypatch.undo()
            assert await consumer.poll(20_000)

    produce(fake, b"a")
    asyncio.run(main())


def test_asyncio_still_logs_a_failed_worker_whose_record_comes_again(fake, caplog):
    async def work(consumer, has_record):
        await consumer.poll(20_000)
        has_record.set()
        raise ZeroDivisionError

    async def main():
        async with Consumer(settings(fake)) as consumer:
            consumer.assign([ORDERS])
            asyncio.create_task(work(consumer, has_record := asyncio.Event()))  # noqa: RUF006
            await has_record.wait()
            consumer.rewind()
            assert await consumer.poll(20_000)
            assert "never retrieved" in caplog.text

    produce(fake, b"a")
    asyncio.run(main())


def test_a_commit_by_name_leaves_out_a_topic_that_was_created_again(fake):
    produce(fake, b"a")
    with sync.Consumer(settings(fake), enable_auto_commit=False) as consumer:
        consumer.assign([ORDERS])
        next(consumer)
        consumer.pause(ORDERS)
        fake.add_topic("orders")
        consumer.commit({ORDERS: 1})
        assert consumer.committed([ORDERS]) == {ORDERS: None}
