"""`blumfeld run`: a cluster for as long as a command runs, whatever language it is written in."""

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from types import FrameType
from typing import Final

from node.testing.cluster_handle import kept_cluster

#: Variables in which the command finds the cluster.
ADDRESS_VARIABLES: Final = ("KAFKA_BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVERS")

#: What shells add to the number of the signal that ended a command.
_SIGNALLED: Final = 128

#: A terminal sends these to all of its foreground processes, so the command has them already.
_FROM_TERMINAL: Final = (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP)
_WATCHED: Final = (*_FROM_TERMINAL, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2)


def run_with_cluster(command: Sequence[str], nodes: int, settings: Mapping[str, str]) -> int:
    """Run `command`, and return its exit code as a shell would tell it. Raises ClusterError and OSError."""
    signals = _Signals()
    try:
        with kept_cluster(nodes, settings) as cluster:
            address = cluster.local.bootstrap_servers
            signals.hold()
            process = subprocess.Popen(command, env={**os.environ, **dict.fromkeys(ADDRESS_VARIABLES, address)})
            signals.forward_to(process)
            code = process.wait()
            # From here on there is nobody to tell, and the cluster must end in peace.
            signals.hold()
    except _Interrupted as interrupted:
        return _SIGNALLED + interrupted.number
    return _SIGNALLED - code if code < 0 else code


class _Interrupted(BaseException):
    """A signal came before the command ran."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self.number = number


class _Signals:
    """Takes over the signals of this process: they end the start of the cluster, then they are the command's."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        #: None while a signal may interrupt.
        self._held: list[int] | None = None
        for number in _WATCHED:
            # What nohup and shells without job control ignore stays ignored, by the command too.
            if signal.getsignal(number) is not signal.SIG_IGN:
                signal.signal(number, self._on_signal)

    def hold(self) -> None:
        """Signals wait until there is a process for them."""
        self._process, self._held = None, []

    def forward_to(self, process: "subprocess.Popen[bytes]") -> None:
        self._process = process
        for number in self._held or ():
            process.send_signal(number)

    def _on_signal(self, number: int, _frame: FrameType | None) -> None:
        if self._process is not None:
            if number not in _FROM_TERMINAL or not _is_in_foreground():
                self._process.send_signal(number)
        elif self._held is not None:
            self._held.append(number)
        else:
            raise _Interrupted(number)


def _is_in_foreground() -> bool:
    """Whether what is typed at a terminal reaches this process group."""
    try:
        terminal = os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY)
    except OSError:
        return False
    try:
        return os.tcgetpgrp(terminal) == os.getpgrp()
    except OSError:
        return False
    finally:
        os.close(terminal)
