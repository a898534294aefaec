"""Measures how much work the event loop does in one turn, in executed lines, so that no test depends on time."""

import asyncio
import sys


async def longest_turn(work):
    """Await `work()`. Return its result, and the most lines of Python that ran in one turn of the loop meanwhile."""
    loop = asyncio.get_running_loop()
    lines = longest = 0

    def count(_frame, _event, _argument):
        nonlocal lines
        lines += 1
        return count

    def end_turn():
        nonlocal lines, longest, handle
        longest, lines = max(longest, lines), 0
        handle = loop.call_soon(end_turn)

    handle = loop.call_soon(end_turn)
    previous = sys.gettrace()
    sys.settrace(count)
    try:
        result = await work()
    finally:
        sys.settrace(previous)
        handle.cancel()
    return result, max(longest, lines)
