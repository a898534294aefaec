"""An awaited call of a test cluster ends as the blocking call does."""

import asyncio

import pytest

from testkit.temporary.awaitable_calls import awaitable


def read():
    pytest.fail("the wrong record")


def test_a_failure_that_is_no_exception_reaches_the_awaiting_test():
    async def wait():
        await asyncio.wait_for(awaitable(read)(), 5)

    with pytest.raises(pytest.fail.Exception, match="the wrong record"):
        asyncio.run(wait())
