"""Reports unexpected exceptions where the code goes on after them."""

import asyncio
from typing import Any


def report_failure(subject: str, error: BaseException) -> None:
    """Pass `error` to the event loop's exception handler, which logs it.

    In a node, this call does not return if an assertion has failed: a process with a broken invariant must not go on
    serving. Any other exception costs only the request or its connection, because a client may be able to repeat it.
    """
    context = {"message": f"{subject} failed unexpectedly", "exception": error}
    asyncio.get_running_loop().call_exception_handler(context)


def report_if_assertion(subject: str, error: BaseException | None) -> None:
    """Call this with an exception that may never be raised again."""
    if isinstance(error, AssertionError):
        report_failure(subject, error)


def discard_outcome(done: "asyncio.Future[Any]") -> None:
    """Drop the result or the exception of a future that nobody waits for any more, except for a failed assertion."""
    if not done.cancelled():
        report_if_assertion("an abandoned task", done.exception())


async def cancel_and_wait(*tasks: "asyncio.Future[Any]") -> None:
    """End tasks whose outcome is no longer needed."""
    for task in tasks:
        task.cancel()
        task.add_done_callback(discard_outcome)
    if tasks:
        await asyncio.wait(tasks)
