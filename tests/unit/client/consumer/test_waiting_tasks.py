"""What the consumer reads of asyncio's private state holds on this version of Python."""

import asyncio

import pytest

from client.consumer.waiting_tasks import handled_exceptions, waits_for


async def in_group(work):
    async with asyncio.TaskGroup() as group:
        group.create_task(work)


async def beside_group(work):
    async with asyncio.TaskGroup() as group:
        group.create_task(work)
        await asyncio.sleep(0)


def in_race(work):
    return asyncio.wait([asyncio.create_task(work), asyncio.Future()], return_when=asyncio.FIRST_COMPLETED)


WAITS = {
    "await": asyncio.create_task,
    "wait_for": lambda work: asyncio.wait_for(asyncio.create_task(work), 60),
    "wait": lambda work: asyncio.wait([asyncio.create_task(work)]),
    "gather": asyncio.gather,
    "shield": asyncio.shield,
    "group": in_group,
    "nested": lambda work: asyncio.shield(asyncio.gather(in_group(work))),
    "race": in_race,
    "no wait": beside_group,
}


@pytest.mark.parametrize("includes_races", [True, False])
@pytest.mark.parametrize("name", WAITS)
def test_a_task_finds_the_tasks_that_wait_for_it(name, includes_races):
    async def look():
        found.update(waits_for(asyncio.current_task(), includes_races=includes_races))

    async def main():
        await WAITS[name](look())
        return asyncio.current_task() in found

    found = {}
    assert asyncio.run(main()) == {"race": includes_races, "no wait": False}.get(name, True)


def test_the_exception_of_a_waiting_task_is_seen_only_while_it_is_handled():
    async def look(task):
        return list(handled_exceptions(task))

    async def seen():
        return await asyncio.create_task(look(asyncio.current_task()))

    async def work(error):
        assert await seen() == []
        try:
            raise error
        except KeyError:
            assert await seen() == [error]
        assert await seen() == []

    async def main():
        await work(KeyError())

    asyncio.run(main())
