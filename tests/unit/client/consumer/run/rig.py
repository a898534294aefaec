"""Adds records for a worker, and waits for its results."""

import asyncio

from cluster.records.record import NewRecord, build_batch


def add(fake, keys, value=b"v", partition=0):
    fake.topics["orders"].logs[partition].append(build_batch([NewRecord(key, value, 1000) for key in keys]))


async def until(condition):
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.002)
