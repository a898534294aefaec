"""Responses to requests from other brokers."""

import asyncio
from contextlib import suppress

from broker.requests.responses import DeferredResponse, await_response
from cluster.wire.messages.transactions import WriteTxnMarkersResponse
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.wire_rig import on_loop


@on_loop
async def test_completing_a_response_after_its_waiter_was_cancelled_is_harmless() -> None:
    """The requesting broker has died. This must not crash the responding broker."""
    later: DeferredResponse[WriteTxnMarkersResponse] = DeferredResponse()
    waiting = asyncio.ensure_future(await_response(later))
    await turn()
    waiting.cancel()
    with suppress(asyncio.CancelledError):
        await waiting
    later.complete(WriteTxnMarkersResponse())


@on_loop
async def test_a_deferred_response_is_awaited() -> None:
    later: DeferredResponse[WriteTxnMarkersResponse] = DeferredResponse()
    waiting = asyncio.ensure_future(await_response(later))
    await turn()
    response = WriteTxnMarkersResponse()
    later.complete(response)
    assert await waiting is response
