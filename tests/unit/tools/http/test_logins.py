"""Senders with wrong passwords do not delay the checks of other users."""

import asyncio

import pytest

from tools.http.logins import LoginQueue


@pytest.mark.parametrize(
    ("wrong", "is_known"),
    [
        ([("ann", "old")] * 100, True),
        ([("eve", str(number)) for number in range(100)], False),
        ([(str(number), "guess") for number in range(100)], True),
    ],
    ids=["an old password of the same user", "one other user", "many other users"],
)
def test_a_check_does_not_wait_for_those_that_never_end(wrong, is_known):
    async def scenario():
        queue, begun = LoginQueue(), []

        async def hang():
            begun.append(None)
            await asyncio.Event().wait()

        hanging = [asyncio.create_task(queue.run(hang, each, each[0], is_known=False, timeout_s=60)) for each in wrong]
        await asyncio.sleep(0)
        assert await queue.run(lambda: asyncio.sleep(0, "yes"), "new", "ann", is_known=is_known, timeout_s=30) == "yes"
        assert 1 <= len(begun) <= 4
        assert not any(each.done() for each in hanging)

    asyncio.run(scenario())
