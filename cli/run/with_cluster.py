"""`blumfeld run`: runs any command with a temporary cluster that lasts until the command exits."""

import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from types import FrameType
from typing import TYPE_CHECKING, Final, NamedTuple

from testkit.temporary.cluster_handle import ClusterHandle, helper_cluster, variables_for

if TYPE_CHECKING:
    from testkit.temporary.declared_state import DeclaredState
    from testkit.temporary.secured import SecuredCluster
    from tools.test_support.users import Permissions

#: Shells report a command killed by a signal as this plus the signal number.
_SIGNAL_EXIT_BASE: Final = 128

#: A terminal sends these to the whole foreground process group, so they need no forwarding.
_TERMINAL_SIGNALS: Final = (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP)
_HANDLED_SIGNALS: Final = (*_TERMINAL_SIGNALS, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2)


class Security(NamedTuple):
    """The options of --secure. Without a `user`, the command acts as the administrator."""

    user: str | None
    permissions: "Permissions"
    mutual_tls: bool


def run_with_cluster(
    command: Sequence[str],
    nodes: int,
    settings: Mapping[str, str],
    *,
    faults: bool = False,
    security: Security | None = None,
    port: int | None = None,
    registry_port: int | None = None,
    declared: "DeclaredState | None" = None,
) -> int:
    """Run `command` and return its exit code, using the shell's convention for signals. Raises ClusterError,
    OSError.
    """
    signals = _Signals()
    try:
        with helper_cluster(
            nodes, settings, faults=faults, secure=security is not None, port=port, registry_port=registry_port
        ) as cluster:
            secured, variables = None, variables_for(cluster.client_servers, cluster)
            if declared is not None:
                declared.apply(cluster.local)
            if security is not None:
                secured, variables = _log_in(cluster, security, declared)
            signals.defer()
            process = subprocess.Popen(command, env={**os.environ, **variables})
            signals.forward_to(process)
            code = process.wait()
            # The command has exited. Keep signals from interrupting the cluster's cleanup.
            signals.defer()
            if code and secured is not None and (denials := secured.report()):
                print(f"blumfeld run: denials while the command ran:\n{denials}", file=sys.stderr)
    except _Interrupted as interrupted:
        return _SIGNAL_EXIT_BASE + interrupted.number
    return _SIGNAL_EXIT_BASE - code if code < 0 else code


def _log_in(
    cluster: ClusterHandle, security: Security, declared: "DeclaredState | None"
) -> "tuple[SecuredCluster, dict[str, str]]":
    """Create the command's user, and return its variables."""
    # Imported late, to keep the start of a plain cluster fast.
    from testkit.temporary.secured import SecuredCluster

    secured = SecuredCluster(cluster, declared)
    if security.user is None:
        return secured, secured.administrator.environment
    if declared is None:
        user = secured.create_user(security.user, security.permissions, mutual_tls=security.mutual_tls)
    else:
        user = secured.service(security.user, mutual_tls=security.mutual_tls)
    return secured, user.environment


class _Interrupted(BaseException):
    """A signal arrived before the command started."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self.number = number


class _Signals:
    """Handles this process's signals: they abort the cluster's startup, and are later forwarded to the command."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        #: The deferred signals, or None while a signal should abort the startup.
        self._deferred: list[int] | None = None
        for number in _HANDLED_SIGNALS:
            # A signal ignored by nohup or the shell stays ignored, also for the command.
            if signal.getsignal(number) is not signal.SIG_IGN:
                signal.signal(number, self._on_signal)

    def defer(self) -> None:
        """Defer signals until `forward_to` is called."""
        self._process, self._deferred = None, []

    def forward_to(self, process: "subprocess.Popen[bytes]") -> None:
        self._process = process
        for number in self._deferred or ():
            process.send_signal(number)

    def _on_signal(self, number: int, _frame: FrameType | None) -> None:
        if self._process is not None:
            if number not in _TERMINAL_SIGNALS or not _is_in_foreground():
                self._process.send_signal(number)
        elif self._deferred is not None:
            self._deferred.append(number)
        else:
            raise _Interrupted(number)


def _is_in_foreground() -> bool:
    """Return whether this process group is the terminal's foreground group."""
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
