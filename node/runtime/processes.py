"""Helpers for forking child processes after all modules have been imported.

Forked children share the parent's memory copy-on-write, so each costs a few megabytes instead of forty and starts in
milliseconds. This is safe only if no thread, event loop or gRPC object exists before the fork, so parent processes are
single-threaded and only start, watch and stop their children.
"""

import ctypes
import gc
import logging
import os
import resource
import select
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from threading import Thread

log = logging.getLogger(__name__)

_PR_SET_PDEATHSIG = 1
_PR_GET_PDEATHSIG = 2
_PR_SET_NAME = 15
_PARENT_CHECK_INTERVAL_S = 0.1

#: Exit code of a role that refuses to run and has logged the reason.
EXIT_REFUSED = 3
#: Exit code of a role whose disk is full. It is restarted when space is free.
EXIT_DISK_FULL = 4
#: The broker asks to be started again.
EXIT_RESTART = 5
#: The role has not started, because its directory has failed or is not mounted.
EXIT_DISK_UNUSABLE = 6

#: Signals that a parent handles. A child resets them to the default action.
_HANDLED_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD)


def prepare_to_fork() -> None:
    """Freeze the heap so that it stays shared, and raise the file limit. Call once, after imports and before
    forking.
    """
    gc.freeze()
    raise_open_file_limit()


def raise_open_file_limit() -> None:
    """Raise the open-file limit to the maximum. The usual 1,024 exists only for programs that use `select`."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # macOS reports an unlimited hard limit but rejects values above 10,240.
    for limit in (hard, 10_240):
        if soft != resource.RLIM_INFINITY and (limit > soft or limit == resource.RLIM_INFINITY):
            try:
                resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            except (OSError, ValueError):
                continue
            return


def fork(name: str, main: Callable[[], int], *, parent_death_signal: int | None, new_group: bool = False) -> int:
    """Run `main` in a child process, which exits with its result. Return the child's pid.

    The child receives `parent_death_signal` when this process dies for any reason. `new_group` makes the
    child a process group leader, so that it and its children can be signalled together.

    A group leader that must outlive this process also gets its own session: Linux divides CPU time between sessions
    first, so a busy client in our session could starve it. Other children stay in our session, because the kernel
    resumes a stopped child on its parent's death only if both were in the same session.
    """
    parent = os.getpid()
    sys.stdout.flush()
    sys.stderr.flush()
    pid = os.fork()
    if pid:
        return pid
    code = 70
    try:
        if new_group and parent_death_signal is None:
            os.setsid()
        elif new_group:
            os.setpgid(0, 0)
        signal.set_wakeup_fd(-1)
        for signal_number in _HANDLED_SIGNALS:
            signal.signal(signal_number, signal.SIG_DFL)
        _set_name(name)
        if parent_death_signal is not None:
            end_with_parent(parent, parent_death_signal)
        code = main()
    except BaseException:
        log.critical("%s failed", name, exc_info=True)
    finally:
        for stream in (sys.stdout, sys.stderr):
            with suppress(OSError, ValueError):
                stream.flush()
        # Not sys.exit, which would run cleanup code inherited from the parent.
        os._exit(code)


def end_with_parent(parent: int, signal_number: int) -> None:
    """Arrange that this process receives the signal when `parent` dies. Call it again after `exec`."""
    _prctl(_PR_SET_PDEATHSIG, signal_number)
    arranged = ctypes.c_int()
    _prctl(_PR_GET_PDEATHSIG, ctypes.byref(arranged))
    if os.getppid() != parent:
        os._exit(0)
    if arranged.value != signal_number:
        # Only Linux sends the signal. The thread holds no lock, so this process may still fork.
        Thread(target=_watch_parent, args=(parent, signal_number), name="parent-watch", daemon=True).start()


def _watch_parent(parent: int, signal_number: int) -> None:
    while os.getppid() == parent:
        time.sleep(_PARENT_CHECK_INTERVAL_S)
    os.kill(os.getpid(), signal_number)


class SignalQueue:
    """Catches this process's termination signals and SIGCHLD, and returns them one at a time."""

    def __init__(self) -> None:
        self._read, self._write = os.pipe()
        os.set_blocking(self._read, False)
        os.set_blocking(self._write, False)
        signal.set_wakeup_fd(self._write, warn_on_full_buffer=False)
        for signal_number in _HANDLED_SIGNALS:
            signal.signal(signal_number, lambda number, frame: None)

    def wait(self, timeout_s: float) -> int | None:
        """Return the next signal number, or None after `timeout_s`."""
        ready, _, _ = select.select([self._read], [], [], max(0.0, timeout_s))
        return os.read(self._read, 1)[0] if ready else None


def reap() -> list[tuple[int, int]]:
    """Reap the exited children and return their (pid, exit code). A negative code is the signal that killed the
    child.
    """
    exited: list[tuple[int, int]] = []
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return exited
        if pid == 0:
            return exited
        exited.append((pid, os.waitstatus_to_exitcode(status)))


def describe_exit(code: int) -> str:
    """Format an exit code, such as `exit code 3` or `killed by SIGKILL`."""
    if code >= 0:
        return f"exit code {code}"
    # Real-time signals have no names.
    return f"killed by {next((each.name for each in signal.Signals if each == -code), f'signal {-code}')}"


def _set_name(name: str) -> None:
    """Set the process name shown by `ps` and `top`, truncated to 15 bytes."""
    _prctl(_PR_SET_NAME, name.encode()[:15])


def _prctl(option: int, argument: object) -> None:
    if sys.platform == "linux":
        ctypes.CDLL(None, use_errno=True).prctl(option, argument, 0, 0, 0)
