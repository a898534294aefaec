"""Answers that one broker gives to another."""

import asyncio
from contextlib import suppress

from broker.requests.responses import Later, settled
from cluster.wire.messages.transactions import WriteTxnMarkersResponse
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.wire_rig import on_loop


@on_loop
async def test_an_answer_that_nobody_waits_for_any_more_does_no_harm() -> None:
    """The broker that asked has died. The one that answers must not die of it."""
    later: Later[WriteTxnMarkersResponse] = Later()
    waiting = asyncio.ensure_future(settled(later))
    await turn()
    waiting.cancel()
    with suppress(asyncio.CancelledError):
        await waiting
    later.complete(WriteTxnMarkersResponse())


@on_loop
async def test_a_later_answer_is_waited_for() -> None:
    later: Later[WriteTxnMarkersResponse] = Later()
    waiting = asyncio.ensure_future(settled(later))
    await turn()
    response = WriteTxnMarkersResponse()
    later.complete(response)
    assert await waiting is response
