"""Runs the pure function of a route: on the event loop if it is quick, and otherwise in a child process.

A fork gives the child a state that does not change. A thread would not do: a regular expression keeps the GIL.
"""

import asyncio
import gc
import json
import os
import signal
import socket
import traceback
from collections.abc import Callable, Hashable
from types import FrameType
from typing import Any, Final, NoReturn

from client.schemas.format import InvalidSchema
from node.registry.errors import Code, RegistryError
from node.registry.records import Change, Record
from node.registry.routes import BareText

#: The processor time after which a function starts again in a child. What a child parses is not cached.
_TURN_S_MAX: Final = 0.2
_SIGNAL_INTERVAL_S: Final = 0.01
_CHILDREN_MAX: Final = 2
#: The long computations that wait, run, or whose results are kept.
_JOBS_MAX: Final = 16


class _TurnEnded(BaseException):
    """Is no Exception, so that no parser catches it."""


class Computations:
    """Must be used in the main thread, where a timer's signal can interrupt a function."""

    def __init__(self) -> None:
        self._jobs: dict[Hashable, asyncio.Task[Any]] = {}
        self._children = asyncio.Semaphore(_CHILDREN_MAX)
        signal.signal(signal.SIGVTALRM, _end_turn)

    async def run(self, function: Callable[[], Any], key: Hashable, time_s_max: float) -> Any:
        """Calls with one `key` share a child's result, as when many producers start with one large schema."""
        if key not in self._jobs:
            try:
                return _run_for_a_turn(function)
            except _TurnEnded:
                pass
            if len(self._jobs) >= _JOBS_MAX:
                self._jobs = {other: job for other, job in self._jobs.items() if not job.done()}
            if len(self._jobs) >= _JOBS_MAX:
                raise RegistryError(Code.TIMEOUT, "The registry is busy with other large schemas: try again")
            self._jobs[key] = asyncio.create_task(self._job(function, key, time_s_max))
        return await asyncio.shield(self._jobs[key])

    async def _job(self, function: Callable[[], Any], key: Hashable, time_s_max: float) -> Any:
        try:
            async with self._children:
                return await _run_in_child(function, time_s_max)
        except BaseException:
            del self._jobs[key]
            raise


def _run_for_a_turn(function: Callable[[], Any]) -> Any:
    # A collection of the whole heap is not the function's work, and a finalizer would swallow the exception.
    collects = gc.isenabled()
    gc.disable()
    signal.setitimer(signal.ITIMER_VIRTUAL, _TURN_S_MAX, _SIGNAL_INTERVAL_S)
    try:
        return _interruptible(function)
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        if collects:
            gc.enable()


def _interruptible(function: Callable[[], Any]) -> Any:
    """Marks the part of the stack in which `_end_turn` may raise."""
    return function()


def _end_turn(_: int, frame: FrameType | None) -> None:
    for each, _ in traceback.walk_stack(frame):
        # A format's parser is imported on first use, and half an import cannot be repeated.
        if each.f_code.co_filename.startswith("<frozen importlib"):
            return
        if each.f_code is _interruptible.__code__:
            raise _TurnEnded


async def _run_in_child(function: Callable[[], Any], time_s_max: float) -> Any:
    own_end, childs_end = socket.socketpair()
    with own_end:
        with childs_end:
            if (pid := os.fork()) == 0:
                _be_child(function, time_s_max, childs_end)
        output = bytearray()
        try:
            own_end.setblocking(False)
            while chunk := await asyncio.get_running_loop().sock_recv(own_end, 2**16):
                output += chunk
        except BaseException:
            os.kill(pid, signal.SIGKILL)
            raise
        finally:
            exit_code = os.waitstatus_to_exitcode((await asyncio.to_thread(os.waitpid, pid, 0))[1])
    if exit_code == -signal.SIGVTALRM:
        cure = "use smaller schemas, or a level that is not transitive"
        raise RegistryError(Code.TOO_LARGE, f"The request needs more than {time_s_max} s to compute: {cure}")
    if exit_code:
        raise ChildProcessError(f"the process for a long request has ended with the code {exit_code}")
    return _result_of(json.loads(output))


def _be_child(function: Callable[[], Any], time_s_max: float, output: socket.socket) -> NoReturn:
    try:
        gc.freeze()
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGVTALRM, signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        # The parent's port and connections must close when the parent closes them.
        os.closerange(3, output.fileno())
        os.closerange(output.fileno() + 1, max(map(int, os.listdir("/dev/fd"))) + 1)
        signal.setitimer(signal.ITIMER_VIRTUAL, time_s_max)
        output.sendall(json.dumps(_outcome_of(function)).encode())
        os._exit(0)
    finally:
        os._exit(1)


def _outcome_of(function: Callable[[], Any]) -> list[Any]:
    """Return the function's result or exception as a JSON value."""
    try:
        result = function()
    except RegistryError as error:
        return ["refused", error.code, str(error)]
    except InvalidSchema as error:
        return ["invalid", str(error)]
    except Exception:
        return ["failed", traceback.format_exc()]
    if isinstance(result, Change):
        return ["change", result.result, [(key.hex(), value and value.hex()) for key, value in result.records]]
    return ["text" if isinstance(result, BareText) else "json", result]


def _result_of(outcome: list[Any]) -> Any:
    match outcome:
        case ["json", result]:
            return result
        case ["text", text]:
            return BareText(text)
        case ["change", result, pairs]:
            return Change(result, [Record(bytes.fromhex(key), value and bytes.fromhex(value)) for key, value in pairs])
        case ["refused", code, message]:
            raise RegistryError(Code(code), message)
        case ["invalid", message]:
            raise InvalidSchema(message)
    raise ChildProcessError(outcome[1])
