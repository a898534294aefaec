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
import time
import uuid

from client import Consumer, NewTopic, TopicPartition, sync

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


if __name__ == "__main__":
    work(*sys.argv[1:])
