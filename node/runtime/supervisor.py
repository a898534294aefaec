"""A node's parent process, which starts the controller and the brokers as children and supervises them.

The roles are separate processes so that one's work cannot delay another's heartbeats. None outlives the parent. A
crashed controller is restarted from its journal. The crash of a node's only broker stops the node, because its disk may
have failed. On a node with several brokers, a crashed role is restarted alone, and one that cannot run is suspended for
as long as another broker runs. A role that exits because the disk is full is restarted once there is free space. The
supervisor deletes the disk reserve file if that space is needed. The monitor, for a metrics port, the schema
registry and the REST proxy are optional children whose failure never stops the node.
"""

import logging
import os
import signal
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from time import monotonic, sleep

from cluster.config.node import NodeConfig
from cluster.host.disk import HostDisk
from cluster.storage import FREE_BYTES_MIN, RESERVE_FILE
from node.monitoring.channel import Channel
from node.runtime.broker_directories import why_unusable
from node.runtime.directory_locks import DirectoryLocks
from node.runtime.log_files import rotate_if_full
from node.runtime.processes import (
    EXIT_DISK_FULL,
    EXIT_DISK_UNUSABLE,
    EXIT_REFUSED,
    EXIT_RESTART,
    SignalQueue,
    describe_exit,
    fork,
    reap,
)
from node.runtime.suspension import run_suspended

log = logging.getLogger(__name__)

#: If a role crashes more often than this within a minute, it is suspended or the node stops.
RESTARTS_PER_MINUTE = 5
#: Delay before a role is restarted.
RESTART_DELAY_S = 0.1
#: How long a role stays suspended although its directory is usable.
SUSPENSION_S = 60.0
#: Minimum time between two starts of an optional child.
MONITOR_RESTART_INTERVAL_S = 5.0
#: Time allowed for each role to shut down before it is killed. The deployments allow 60 s for all.
BROKER_STOP_TIMEOUT_S = 50.0
CONTROLLER_STOP_TIMEOUT_S = 5.0
MONITOR_STOP_TIMEOUT_S = 1.0

#: Runs in a child, and returns its exit code.
Main = Callable[[], int]


@dataclass(slots=True, eq=False)
class Role:
    #: "controller" or "broker".
    kind: str
    config: NodeConfig
    main: Main
    channel: Channel | None = None
    #: Whether the role's process is that of `run_suspended`.
    is_suspended: bool = False
    restart_times: list[float] = field(default_factory=list)


class Supervisor:
    """Supervises one node. `optional` has the optional children by name. `log_file` is kept bounded."""

    def __init__(
        self,
        node_id: int,
        roles: Sequence[Role],
        optional: Mapping[str, Main],
        locks: DirectoryLocks,
        log_file: Path | None = None,
    ) -> None:
        self._node_id = node_id
        self._roles = roles
        self._brokers = [role for role in roles if role.kind == "broker"]
        self._optional_mains = optional
        self._locks = locks
        self._log_file = log_file
        #: The running children by pid: roles, and the names of optional ones.
        self._children: dict[int, Role | str] = {}
        self._next_start = dict.fromkeys(optional, 0.0)
        self._waiting_for_space: list[Role] = []
        self._signals = SignalQueue()

    def run(self) -> int:
        """Start the roles and supervise them until a signal or a failure. Return the node's exit code."""
        has_terminal = sys.stderr.isatty()
        for role in self._roles:
            if role.config.log_dir in self._locks:
                self._start(role)
            else:
                self._suspend(role)
        while True:
            self._start_optional_if_due()
            received = self._signals.wait(1.0)
            if received == signal.SIGHUP and not has_terminal:
                log.info("SIGHUP is ignored: renewed certificates need no signal, and changed settings a restart")
            elif received in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                log.info("node %d is stopping: %s", self._node_id, signal.Signals(received).name)
                self._stop()
                return 0
            failures = [failure for child, code in self._reap() if (failure := self._on_exit(child, code)) is not None]
            if failures:
                log.critical("node %d is stopping: %s", self._node_id, failures[0])
                self._stop()
                return 1
            # Free space only after a second without signals, so that a running broker has seen the full disk and
            # stopped appending.
            if received is None:
                self._start_those_with_space()
            if self._log_file is not None:
                rotate_if_full(self._log_file)

    def _start_those_with_space(self) -> None:
        for role in list(self._waiting_for_space):
            # If the disk has failed meanwhile, the role reports that.
            with suppress(OSError):
                if not _make_space(role.config.log_dir):
                    continue
                log.info("node %d: the disk has free space again", self._node_id)
            self._waiting_for_space.remove(role)
            self._start(role)

    def _fork(self, child: Role | str, main: Main, directories: Sequence[str] = ()) -> None:
        def run() -> int:
            self._locks.keep_only(directories)
            return main()

        name = f"{child.kind}-{child.config.node_id}" if isinstance(child, Role) else f"{child}-{self._node_id}"
        self._children[fork(name, run, parent_death_signal=signal.SIGKILL)] = child

    def _start(self, role: Role) -> None:
        def run() -> int:
            return EXIT_DISK_UNUSABLE if len(self._brokers) > 1 and why_unusable(role.config) else role.main()

        role.is_suspended = False
        self._fork(role, run, [role.config.log_dir])

    def _suspend(self, role: Role, reason: str = "its directory cannot be used", duration_min_s: float = 1.0) -> None:
        role.is_suspended = True
        self._locks.keep_only([each.config.log_dir for each in self._roles if not each.is_suspended])
        self._fork(role, partial(run_suspended, role.kind, role.config, role.channel, reason, duration_min_s))

    def _resume(self, role: Role, code: int) -> None:
        """Go on after the process of a suspended role has ended with `code`."""
        if code != 0:
            sleep(RESTART_DELAY_S)
            self._suspend(role)
        elif problem := self._locks.take(role.config.log_dir):
            self._suspend(role, problem, SUSPENSION_S)
        else:
            log.info("%s %d is started again in %s", role.kind, role.config.node_id, role.config.log_dir)
            self._start(role)

    def _start_optional_if_due(self) -> None:
        for name, main in self._optional_mains.items():
            if name not in self._children.values() and monotonic() >= self._next_start[name]:
                self._next_start[name] = monotonic() + MONITOR_RESTART_INTERVAL_S
                self._fork(name, main)

    def _reap(self) -> list[tuple[Role | str, int]]:
        """Forget the exited children, whose pids must not be signalled, and return them with their exit codes."""
        return [(self._children.pop(pid), code) for pid, code in reap() if pid in self._children]

    def _on_exit(self, role: Role | str, code: int) -> str | None:
        """Handle a child's exit. Return the reason if the node must stop, else None."""
        if isinstance(role, str):
            log.error("%s %d exited (%s) and will be restarted", role, self._node_id, describe_exit(code))
        elif role.is_suspended:
            self._resume(role, code)
        elif code == EXIT_DISK_FULL:
            self._wait_for_space(role)
        elif (failure := self._why_not_restart(role, code)) is None:
            sleep(RESTART_DELAY_S)
            self._start(role)
        elif not self._can_run_without(role, code):
            return f"its {role.kind} {failure}"
        elif code == EXIT_DISK_UNUSABLE:
            self._suspend(role)
        else:
            self._suspend(role, f"it {failure}", SUSPENSION_S)
        return None

    def _why_not_restart(self, role: Role, code: int) -> str | None:
        """Return why the role is not restarted at once, or count the restart."""
        if code == EXIT_RESTART:
            return None
        if code == EXIT_REFUSED:
            return "refused to run; the log has the reason"
        if code == EXIT_DISK_UNUSABLE:
            return f"cannot use {role.config.log_dir}"
        if self._brokers == [role]:
            return f"exited ({describe_exit(code)})"
        now = monotonic()
        role.restart_times = [*(at for at in role.restart_times if at > now - 60.0), now]
        if len(role.restart_times) > RESTARTS_PER_MINUTE:
            return f"exited ({describe_exit(code)}), {len(role.restart_times)} times in a minute"
        log.error("%s %d exited (%s) and is being restarted", role.kind, role.config.node_id, describe_exit(code))
        return None

    def _can_run_without(self, role: Role, code: int) -> bool:
        # A controller also refuses when the node is in the wrong cluster, where its brokers must not go on.
        if role.kind == "controller" and code == EXIT_REFUSED:
            return False
        return any(not each.is_suspended and each.config is not role.config for each in self._brokers)

    def _wait_for_space(self, role: Role) -> None:
        log.error(
            "the %s of node %d is waiting until %d MiB can be written to its disk; check free space, quotas and inodes",
            role.kind,
            role.config.node_id,
            FREE_BYTES_MIN >> 20,
        )
        self._waiting_for_space.append(role)

    def _stop(self) -> None:
        """Stop the brokers first and together, because the controllers must move their leaderships to other nodes."""
        self._terminate("broker", BROKER_STOP_TIMEOUT_S)
        self._terminate("controller", CONTROLLER_STOP_TIMEOUT_S)
        for name in reversed(list(self._optional_mains)):
            self._terminate(name, MONITOR_STOP_TIMEOUT_S)

    def _terminate(self, kind: str, timeout_s: float) -> None:
        pids = {pid for pid, each in self._children.items() if (each.kind if isinstance(each, Role) else each) == kind}
        for pid in pids:
            os.kill(pid, signal.SIGTERM)
        deadline = monotonic() + timeout_s
        while pids and monotonic() < deadline:
            self._signals.wait(min(0.5, deadline - monotonic()))
            self._reap()
            pids.intersection_update(self._children)
        for pid in pids:
            log.error("the %s did not stop in %.0f s and is being killed", kind, timeout_s)
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


def _make_space(directory: str) -> bool:
    """Release the disk reserve if a role cannot start otherwise, and return whether it can start."""
    disk = HostDisk(directory)
    if not disk.has_capacity(FREE_BYTES_MIN):
        with suppress(FileNotFoundError):
            disk.unlink(RESERVE_FILE)
    return disk.has_capacity(FREE_BYTES_MIN)
