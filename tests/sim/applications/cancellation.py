"""Cancels a call at a chosen await, or after a time in each of the ways in which programs do that."""

import asyncio
import types
from contextlib import suppress
from enum import Enum, auto

import anyio


class Cut(Exception):
    """The call was cancelled, and its task goes on."""


class Cancellation(Enum):
    WHILE_WAITING = auto()
    #: What the call waits for is done, but the call has not resumed.
    AFTER_WAITING = auto()
    #: At every further await too, as anyio does.
    REPEATED = auto()


@types.coroutine
def cancel_during(call, await_number, how):
    task, steps = asyncio.current_task(), call.__await__()
    resume, argument, requests, is_running = steps.send, None, 0, True

    def cancel(_waited=None):
        nonlocal requests
        if is_running:
            requests += task.cancel()

    try:
        while True:
            waited = resume(argument)
            await_number -= 1
            if await_number == 0 and how is Cancellation.AFTER_WAITING and waited is not None:
                waited.add_done_callback(cancel)
            elif await_number == 0 or (await_number < 0 and how is Cancellation.REPEATED):
                task.get_loop().call_soon(cancel)
            try:
                resume, argument = steps.send, (yield waited)
            except BaseException as error:
                resume, argument = steps.throw, error
    except StopIteration as end:
        return end.value
    except asyncio.CancelledError:
        if requests and task.cancelling() == requests:
            raise Cut from None
        raise
    finally:
        is_running = False
        for _ in range(requests):
            task.uncancel()


async def by_timeout(work, time_s):
    with suppress(TimeoutError):
        async with asyncio.timeout(time_s):
            await work()


async def by_wait_for(work, time_s):
    with suppress(TimeoutError):
        await asyncio.wait_for(asyncio.create_task(work()), time_s)


async def by_anyio(work, time_s):
    with anyio.move_on_after(time_s):
        await work()


TIME_LIMITS = (by_timeout, by_wait_for, by_anyio)
