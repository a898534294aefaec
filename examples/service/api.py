"""A web service that queues jobs, and sends a receipt for each one in the background.

It responds only after the in-sync replicas have stored the job.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from connection import settings
from fastapi import FastAPI, HTTPException, Request
from pydantic import BaseModel

from blumfeld import Consumer, ConsumerRecord, Json, KafkaError, Producer


class Job(BaseModel):
    number: int


async def send_receipt(record: ConsumerRecord[bytes, Job]) -> None:
    await asyncio.sleep(0.01)  # call a mail service here
    print("sent a receipt for", record.value, flush=True)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    # One producer serves all requests. Leaving the block flushes it.
    producer = Producer[str, Job](settings(), value_serializer=Json(Job))
    consumer = Consumer(settings(), group_id="receipts", value_deserializer=Json(Job))
    async with producer, consumer:
        app.state.producer, app.state.consumer = producer, consumer
        consumer.subscribe("jobs")
        receipts = asyncio.create_task(consumer.run(send_receipt))
        try:
            yield
        finally:
            consumer.stop()
            await receipts


app = FastAPI(lifespan=lifespan)


@app.post("/jobs", status_code=202)
async def queue_job(job: Job, request: Request) -> dict[str, int]:
    try:
        delivery = await request.app.state.producer.send("jobs", job)
        stored = await delivery
    except KafkaError as error:
        raise HTTPException(503, str(error)) from error
    return {"partition": stored.partition, "offset": stored.offset}


@app.get("/health")
async def health(request: Request) -> dict[str, str | int]:
    """Fail if no broker responds, a receipt hangs, or `run` has raised an exception."""
    health = request.app.state.consumer.health()
    if health.trouble is not None:
        raise HTTPException(503, str(health.trouble))
    return {"membership": health.membership, "lag": sum(each.lag or 0 for each in health.partitions.values())}
