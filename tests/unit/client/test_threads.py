"""Tests for submitting work to another thread's event loop."""

import asyncio
import gc
import threading

import pytest

from client.threads import start_on


async def answer(query):
    await asyncio.sleep(0)
    return query * 2


def test_work_is_done_on_the_loop_of_another_thread():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    assert start_on(loop, answer(21)).result(10) == 42
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def test_work_for_a_closed_loop_is_rejected_without_a_warning(recwarn):
    # The garbage of earlier tests may warn too.
    gc.collect()
    recwarn.clear()
    loop = asyncio.new_event_loop()
    loop.close()
    with pytest.raises(RuntimeError, match="closed"):
        start_on(loop, answer(21))
    gc.collect()
    assert not recwarn.list
