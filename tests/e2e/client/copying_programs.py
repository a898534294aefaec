"""Two programs that copy a topic as docs/client.md advises: copying_programs.py service|script BOOTSTRAP FROM TO."""

import asyncio
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from functools import partial

from blumfeld import Consumer, Producer, sync


def service(settings, reading, topic, output):
    import uvicorn
    from fastapi import FastAPI

    def on_delivery(record, _metadata, error):
        if error is None:
            record.accept()

    async def take(consumer):
        return await consumer.poll(1000)

    async def copy(consumer, producer):
        while True:
            for record in await asyncio.wait_for(take(consumer), 60):
                await asyncio.sleep(0.01)
                await producer.send(output, record.value, on_delivery=partial(on_delivery, record))
                print(record.offset, flush=True)

    @asynccontextmanager
    async def lifespan(_app):
        async with (
            Consumer(reading, acknowledgement_mode="explicit", acknowledgement_wait_ms=0) as consumer,
            Producer(settings, linger_ms=60_000) as producer,
        ):
            consumer.subscribe(topic)
            worker = asyncio.create_task(copy(consumer, producer))
            yield
            worker.cancel()

    uvicorn.run(FastAPI(lifespan=lifespan), host="127.0.0.1", port=0, log_level="warning")


def script(settings, reading, topic, output):
    def copy():
        for record in consumer:
            time.sleep(0.01)
            producer.send(output, record.value)
            print(record.offset, flush=True)

    with (
        ThreadPoolExecutor() as pool,
        sync.Consumer(reading) as consumer,
        sync.Producer(settings, linger_ms=60_000) as producer,
    ):
        consumer.stop_on(signal.SIGTERM)
        consumer.subscribe(topic)
        pool.submit(copy).result()


if __name__ == "__main__":
    name, bootstrap, topic, output = sys.argv[1:]
    settings = {"bootstrap.servers": bootstrap}
    reading = settings | {"group.id": topic, "auto.offset.reset": "earliest", "max.poll.records": 30}
    {"service": service, "script": script}[name](settings, reading, topic, output)
