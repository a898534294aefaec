"""A node's parent process, which starts the controller and the broker as children and supervises them.

The two roles are separate processes so that one's work cannot delay the other's heartbeats. Neither outlives the
parent. A crashed controller is restarted from its journal. The crash of a node's only broker stops the node, because
its disk may have failed; one of several brokers is restarted alone. A role that exits because the disk is full is
restarted once there is free space. The supervisor deletes the disk reserve file if that space is needed. The monitor,
for a metrics port, and the schema registry are optional children whose failure never stops the node.
"""

import logging
import os
import signal
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic, sleep

from cluster.config.node import NodeConfig
from cluster.host.disk import HostDisk
from cluster.storage import FREE_BYTES_MIN, RESERVE_FILE
from node.runtime.processes import EXIT_DISK_FULL, EXIT_REFUSED, EXIT_RESTART, SignalQueue, describe_exit, fork, reap

log = logging.getLogger(__name__)

#: If a role crashes more often than this within a minute, the node stops.
RESTARTS_PER_MINUTE = 5
#: Delay before a role is restarted.
RESTART_DELAY_S = 0.1
#: Minimum time between two starts of an optional child.
MONITOR_RESTART_INTERVAL_S = 5.0
#: Time allowed for each role to shut down before it is killed.
BROKER_STOP_TIMEOUT_S = 20.0
CONTROLLER_STOP_TIMEOUT_S = 5.0
MONITOR_STOP_TIMEOUT_S = 1.0

RoleMain = Callable[[NodeConfig], int]


class Supervisor:
    """Supervises one node. The functions run in the children and return their exit codes."""

    def __init__(
        self,
        config: NodeConfig,
        controller_main: RoleMain,
        broker_main: RoleMain,
        monitor_main: RoleMain | None = None,
        registry_main: RoleMain | None = None,
        further_brokers: Sequence[tuple[NodeConfig, RoleMain]] = (),
    ) -> None:
        self._config = config
        self._controller_main = controller_main
        self._broker_mains = [(config, broker_main), *further_brokers] if config.is_broker else []
        optional = {"monitor": monitor_main, "registry": registry_main}
        self._optional_mains = {role: main for role, main in optional.items() if main is not None}
        #: The roles of the running optional children, by pid.
        self._optional: dict[int, str] = {}
        self._next_start = dict.fromkeys(optional, 0.0)
        self._controller: int | None = None
        #: The running brokers, by pid.
        self._brokers: dict[int, tuple[NodeConfig, RoleMain]] = {}
        self._restart_times: dict[str, list[float]] = {}
        #: The directories and start functions of the roles that are waiting for disk space.
        self._waiting_for_space: list[tuple[str, Callable[[], None]]] = []
        self._signals = SignalQueue()

    def run(self) -> int:
        """Start the roles and supervise them until a signal or a failure. Return the node's exit code."""
        if self._config.is_controller:
            self._start_controller()
        for config, main in self._broker_mains:
            self._start_broker(config, main)
        while True:
            self._start_optional_if_due()
            received = self._signals.wait(1.0)
            if received in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                log.info("node %d is stopping: %s", self._config.node_id, signal.Signals(received).name)
                self._stop()
                return 0
            # Handle all exited children first, so that `_stop` does not signal a reaped pid.
            failures = [failure for pid, code in reap() if (failure := self._on_exit(pid, code)) is not None]
            if failures:
                log.critical("node %d is stopping: %s", self._config.node_id, failures[0])
                self._stop()
                return 1
            # Free space only after a second without signals, so that a running broker has seen the full disk and
            # stopped appending.
            if received is None:
                for directory, start in list(self._waiting_for_space):
                    if self._make_space(directory):
                        log.info("node %d: the disk has free space again", self._config.node_id)
                        self._waiting_for_space.remove((directory, start))
                        start()

    def _make_space(self, directory: str) -> bool:
        """Release the disk reserve if a role cannot start otherwise, and return whether it can start."""
        disk = HostDisk(directory)
        if not disk.has_capacity(FREE_BYTES_MIN):
            with suppress(FileNotFoundError):
                disk.unlink(RESERVE_FILE)
        return disk.has_capacity(FREE_BYTES_MIN)

    def _fork(self, role: str, main: RoleMain, config: NodeConfig) -> int:
        name = f"{role}-{config.node_id}"
        return fork(name, lambda: main(config), parent_death_signal=signal.SIGKILL)

    def _start_controller(self) -> None:
        self._controller = self._fork("controller", self._controller_main, self._config)

    def _start_broker(self, config: NodeConfig, main: RoleMain) -> None:
        self._brokers[self._fork("broker", main, config)] = config, main

    def _start_optional_if_due(self) -> None:
        for role, main in self._optional_mains.items():
            if role not in self._optional.values() and monotonic() >= self._next_start[role]:
                self._next_start[role] = monotonic() + MONITOR_RESTART_INTERVAL_S
                self._optional[self._fork(role, main, self._config)] = role

    def _on_exit(self, pid: int, code: int) -> str | None:
        """Handle a child's exit. Return the reason if the node must stop, else None."""
        if role := self._optional.pop(pid, None):
            log.error("%s %d exited (%s) and will be restarted", role, self._config.node_id, describe_exit(code))
            return None
        if pid == self._controller:
            self._controller = None
            return self._restart(self._start_controller, "controller", self._config, code)
        if pid not in self._brokers:
            return None
        config, main = self._brokers.pop(pid)
        if code == EXIT_RESTART:
            sleep(RESTART_DELAY_S)
            self._start_broker(config, main)
            return None
        if len(self._broker_mains) == 1 and code not in (EXIT_DISK_FULL, EXIT_REFUSED):
            return f"its broker exited ({describe_exit(code)})"
        return self._restart(partial(self._start_broker, config, main), "broker", config, code)

    def _restart(self, start: Callable[[], None], role: str, config: NodeConfig, code: int) -> str | None:
        """Restart a role now or when there is space, or return the reason why the node must stop."""
        if code == EXIT_DISK_FULL:
            self._wait_for_space(start, role, config)
            return None
        if code == EXIT_REFUSED:
            return f"its {role} refused to run; see the error above"
        now, name = monotonic(), f"{role} {config.node_id}"
        recent = [at for at in self._restart_times.get(name, ()) if at > now - 60.0]
        if len(recent) >= RESTARTS_PER_MINUTE:
            return f"its {role} exited ({describe_exit(code)}), {len(recent) + 1} times in a minute"
        self._restart_times[name] = [*recent, now]
        log.error("%s exited (%s) and is being restarted", name, describe_exit(code))
        sleep(RESTART_DELAY_S)
        start()
        return None

    def _wait_for_space(self, start: Callable[[], None], role: str, config: NodeConfig) -> None:
        required_mib = FREE_BYTES_MIN >> 20
        log.error(
            "the %s of node %d is waiting until %d MiB can be written to its disk; check free space, quotas and inodes",
            role,
            config.node_id,
            required_mib,
        )
        self._waiting_for_space.append((config.log_dir, start))

    def _stop(self) -> None:
        """Stop the brokers first and together, because the controllers must move their leaderships to other nodes."""
        self._terminate(set(self._brokers), BROKER_STOP_TIMEOUT_S, "broker")
        if self._controller is not None:
            self._terminate({self._controller}, CONTROLLER_STOP_TIMEOUT_S, "controller")
        while self._optional:
            pid, role = self._optional.popitem()
            self._terminate({pid}, MONITOR_STOP_TIMEOUT_S, role)

    def _terminate(self, pids: set[int], timeout_s: float, role: str) -> None:
        for pid in pids:
            os.kill(pid, signal.SIGTERM)
        deadline = monotonic() + timeout_s
        while monotonic() < deadline:
            exited = {exited_pid for exited_pid, _ in reap()}
            if self._controller in exited:
                self._controller = None
            self._optional = {child: name for child, name in self._optional.items() if child not in exited}
            pids -= exited
            if not pids:
                return
            self._signals.wait(min(0.5, deadline - monotonic()))
        for pid in pids:
            log.error("the %s did not stop in %.0f s and is being killed", role, timeout_s)
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
