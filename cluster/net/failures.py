"""Reports an unexpected exception of a request handler."""

import asyncio


def report_failure(subject: str, error: BaseException) -> None:
    """Pass `error` to the event loop's exception handler, which logs it.

    In a node, this call does not return if an assertion has failed: a process with a broken invariant must not go on
    serving. Any other exception costs only the request or its connection, because a client may be able to repeat it.
    """
    context = {"message": f"{subject} failed unexpectedly", "exception": error}
    asyncio.get_running_loop().call_exception_handler(context)
