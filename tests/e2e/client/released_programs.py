"""Consumer programs that use only calls of 0.9.0: released_programs.py BOOTSTRAP [NAME_PREFIX ...].

Run it with the Python of any release, against a cluster without an initial rebalance delay. Each program runs in a
process of its own on 1,000 records, 100 per poll. The output is JSON: for each program, the records that are lost
(committed and never processed), those that are duplicated (processed twice, or processed and not committed), whether
the consumer has refused to continue, and whether it has warned of uncommitted records. A program named "ok" has no
failure. A "twin" looks like another program to the consumer, but needs the opposite.
"""

import asyncio
import json
import logging
import os
import signal
import sys
import tempfile
import traceback
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from types import SimpleNamespace

import blumfeld
from blumfeld import NewTopic, TopicPartition, sync

SETTINGS, PROGRAMS = {"bootstrap.servers": sys.argv[1]}, {}
#: The group of this process's program, its file of processed offsets, and the flag that its signal handler sets.
run = SimpleNamespace(group="", processed=None, is_stopping=False)


def program(function):
    PROGRAMS[function.__name__] = function
    return function


def opened(kind=blumfeld.Consumer, topic="orders", **more):
    settings = {
        "group_id": run.group,
        "auto_offset_reset": "earliest",
        "max_poll_records": 100,
        "fetch_max_wait_ms": 20,
    }
    consumer = kind(SETTINGS, **settings | more)
    consumer.subscribe([topic])
    return consumer


def done(record):
    os.write(run.processed.fileno(), b"%d\n" % record.offset)


def handle(record):
    """SIGTERM arrives during record 149."""
    done(record)
    if record.offset == 149:
        signal.raise_signal(signal.SIGTERM)


def flag_on_sigterm():
    signal.signal(signal.SIGTERM, lambda *_: setattr(run, "is_stopping", True))


async def work(record, reached=None):
    """From record 150 on the work is slow, and `reached` tells the program to shut down."""
    if reached is not None and record.offset >= 150:
        reached.set()
        await asyncio.sleep(60)
    await asyncio.sleep(0)
    done(record)


# A running consumer after a failed task.


@program
async def running_restarted_worker():
    failures = [ConnectionError()]

    async def worker():
        while True:
            for record in await consumer.poll(10_000):
                if record.offset == 150 and failures:
                    raise failures.pop()
                await work(record)
            if record.offset >= 399:
                return

    async with opened() as consumer:
        while True:
            with suppress(ConnectionError):
                return await asyncio.create_task(worker())


@program
async def running_twin_skips_bad_record():
    async def step():
        record = await anext(consumer)
        done(record)
        if record.offset == 7:
            raise ValueError

    async with opened() as consumer:
        for _ in range(100):
            with suppress(ValueError):
                await asyncio.wait_for(asyncio.create_task(step()), 60)


# sys.exit(0).


def poll_until_flag(consumer):
    flag_on_sigterm()
    while True:
        for record in consumer.poll(10_000):
            if run.is_stopping:
                sys.exit()
            handle(record)


def closing(body):
    consumer = opened(sync.Consumer)
    try:
        body(consumer)
    finally:
        consumer.close()


def in_block(body):
    with opened(sync.Consumer) as consumer:
        body(consumer)


def parse_first(consumer):
    flag_on_sigterm()
    while True:
        for record in [each for each in consumer.poll(10_000) if each.value]:
            if run.is_stopping:
                sys.exit()
            handle(record)


def iterate_until_flag(consumer):
    flag_on_sigterm()
    for record in consumer:
        if run.is_stopping:
            sys.exit()
        handle(record)


def iterate_then_flag(consumer):
    flag_on_sigterm()
    for record in consumer:
        handle(record)
        if run.is_stopping:
            sys.exit()


def one_poll(consumer):
    for record in consumer.poll(10_000):
        done(record)
    sys.exit(0)


for name, body in {
    "mid_poll": poll_until_flag,
    "mid_parsed_poll": parse_first,
    "before_record": iterate_until_flag,
    "ok_after_record": iterate_then_flag,
    "ok_after_poll": one_poll,
}.items():
    PROGRAMS[f"exit_{name}_with"] = lambda body=body: in_block(body)
    PROGRAMS[f"exit_{name}_finally"] = lambda body=body: closing(body)


# commit() after a cancelled task.


async def poll_forever(consumer, reached):
    while True:
        for record in await consumer.poll(10_000):
            await work(record, reached)


async def iterate_forever(consumer, reached):
    async for record in consumer:
        await work(record, reached)


async def gather_forever(consumer, reached):
    while True:
        await asyncio.gather(*(work(record, reached) for record in await consumer.poll(10_000)))


async def getmany_forever(consumer, reached):
    while True:
        for records in (await consumer.getmany(10_000)).values():
            for record in records:
                await work(record, reached)


async def cancel_at(reached, *tasks):
    await reached.wait()
    await asyncio.sleep(0.3)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)


async def cancel_then_commit(loop):
    async with opened(enable_auto_commit=False) as consumer:
        await cancel_at(reached := asyncio.Event(), asyncio.create_task(loop(consumer, reached)))
        await consumer.commit()


@program
async def commit_twin_timed_batch_then_commit():
    async def collect():
        while True:
            batch.extend(await consumer.poll(10_000))
            await asyncio.sleep(0.2)

    async with opened(enable_auto_commit=False) as consumer:
        count = 0
        while count < 300:
            batch = []
            with suppress(TimeoutError):
                await asyncio.wait_for(asyncio.create_task(collect()), 0.3)
            for record in batch:
                done(record)
            count += len(batch)
            if batch:
                await consumer.commit()


# Several tasks.


async def shared(end):
    async def reader():
        async for record in consumer:
            if record.offset == 150:
                await asyncio.sleep(0.5)
                await end(reached)
            await asyncio.sleep(0.01)
            done(record)

    reached = asyncio.Event()
    async with opened(auto_commit_interval_ms=100) as consumer, asyncio.TaskGroup() as tasks:
        readers = [tasks.create_task(reader()) for _ in range(8)]
        await cancel_at(reached, *readers)


async def slow(reached):
    reached.set()
    await asyncio.sleep(60)


async def killed(_):
    os.kill(os.getpid(), signal.SIGKILL)


async def failed(_):
    raise ConnectionError


for name, end in {"cancelled": slow, "killed": killed, "failed": failed}.items():
    PROGRAMS[f"shared_{name}"] = lambda end=end: asyncio.run(shared(end))


async def shared_until(consumer, last, pause):
    async def reader():
        async for record in consumer:
            await asyncio.sleep(pause * (1 + record.offset % 5))
            done(record)
            if record.offset == last:
                # Before 0.11, one stop wakes one task.
                for _ in range(20):
                    consumer.stop()
                    await asyncio.sleep(0.005)

    await asyncio.gather(*(reader() for _ in range(8)))


@program
async def shared_ok_stop():
    async with opened(auto_commit_interval_ms=100) as consumer:
        await shared_until(consumer, 300, 0.001)


@program
async def shared_ok_rebalance():
    async def resubscribe():
        await asyncio.sleep(0.8)
        consumer.subscribe(["orders", "empty"])

    async with opened(heartbeat_interval_ms=100) as consumer:
        await asyncio.gather(resubscribe(), shared_until(consumer, 500, 0.01))


@program
async def shared_ok_first_poll_in_main():
    async def rest():
        async with consumer:
            for _ in range(2):
                for record in await consumer.poll(10_000):
                    await work(record)

    consumer = opened()
    for record in await consumer.poll(10_000):
        await work(record)
    await asyncio.create_task(rest())


# A helper task. The first is 0.10.0's FastAPI service without its web server.


async def lifespan_with(worker, awaits=False):
    async with opened() as consumer, blumfeld.Producer(SETTINGS):
        task = asyncio.create_task(worker(consumer, reached := asyncio.Event()))
        await reached.wait()
        await asyncio.sleep(0.1)
        task.cancel()
        if awaits:
            await asyncio.wait([task])


def helped(take, gathers=False):
    async def worker(consumer, reached):
        while True:
            records = await asyncio.wait_for(asyncio.create_task(take(consumer)), 60)
            if gathers:
                await asyncio.gather(*(work(record, reached) for record in records))
            else:
                for record in records:
                    await work(record, reached)

    return worker


async def take(consumer):
    return await consumer.poll(10_000)


async def take_and_filter(consumer):
    return [each for each in await consumer.poll(10_000) if each.value]


async def take_one(consumer):
    return [await anext(consumer)]


PROGRAMS["helper_fastapi_service"] = lambda: asyncio.run(lifespan_with(helped(take)))
PROGRAMS["helper_gather_awaited"] = lambda: asyncio.run(lifespan_with(helped(take, True), True))
PROGRAMS["helper_makes_new_list"] = lambda: asyncio.run(lifespan_with(helped(take_and_filter)))
PROGRAMS["helper_takes_one"] = lambda: asyncio.run(lifespan_with(helped(take_one)))


@program
async def helper_ok_helper_job():
    async with opened() as consumer, blumfeld.Producer(SETTINGS) as producer:
        await producer.send("other", b"start")
        for record in await asyncio.wait_for(asyncio.create_task(take(consumer)), 60):
            await work(record)


@program
async def helper_twin_job_cancels_a_ticker():
    ticker = asyncio.create_task(asyncio.sleep(60))
    async with opened() as consumer:
        for record in await asyncio.wait_for(asyncio.create_task(take(consumer)), 60):
            await work(record)
        ticker.cancel()


# A task catches its cancellation, and closes.


async def catches(loop):
    async def service():
        async with opened() as consumer:
            try:
                await loop(consumer, reached)
            except asyncio.CancelledError:
                logging.info("shutting down")

    await cancel_at(reached := asyncio.Event(), asyncio.create_task(service()))


for name, loop in {
    "poll": poll_forever,
    "getmany": getmany_forever,
    "iterate": iterate_forever,
    "gather": gather_forever,
}.items():
    PROGRAMS[f"commit_cancel_then_commit_{name}"] = lambda loop=loop: asyncio.run(cancel_then_commit(loop))
    PROGRAMS[f"caught_{name}"] = lambda loop=loop: asyncio.run(catches(loop))


@program
async def caught_twin_caught_in_taskgroup():
    async def look_up(record):
        await asyncio.sleep(0)
        if record.offset == 7:
            raise KeyError

    async with opened() as consumer:
        for record in await consumer.poll(10_000):
            try:
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(look_up(record))
            except* KeyError:
                pass
            done(record)


# close() in a helper task, and thread pools.


async def cleans_up(bad, gathers=False):
    async def clean_up():
        await consumer.close()

    async def one(record):
        if record.offset >= bad:
            raise ConnectionError
        await work(record)

    consumer = opened()
    try:
        records = await consumer.poll(10_000)
        if gathers:
            await asyncio.gather(*map(one, records))
        else:
            for record in records:
                await one(record)
    finally:
        await asyncio.wait_for(asyncio.create_task(clean_up()), 30)


PROGRAMS["closing_ok_helper_closes"] = lambda: asyncio.run(cleans_up(1000))
PROGRAMS["closing_twin_fails_helper_closes"] = lambda: asyncio.run(cleans_up(50))
PROGRAMS["closing_twin_gather_fails_helper_closes"] = lambda: asyncio.run(cleans_up(50, True))


def in_pool(bad):
    def job():
        for record in consumer.poll(10_000):
            if record.offset == bad:
                raise ConnectionError
            done(record)

    with ThreadPoolExecutor() as pool, opened(sync.Consumer) as consumer:
        pool.submit(job).exception()


PROGRAMS["closing_ok_job_in_pool"] = lambda: in_pool(1000)
PROGRAMS["closing_twin_job_fails_in_pool"] = lambda: in_pool(50)


@program
async def closing_ok_to_thread_lambda():
    with opened(sync.Consumer) as consumer:
        for record in await asyncio.to_thread(lambda: consumer.poll(10_000)):
            await work(record)


@program
async def closing_twin_to_thread_gather_cancelled():
    async def worker():
        while True:
            records = await asyncio.to_thread(lambda: consumer.poll(10_000))
            await asyncio.gather(*(work(record, reached) for record in records))

    with opened(sync.Consumer) as consumer:
        await cancel_at(reached := asyncio.Event(), asyncio.create_task(worker()))


# The input is deleted and created again between the poll and send_offsets. Old records count from 0, new from 100.


@program
def transaction_input_recreated():
    def copy(last, before_offsets):
        settings = {"enable_auto_commit": False, "isolation_level": "read_committed", "allow_auto_create_topics": False}
        with (
            opened(sync.Consumer, run.group, **settings) as consumer,
            sync.Producer(SETTINGS, transactional_id=run.group) as producer,
        ):
            while records := consumer.poll(10_000):
                with suppress(blumfeld.AbortableError):
                    with producer.transaction():
                        for record in records:
                            producer.send("other", record.value)
                        offsets = consumer.consumed()
                        before_offsets()
                        producer.send_offsets(offsets, consumer.group_metadata)
                    os.write(run.processed.fileno(), b"".join(record.value + b"\n" for record in records))
                if int(records[-1].value) == last:
                    return

    def recreate():
        with sync.Admin(SETTINGS) as admin:
            admin.delete_topics([run.group])
        create(run.group, 300, 100)

    create(run.group, 100)
    copy(99, recreate)
    copy(399, lambda: None)


def create(topic, count, first=0):
    with sync.Admin(SETTINGS) as admin:
        admin.create_topic(NewTopic(name=topic, partitions=1))
        admin.wait_for_topic(topic)
    with sync.Producer(SETTINGS) as producer:
        for number in range(first, first + count):
            producer.send(topic, b"%d" % number)


def start(function, warnings):
    """Run a function in a child process, and return its id."""
    if child := os.fork():
        return child
    status = 0
    try:
        signal.alarm(120)
        logging.basicConfig(handlers=[logging.StreamHandler(warnings)], format="%(message)s")
        if asyncio.iscoroutine(result := function()):
            asyncio.run(result)
    except (SystemExit, ConnectionError):
        pass
    except (RuntimeError, ExceptionGroup) as error:
        logging.error("%r", error)
    except BaseException:
        traceback.print_exc()
        status = 1
    os._exit(status)


def set_up():
    with suppress(blumfeld.ClientError):
        for topic, count in {"orders": 1000, "other": 0, "empty": 0}.items():
            create(topic, count)


def judge(name, group, processed, warnings, status):
    processed.seek(0)
    warnings.seek(0)
    counts = Counter(map(int, processed.read().split()))
    log = warnings.read()
    is_refused = "rewind()" in log
    assert counts or is_refused, f"{name} has processed nothing"
    assert is_refused or "Error(" not in log, f"{name} has failed: {log}"
    assert status == 0, f"{name} has ended with {status}"
    with sync.Consumer(SETTINGS, group_id=group) as consumer:
        (found,) = consumer.committed([TopicPartition("orders", 0)]).values()
    end = 400 if name.startswith("transaction") else found.offset if found else 0
    return {
        "lost": len(set(range(end)) - counts.keys()),
        "duplicated": sum(count - (offset < end) for offset, count in counts.items()),
        "is_refused": is_refused,
        "is_warned": "call commit()" in log,
    }


def main():
    os.waitpid(start(set_up, sys.stderr), 0)
    with ExitStack() as files:
        runs, running = {}, {}
        for name in sorted(each for each in PROGRAMS if each.startswith(tuple(sys.argv[2:]) or "")):
            if len(running) == 4:
                child, status = os.wait()
                runs[running.pop(child)].append(status)
            run.group, run.processed = f"g{uuid.uuid4().hex}", files.enter_context(tempfile.TemporaryFile())
            warnings = files.enter_context(tempfile.TemporaryFile("w+"))
            runs[name] = [run.group, run.processed, warnings]
            running[start(PROGRAMS[name], warnings)] = name
        for child, name in running.items():
            runs[name].append(os.waitpid(child, 0)[1])
        print(json.dumps({name: judge(name, *each) for name, each in runs.items()}))


if __name__ == "__main__":
    main()
