import asyncio
import gc

from cluster.tasks.await_shared import await_shared


def test_all_waiters_get_the_result():
    async def scenario():
        shared = asyncio.get_running_loop().create_future()
        waiting = [asyncio.create_task(await_shared(shared)) for _ in range(3)]
        await asyncio.sleep(0)
        shared.set_result("here")
        return [*await asyncio.gather(*waiting), await await_shared(shared)]

    assert asyncio.run(scenario()) == ["here"] * 4


def test_cancelling_one_waiter_does_not_affect_the_others():
    async def scenario():
        shared = asyncio.get_running_loop().create_future()
        staying, leaving = (asyncio.create_task(await_shared(shared)) for _ in range(2))
        await asyncio.sleep(0)
        leaving.cancel()
        await asyncio.wait([leaving])
        shared.set_result("here")
        return leaving.cancelled(), await staying

    assert asyncio.run(scenario()) == (True, "here")


def test_an_error_after_all_waiters_are_cancelled_is_not_logged():
    logged = []

    async def scenario():
        asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context))
        shared = asyncio.get_running_loop().create_future()
        for _ in range(2):
            leaving = asyncio.create_task(await_shared(shared))
            await asyncio.sleep(0)
            leaving.cancel()
            await asyncio.wait([leaving])
        shared.set_exception(OSError("too late"))
        await asyncio.sleep(0)
        del shared
        gc.collect()

    asyncio.run(scenario())
    assert logged == []
