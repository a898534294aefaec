"""Simulated machines, each running a production controller and broker on the simulated seams.

Starts, stops, kills and restarts them, but injects no faults. These exits are violations: a server that refuses to
start, a task that fails, and a fail-stop without a disk fault.
"""

import asyncio
import errno
import logging
import random
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from broker.server import BrokerServer, StartRefused
from cluster.bucket.bucket import Bucket
from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.ids import Endpoint, Uuid, format_uuid
from cluster.seams import NetError, StateMachine
from controller.raft.barrier import StorageCorrupt, StorageFailed
from controller.raft.quorum import PySyncObjQuorum
from controller.raft.settings import RaftSettings
from controller.server import ControllerServer
from tests.sim.checks.bounds import check_bounds
from tests.sim.checks.invariants import ObservedMachine, Observer
from tests.sim.scenario import NODES, SECOND_PREFIX, Scenario
from tests.sim.simulator.disk import Medium, SimDisk
from tests.sim.simulator.host import SimClock, SimRng, SimSpawner
from tests.sim.simulator.loop import Process, ProcessExit, SimLoop, Violation
from tests.sim.simulator.net import SimNet
from tests.sim.simulator.store import SimStore
from tests.sim.simulator.tcp import SimTcp
from tests.sim.simulator.wire import Network

CLIENT_PORT: Final = 9092
CONTROLLER_PORT: Final = 9093
LOGIN_PORT: Final = 9095
CLUSTER_ID: Final = format_uuid(Uuid(b"simulated cluste"))
#: The delay before a supervisor restarts a process.
RESTART_S: Final = 0.5

log = logging.getLogger(__name__)


@dataclass(slots=True)
class Running:
    """A process and its seams."""

    process: Process
    disk: SimDisk
    clock: SimClock
    server: BrokerServer | ControllerServer


@dataclass(slots=True)
class Machine:
    """One simulated machine. `down_until_s` is the time at which it, or one of its roles, should restart."""

    node: int
    name: str
    media: dict[str, Medium]
    config: NodeConfig
    zero_ms: int
    wall_skew_ms: int = 0
    running: dict[str, Running] = field(default_factory=dict)
    #: The roles that a fault keeps stopped.
    held_down: set[str] = field(default_factory=set)
    #: Until this time, a disk fault is a valid reason for a process to exit.
    disk_trouble_until_s: float = -1.0
    #: An object store other than that of the world.
    store: SimStore | None = None


class World:
    """The whole state of one run, except the faults and the clients.

    A second cluster shares the loop and the network of the world that it runs `beside`.
    """

    def __init__(self, scenario: Scenario, beside: "World | None" = None) -> None:
        self.scenario = scenario
        self.random = random.Random(scenario.seed * 7919 + 1)
        self.prefix = "node" if beside is None else SECOND_PREFIX
        if beside is None:
            self.loop = SimLoop()
            self.network = Network(self.loop, self.random.randrange(1 << 30), scenario.weather)
            self.loop.tcp = SimTcp(self.loop, self.network)
            self.loop.set_exception_handler(self._on_unhandled)
        else:
            self.loop, self.network = beside.loop, beside.network
        self.observer = Observer()
        self.store = SimStore(scenario.seed, self.network.at)
        self.machines = {node: self._machine(node) for node in NODES}

    def _machine(self, node: int) -> Machine:
        media = {role: Medium(self.random.randrange(1 << 30)) for role in ("controller", "broker")}
        for medium in media.values():
            medium.health.sync_s = self.scenario.sync_s
        return Machine(
            node=node,
            name=f"{self.prefix}-{node}",
            media=media,
            config=_config(node, self.scenario.properties, self.prefix),
            zero_ms=self.random.randrange(1 << 40),
        )

    def processes(self) -> list[Process]:
        """Return the running server processes."""
        return [running.process for machine in self.machines.values() for running in machine.running.values()]

    async def watch_bounds(self) -> None:
        """Check the resource limits once a second, until cancelled."""
        while True:
            await asyncio.sleep(1.0)
            # The calls that wait for a paused process are tasks here, but the kernel would hold and limit them.
            check_bounds(self.network, [each for each in self.processes() if not each.paused])

    def start(self) -> None:
        for machine in self.machines.values():
            self.start_role(machine, "controller")
            self.start_role(machine, "broker")

    # Processes

    def start_role(self, machine: Machine, role: str) -> None:
        """Start a role that is not running, on a machine that has power."""
        if role in machine.running or not self.network.has_power(machine.name):
            return
        if role == "controller" and not machine.config.is_controller:
            return
        process = self.loop.new_process(f"{role}-{machine.node}", machine.name)
        process.crash = lambda: self._crash(machine, role, process)
        disk = SimDisk(machine.media[role], process)
        clock = SimClock(self.loop, machine.zero_ms)
        clock.wall_skew_ms = machine.wall_skew_ms
        self.loop.note("start", process.name)
        server = process.context().run(self._build, machine, role, process, disk, clock)
        machine.running[role] = Running(process, disk, clock, server)
        self.loop.spawn(process, self._run(machine, role, process, server), "main")

    async def _run(
        self, machine: Machine, role: str, process: Process, server: BrokerServer | ControllerServer
    ) -> None:
        try:
            await server.start()
        except (StartRefused, StorageCorrupt, StorageFailed, OSError, ValueError) as error:
            self._end(machine, role, process, f"does not start: {error!r}", error)
        except Exception as error:
            self._end(machine, role, process, f"failed while it started: {error!r}", error)

    def _build(
        self, machine: Machine, role: str, process: Process, disk: SimDisk, clock: SimClock
    ) -> BrokerServer | ControllerServer:
        net = SimNet(
            process.name,
            self.loop,
            self.network,
            process,
            lambda method, error: self._end(machine, role, process, f"{method} raised {error!r}", error),
            machine.config.timeouts,
        )
        rng = SimRng(self.random.randrange(1 << 30))
        spawner = SimSpawner(
            self.loop,
            process,
            lambda task, error: self._end(machine, role, process, f"task {task} failed: {error!r}", error),
        )
        if role == "controller":
            return self._build_controller(machine, process, net, disk, clock, rng, spawner)
        settings, timeout_ms = (
            machine.config.store,
            machine.config.properties.integer("blumfeld.remote.storage.timeout.ms"),
        )
        server = BrokerServer(
            bucket=None if settings is None else Bucket(machine.store or self.store, settings.url, timeout_ms),
            config=machine.config,
            net=net,
            disk=disk,
            clock=clock,
            rng=rng,
            spawner=spawner,
            fail_stop=lambda reason: self._fail_stop(machine, process, reason),
            exit_disk_full=lambda reason: self._fail_stop(machine, process, reason),
            secure_port=None,
            read_stores=None,
            restart=lambda reason: self._fail_stop(machine, process, reason),
        )
        observer, medium = self.observer, machine.media["broker"]
        observer.on_broker_start(machine.node, process, server, medium)
        watched = observer.brokers[machine.node]
        process.on_step = partial(observer.on_broker_step, watched)
        return server

    def _build_controller(
        self,
        machine: Machine,
        process: Process,
        net: SimNet,
        disk: SimDisk,
        clock: SimClock,
        rng: SimRng,
        spawner: SimSpawner,
    ) -> ControllerServer:
        config, node = machine.config, machine.node
        observed: ObservedMachine | None = None

        def quorum(machine_: StateMachine) -> PySyncObjQuorum:
            nonlocal observed
            observed = ObservedMachine(machine_, node, self.observer)
            settings = RaftSettings(
                snapshot_entries=self.scenario.snapshot_entries,
                retained_entries=5,
                scrub_interval_ms=5000,
                append_entries_period_ms=self.scenario.raft_heartbeat_ms,
                refuses_unclean_elections=not config.properties.boolean("unclean.leader.election.enable"),
            )
            parts = (node, config.voters, net, disk, clock, rng, spawner, observed, settings)
            return PySyncObjQuorum(*parts, has_topics=lambda: bool(server.image.topics))

        server = ControllerServer(
            config=config, net=net, disk=disk, clock=clock, rng=rng, spawner=spawner, quorum=quorum
        )
        assert observed is not None, "the server makes its quorum at once"
        observed.image = lambda: server.image
        process.on_step = lambda: self.observer.on_controller_step(node, server)
        return server

    # Process exits.

    def kill(self, machine: Machine, role: str) -> bool:
        """Kill a process as SIGKILL does, and return whether it was running."""
        running = machine.running.get(role)
        if running is None:
            return False
        self.loop.note("kill", running.process.name)
        self._bury(machine, role, running.process, power=False)
        return True

    def power_off(self, machine: Machine) -> None:
        """Cut the machine's power."""
        self.loop.note("power", machine.name)
        self.network.switch_off(machine.name)
        for role in ("controller", "broker"):
            running = machine.running.get(role)
            if running is not None:
                self._bury(machine, role, running.process, power=True)
        self.observer.on_power_loss_of_the_dead(machine.node)
        for medium in machine.media.values():
            medium.lose_power()
        self.observer.on_medium_back(machine.node)

    def power_on(self, machine: Machine) -> None:
        self.network.switch_on(machine.name)

    async def stop_role(self, machine: Machine, role: str) -> None:
        """Stop a process as SIGTERM does, and wait until it exits."""
        running = machine.running.get(role)
        if running is None:
            return
        process, server = running.process, running.server
        stopped = self.loop.create_future()

        async def stop() -> None:
            try:
                await server.stop()
            except Exception as error:
                self._end(machine, role, process, f"failed while it stopped: {error!r}", error)
            self._bury(machine, role, process, power=False)

        process.on_death.append(lambda: _settle(stopped))
        self.loop.spawn(process, stop(), "stop")
        await stopped

    def _bury(self, machine: Machine, role: str, process: Process, *, power: bool) -> None:
        running = machine.running.get(role)
        if running is not None and running.process is process:
            del machine.running[role]
            if role == "broker":
                self.observer.on_broker_death(machine.node, power=power)
        self.loop.kill(process)
        self._restart_later(machine, role)

    def _crash(self, machine: Machine, role: str, process: Process) -> None:
        """Kill a process in the middle of a step."""
        self.observer.count("crashes in the middle of a step")
        self.loop.note("crash", process.name)
        if process.on_step is not None:
            # Other processes may already have seen the effects of this step.
            process.dies_in_step = True
            try:
                process.on_step()
            except Violation as violation:
                self.loop.failure = self.loop.failure or violation
        self._bury(machine, role, process, power=False)

    def _fail_stop(self, machine: Machine, process: Process, reason: str) -> None:
        self._end(machine, "broker", process, f"stopped itself: {reason}", None)
        raise ProcessExit

    def _end(self, machine: Machine, role: str, process: Process, reason: str, error: BaseException | None) -> None:
        """Handle a process that exits by itself, which is a violation unless its disk has a fault."""
        if isinstance(error, Violation):
            self.loop.failure = self.loop.failure or error
            return
        if not process.alive or isinstance(error, ProcessExit):
            return
        log.warning("%s %s", process.name, reason, exc_info=error)
        is_disk_fault = self.has_disk_trouble(machine) and _is_storage(error, reason)
        if not is_disk_fault:
            self.fail(f"fail-stop: {process.name} {reason}", error)
        self.observer.count("fail-stops")
        self._bury(machine, role, process, power=False)

    def has_disk_trouble(self, machine: Machine) -> bool:
        return self.loop.time() <= machine.disk_trouble_until_s

    def _restart_later(self, machine: Machine, role: str) -> None:
        """Restart a role after a delay, unless a fault keeps it stopped."""

        def restart() -> None:
            if role not in machine.held_down:
                self.start_role(machine, role)

        self.network.at(self.loop.time() + RESTART_S, restart)

    def fail(self, text: str, cause: BaseException | None = None) -> None:
        """End the run with a violation. Only the first one is kept."""
        if self.loop.failure is None:
            violation = Violation(text)
            violation.__cause__ = cause
            self.loop.failure = violation

    def _on_unhandled(self, _loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if isinstance(error, Violation):
            self.loop.failure = self.loop.failure or error
        elif not isinstance(error, ProcessExit | NetError):
            self.fail(f"unhandled: {context.get('message')}: {error!r}", error)

    # Clients and fault injectors.

    def act(self, work: Coroutine[Any, Any, Any], name: str, process: Process | None = None) -> "asyncio.Task[Any]":
        """Run `work` in `process`, by default the caller's. An exception in it ends the run."""
        context = None if process is None else process.context()
        task: asyncio.Task[Any] = self.loop.create_task(work, name=name, context=context)

        def done(_task: "asyncio.Task[Any]") -> None:
            if not task.cancelled() and (error := task.exception()) is not None:
                self.loop.failure = self.loop.failure or error

        task.add_done_callback(done)
        return task

    async def wait_for(self, condition: Callable[[], bool], timeout_s: float, every_s: float = 0.1) -> bool:
        """Return whether `condition` became true within `timeout_s`."""
        deadline_s = self.loop.time() + timeout_s
        while not condition():
            if self.loop.time() >= deadline_s:
                return False
            await asyncio.sleep(every_s)
        return True


def _settle(future: "asyncio.Future[None]") -> None:
    if not future.done():
        future.set_result(None)


def _is_storage(error: BaseException | None, reason: str) -> bool:
    if error is None:
        return "corrupt" not in reason
    return isinstance(error, StorageFailed) or (isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EIO))


def _config(node: int, properties: dict[str, str], prefix: str = "node") -> NodeConfig:
    ports = {"PLAINTEXT": CLIENT_PORT, "CONTROLLER": CONTROLLER_PORT}
    if "sasl.enabled.mechanisms" in properties:
        ports["SASL_PLAINTEXT"] = LOGIN_PORT
    return node_config(
        BrokerProperties.of(
            {
                "node.id": str(node),
                "blumfeld.cluster.id": CLUSTER_ID,
                "listeners": ",".join(f"{name}://{prefix}-{node}:{port}" for name, port in ports.items()),
                # The simulated network carries inter-node messages, not the raw bytes that a shared port inspects.
                "blumfeld.node.port": "0",
                "controller.quorum.voters": ",".join(f"{each}@{prefix}-{each}:{CONTROLLER_PORT}" for each in NODES),
                "broker.session.timeout.ms": "2000",
                # Small journals are full and reused within a seed.
                "blumfeld.journal.bytes": str(2 ** (16 + 2 * (node % 3))),
                **properties,
            }
        )
    )


def bootstrap(prefix: str = "node") -> list[Endpoint]:
    """Return the bootstrap servers."""
    return [Endpoint(f"{prefix}-{node}", CLIENT_PORT) for node in NODES]
