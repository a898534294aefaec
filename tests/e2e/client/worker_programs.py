"""Processes that call `Consumer.run`, and the check of what they have done. It works on any Kafka cluster.

As a program: worker_programs.py asyncio|threads BOOTSTRAP TOPIC PROTOCOL FILE. It appends the value of each record that
it has handled to FILE, which all workers share.
"""

import asyncio
import os
import random
import signal
import subprocess
import sys
import threading
import time
import uuid
from collections import Counter

from client import (
    BadRecord,
    ConfigChange,
    ConfigResource,
    Consumer,
    NewTopic,
    ResourceType,
    RetryLater,
    TopicPartition,
    sync,
)

COUNT, KEYS = 3000, 40
#: The handler always fails for one of these, and the other is not a number.
POISON = {1234: b"1234", 2345: b"invalid"}


def work(kind, bootstrap, topic, protocol, path):
    def finish(record):
        if record.value in POISON or random.random() < 0.01:
            raise OSError("the database is down")
        os.write(file, b"%d\n" % record.value)

    async def on_asyncio():
        async def handle(record):
            await asyncio.sleep(random.uniform(0, 0.06))
            finish(record)

        async with Consumer(settings, value_deserializer=int) as consumer:
            consumer.subscribe(topic)
            await consumer.run(handle, **options)

    file = os.open(path, os.O_WRONLY | os.O_APPEND)
    options = {"concurrency": 10, "retries": 8, "backoff_ms": 1, "dead_letter_topic": f"{topic}.dead"}
    settings = {"bootstrap.servers": bootstrap, "group.id": topic, "group.protocol": protocol}
    settings |= {"auto.offset.reset": "earliest", "auto.commit.interval.ms": 200, "group.instance.id": kind}
    settings |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 300}
    if protocol == "consumer":
        del settings["group.instance.id"]
    if kind == "asyncio":
        asyncio.run(on_asyncio())
    else:
        with sync.Consumer(settings, value_deserializer=int) as consumer:
            consumer.subscribe(topic)
            consumer.run(lambda record: (time.sleep(random.uniform(0, 0.06)), finish(record)), **options)


def check_workers(bootstrap, directory, protocol):
    """Workers join, get signals and are killed. Each key's records are first handled in order, and none is lost.

    Return the topic. A killed member of the consumer protocol would keep its partitions for the brokers' session
    timeout, so only a classic member is killed.
    """
    topic, path, started = uuid.uuid4().hex, directory / "handled", []

    def start(kind):
        started.append(subprocess.Popen([sys.executable, "-P", __file__, kind, bootstrap, topic, protocol, path]))
        return started[-1]

    def handled():
        return list(dict.fromkeys(map(int, path.read_text().split())))

    def wait_until(condition):
        for _ in range(1200):
            if condition():
                return
            time.sleep(0.1)
        raise AssertionError(f"only {len(handled())} records are handled")

    def end(worker, number):
        worker.send_signal(number)
        assert worker.wait(60) == (-number if number == signal.SIGKILL else 0)

    def members():
        return [each for each in admin.describe_groups([topic])[topic].members if each.assignment]

    path.touch()
    with sync.Admin(bootstrap_servers=bootstrap) as admin:
        for name, partitions in ((topic, 4), (f"{topic}.dead", 1)):
            admin.create_topic(NewTopic(name=name, partitions=partitions))
            admin.wait_for_topic(name)
        with sync.Producer(bootstrap_servers=bootstrap) as producer:
            for number in range(COUNT):
                producer.send(topic, POISON.get(number, str(number)), key=str(number % KEYS))
        try:
            first = start("asyncio")
            wait_until(lambda: len(handled()) > 200)
            end(first, signal.SIGKILL if protocol == "classic" else signal.SIGTERM)
            count, second = len(handled()), start("asyncio")
            wait_until(lambda: len(handled()) > count)
            third = start("threads")
            wait_until(lambda: len(members()) == 2 and len(handled()) > 1500)
            end(second, signal.SIGINT)
            wait_until(lambda: sum(each.offset for each in admin.list_group_offsets(topic).values()) == COUNT)
            end(third, signal.SIGTERM)
        finally:
            for worker in started:
                worker.kill()
                worker.wait()
    for key in range(KEYS):
        expected = [number for number in range(key, COUNT, KEYS) if number not in POISON]
        assert [number for number in handled() if number % KEYS == key] == expected
    with sync.Consumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest") as reader:
        reader.assign([dead := TopicPartition(f"{topic}.dead", 0)])
        assert {next(reader).value for _ in range(reader.end_offsets([dead])[dead])} == set(POISON.values())
    return topic


def check_outcomes(bootstrap, kind):
    """One of 50 records is bad, one fails once, and one meets an outage that outlasts a queue's attempts."""

    def handle(record):
        calls[record.offset] += 1
        if record.offset == 10:
            raise BadRecord
        if record.offset == 20 and calls[20] == 1:
            raise OSError
        if record.offset == 30 and calls[30] <= 12:
            raise RetryLater
        producer.send(f"{topic}.out", record.value)

    def stop_when_done():
        for _ in range(900):
            if (health := consumer.health()).handled_records + health.dead_records == 50:
                break
            time.sleep(0.1)
        seen.append((health.trouble, [each.type for each in admin.list_groups() if each.group_id == topic]))
        consumer.stop()

    topic, calls, seen, is_queue = uuid.uuid4().hex, Counter(), [], kind is sync.ShareConsumer
    settings = {"bootstrap.servers": bootstrap}
    with sync.Admin(settings) as admin, sync.Producer(settings) as producer:
        for name in (topic, f"{topic}.out", f"{topic}.dead"):
            admin.create_topic(NewTopic(name=name, partitions=1))
            admin.wait_for_topic(name)
        earliest = ConfigChange("share.auto.offset.reset", "earliest")
        admin.alter_configs(ConfigResource(ResourceType.GROUP, topic), [earliest])
        for number in range(50):
            producer.send(topic, str(number))
        producer.flush()
        with kind(settings, group_id=topic) as consumer:
            consumer.subscribe(topic)
            threading.Thread(target=stop_when_done).start()
            consumer.run(handle, backoff_max_ms=200, **{} if is_queue else {"dead_letter_topic": f"{topic}.dead"})
        assert [(trouble, each.lower()) for trouble, (each,) in seen] == [(None, "share" if is_queue else "consumer")]
        assert calls == Counter([*range(50), 20, *[30] * 12])
        assert producer.counters.acknowledged == 50 + 49
        if is_queue:
            assert [each.lag for each in admin.list_share_group_offsets(topic)] == [0]
        else:
            assert [each.offset for each in admin.list_group_offsets(topic).values()] == [50]


if __name__ == "__main__":
    work(*sys.argv[1:])
