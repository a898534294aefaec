"""Callers in Python: `python -m tests.interop.python_callers CLIENT BOOTSTRAP NAME`; see callers.py."""

import asyncio
import json
import os
import subprocess
import sys
import threading
from contextlib import suppress

import aiokafka
import confluent_kafka
import kafka
from aiokafka.admin import AIOKafkaAdminClient
from confluent_kafka.admin import AdminClient

_TIMEOUT_S = 60
_IS_IDEMPOTENT = "IDEMPOTENT" in os.environ
_RETRIES = {"retries": 1} if "ONE_RETRY" in os.environ else {}


class Confluent:
    def __init__(self, bootstrap, name):
        self._name, self._settings = name, {"bootstrap.servers": bootstrap, "log_level": 0}
        writing = {"enable.idempotence": True, **_RETRIES} if _IS_IDEMPOTENT else {}
        self._producer, self._admin = confluent_kafka.Producer(self._settings | writing), AdminClient(self._settings)
        reading = {**self._settings, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        self._consumer = confluent_kafka.Consumer({**reading, "group.id": name})
        self._consumer.subscribe([name])
        self._group = confluent_kafka.Consumer({**reading, "group.id": f"{name}-job"}).consumer_group_metadata()
        self._job = None

    def produce(self):
        errors = []
        for partition in (0, 1):
            self._producer.produce(self._name, b"x", partition=partition, on_delivery=lambda e, _: errors.append(e))
        while len(errors) < 2:
            self._producer.poll(0.1)
        assert not any(errors), errors

    def miss(self):
        self._producer.produce("missing", b"x")

    def consume(self):
        while not (messages := self._consumer.consume(1000, 0.2)):
            pass
        assert not any(each.error() for each in messages), [each.error() for each in messages]
        self._consumer.commit(asynchronous=False)

    def transact(self):
        job, self._job = self._job, None
        if job is None:
            job = confluent_kafka.Producer({**self._settings, "transactional.id": self._name})
            job.init_transactions(_TIMEOUT_S)
        job.begin_transaction()
        job.produce("output", b"x", partition=0)
        job.send_offsets_to_transaction([confluent_kafka.TopicPartition(self._name, 0, 1)], self._group, _TIMEOUT_S)
        job.commit_transaction(_TIMEOUT_S)
        self._job = job

    def administer(self):
        self._admin.list_topics(timeout=_TIMEOUT_S)
        self._admin.describe_cluster().result()


class KafkaPython:
    def __init__(self, bootstrap, name):
        self._name, self._settings = name, {"bootstrap_servers": bootstrap.split(",")}
        writing = {"enable_idempotence": True, **_RETRIES} if _IS_IDEMPOTENT else {}
        self._producer = kafka.KafkaProducer(**self._settings, **writing)
        self._admin = kafka.KafkaAdminClient(**self._settings)
        self._consumer = kafka.KafkaConsumer(
            name, **self._settings, group_id=name, auto_offset_reset="earliest", enable_auto_commit=False
        )
        self._job = None

    def produce(self):
        for future in [self._producer.send(self._name, b"x", partition=partition) for partition in (0, 1)]:
            future.get()

    def miss(self):
        self._producer.send("missing", b"x").get()

    def consume(self):
        while not self._consumer.poll(1000):
            pass
        self._consumer.commit()

    def transact(self):
        job, self._job = self._job, None
        if job is None:
            job = kafka.KafkaProducer(**self._settings, transactional_id=self._name)
            job.init_transactions()
        job.begin_transaction()
        job.send("output", b"x", partition=0)
        offsets = {kafka.TopicPartition(self._name, 0): kafka.OffsetAndMetadata(1, "", -1)}
        job.send_offsets_to_transaction(offsets, f"{self._name}-job")
        job.commit_transaction()
        self._job = job

    def administer(self):
        self._admin.list_topics()
        self._admin.describe_cluster()


class Aiokafka:
    """Its calls are coroutines on `loop`."""

    def __init__(self, bootstrap, name):
        self._name, self._settings, self._job = name, {"bootstrap_servers": bootstrap.split(",")}, None
        self.loop = asyncio.new_event_loop()
        self.loop.run_until_complete(self._start())
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    async def _start(self):
        self._producer = aiokafka.AIOKafkaProducer(**self._settings, acks="all", enable_idempotence=_IS_IDEMPOTENT)
        self._admin = AIOKafkaAdminClient(**self._settings)
        self._consumer = aiokafka.AIOKafkaConsumer(
            self._name, **self._settings, group_id=self._name, auto_offset_reset="earliest", enable_auto_commit=False
        )
        for client in (self._producer, self._admin, self._consumer):
            await client.start()

    async def produce(self):
        await asyncio.gather(*(self._producer.send_and_wait(self._name, b"x", partition=each) for each in (0, 1)))

    async def miss(self):
        await self._producer.send_and_wait("missing", b"x")

    async def consume(self):
        while not await self._consumer.getmany(timeout_ms=1000):
            pass
        await self._consumer.commit()

    async def transact(self):
        job, self._job = self._job, None
        if job is None:
            job = aiokafka.AIOKafkaProducer(**self._settings, transactional_id=self._name)
            await job.start()
        async with job.transaction():
            await job.send("output", b"x", partition=0)
            await job.send_offsets_to_transaction({aiokafka.TopicPartition(self._name, 0): 1}, f"{self._name}-job")
        self._job = job

    async def administer(self):
        await self._admin.list_topics()
        await self._admin.describe_cluster()


class Kcat:
    """Each call is a new process, so these are also the calls of a client that starts during a fault."""

    def __init__(self, bootstrap, name):
        self._bootstrap, self._name = bootstrap, name

    def produce(self):
        for partition in ("0", "1"):
            self._run("-P", "-t", self._name, "-p", partition)

    def miss(self):
        self._run("-P", "-t", "missing")

    def consume(self):
        self._run("-G", self._name, "-X", "auto.offset.reset=earliest", "-c", "1", self._name)

    def transact(self):
        self._run("-P", "-t", "output", "-p", "0", "-X", f"transactional.id={self._name}")

    def administer(self):
        self._run("-L")

    def _run(self, *arguments):
        command = ("kcat", "-b", self._bootstrap, "-m", str(_TIMEOUT_S), *arguments)
        done = subprocess.run(command, input="x\n", text=True, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr[-300:]


def report(caller, call):
    error = None
    try:
        if (coroutine := getattr(caller, call)()) is not None:
            asyncio.run_coroutine_threadsafe(coroutine, caller.loop).result()
    except Exception as failure:
        error = repr(failure)
    with suppress(BrokenPipeError):
        os.write(sys.stdout.fileno(), json.dumps({"call": call, "error": error}).encode() + b"\n")


CALLERS = {"confluent-kafka": Confluent, "kafka-python": KafkaPython, "aiokafka": Aiokafka, "kcat": Kcat}

if __name__ == "__main__":
    client = CALLERS[sys.argv[1]](*sys.argv[2:])
    for line in sys.stdin:
        threading.Thread(target=report, args=(client, line.strip()), daemon=True).start()
    # A call that hangs would keep the clients from closing.
    os._exit(0)
