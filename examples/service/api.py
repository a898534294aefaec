"""A web service that queues jobs. It responds only after the in-sync replicas have stored the job."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from fastapi import FastAPI, HTTPException, Request
from pydantic import BaseModel

from blumfeld import Json, KafkaError, Producer


class Job(BaseModel):
    number: int


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    servers = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094")
    # One producer serves all requests. Leaving the block flushes it.
    async with Producer[str, Job](bootstrap_servers=servers, value_serializer=Json(Job)) as producer:
        app.state.producer = producer
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/jobs", status_code=202)
async def queue_job(job: Job, request: Request) -> dict[str, int]:
    try:
        delivery = await request.app.state.producer.send(os.environ.get("QUEUE", "jobs"), job)
        stored = await delivery
    except KafkaError as error:
        raise HTTPException(503, str(error)) from error
    return {"partition": stored.partition, "offset": stored.offset}
