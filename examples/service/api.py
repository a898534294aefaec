"""A web service that takes orders. It responds only after the in-sync replicas have stored the order."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from fastapi import FastAPI, HTTPException
from shop import Order

from blumfeld import Avro, KafkaError, Producer, SchemaRegistryError, load_settings


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    settings = load_settings()
    async with Producer(settings.producer, value_serializer=Avro(settings.registry, Order)) as app.state.producer:
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/orders", status_code=202)
async def take_order(order: Order) -> None:
    try:
        await app.state.producer.send_and_wait("orders", order, key=order.customer)
    except (KafkaError, SchemaRegistryError) as error:
        raise HTTPException(503, str(error)) from error
