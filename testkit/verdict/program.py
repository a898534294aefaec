"""Starts the user's commands, and signals them together with their children."""

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO


class Program:
    """A command in a session of its own. It runs as long as any process of that session does."""

    def __init__(
        self,
        command: Sequence[str],
        variables: Mapping[str, str],
        output: IO[bytes],
        log: IO[bytes],
        given: IO[bytes] | None = None,
    ) -> None:
        """`given` is the standard input. Raises OSError."""
        self._process = subprocess.Popen(
            command,
            env={**os.environ, **variables},
            stdin=given or subprocess.DEVNULL,
            stdout=output,
            stderr=log,
            start_new_session=True,
        )
        self._has_ended = False

    @property
    def exit_code(self) -> int | None:
        return self._process.poll()

    @property
    def is_running(self) -> bool:
        self._has_ended = self._has_ended or (self.exit_code is not None and not self._groups())
        return not self._has_ended

    def send(self, number: signal.Signals) -> None:
        if not self.is_running:
            return
        # The main group comes first, as the search for others takes time.
        _signal_group(self._process.pid, number)
        for group in self._groups() - {self._process.pid}:
            _signal_group(group, number)

    def _groups(self) -> set[int]:
        """Return the session's process groups. `timeout`, for example, makes one of its own."""
        session = self._process.pid
        groups = set()
        if not Path("/proc/self/stat").exists():
            return {session} if _signal_group(session, 0) else set()
        for entry in Path("/proc").iterdir():
            with suppress(OSError):
                if entry.name.isdigit() and os.getsid(int(entry.name)) == session:
                    state, _, group, *_ = (entry / "stat").read_bytes().rpartition(b")")[2].split()
                    # In a container, there may be no process that reaps orphans.
                    if state != b"Z":
                        groups.add(int(group))
        return groups


def _signal_group(group: int, number: int) -> bool:
    try:
        os.killpg(group, number)
    except (ProcessLookupError, PermissionError):
        return False
    return True
