"""The ways in which a program runs one of its functions in another task, and waits for the result."""

import asyncio


async def directly(work, _start):
    return await work()


async def awaited(work, start):
    return await start(work)


async def with_timeout(work, start):
    return await asyncio.wait_for(start(work), 100)


async def gathered(work, start):
    return (await asyncio.gather(start(work), start(lambda: asyncio.sleep(0))))[0]


async def nested(work, start):
    return await with_timeout(lambda: gathered(work, start), start)


async def unseen(work, start):
    """Nothing shows which task gets the result."""
    task, has_ended = start(work), asyncio.Event()
    task.add_done_callback(lambda _: has_ended.set())
    await has_ended.wait()
    return task.result()


WAYS = (directly, awaited, with_timeout, gathered, nested)
