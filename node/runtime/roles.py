"""The entry points of a node's controller, broker and monitor processes.

Each role builds the real adapters, runs its role on an event loop, and stops it on SIGTERM.
"""

import asyncio
import ctypes
import gc
import logging
import os
import resource
import signal
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

import uvloop

from broker.log.log_dir import check_owner, claim_directory
from broker.maintenance.disk_watchdog import DiskWatchdog
from broker.metadata.link.context import RegistrationRefused
from broker.network.listener import SecurePort
from broker.requests.latencies import RequestLatencies
from broker.server import BrokerServer, StartRefused
from cluster.bucket.bucket import Bucket
from cluster.config.further_brokers import readiness_files
from cluster.config.node import BoundListener, NodeConfig
from cluster.config.store import URL_KEY
from cluster.config.tls import CertificateStores
from cluster.config.values import ConfigError
from cluster.diagnostics import invariants
from cluster.host.clock import SystemClock
from cluster.host.disk import HostDisk
from cluster.host.rng import SystemRng
from cluster.host.spawner import TaskSpawner
from cluster.host.stores import open_bucket
from cluster.metadata.image import MetadataImage
from cluster.net import web
from cluster.net.identity import CertificateExpiry
from cluster.net.loop_net import LoopNet
from cluster.net.port import Port
from cluster.seams import Net, StoreError
from cluster.storage import FULL
from controller.kafka_clients import KafkaClientRefusal
from controller.raft.barrier import StorageCorrupt, StorageFailed
from controller.server import ControllerServer
from node.monitoring.channel import Channel
from node.runtime.logs import set_up_logging
from node.runtime.node_auth import NodeAuth
from node.runtime.processes import EXIT_DISK_FULL, EXIT_REFUSED, EXIT_RESTART
from node.runtime.readiness_file import report_readiness, why_others_not_ready
from node.runtime.registry_role import run_registry
from node.runtime.rest_proxy_role import run_rest_proxy
from node.runtime.role_status import RoleStatus
from node.runtime.stall_watch import StallWatch
from node.runtime.violations import Violations

if TYPE_CHECKING:
    from cluster.net.tls_port import TlsPorts

log = logging.getLogger(__name__)

#: The subdirectory of the log directory that holds the controller's journal.
CONTROLLER_DIRECTORY = "__cluster_metadata"

#: Request handling must not create reference cycles, so the garbage collector can run rarely. With the default
#: threshold of 700 and a thousand requests in flight, it used a tenth of a broker's CPU time. The middle generation
#: stays small, because the loop waits while it is scanned.
GC_THRESHOLDS = (20_000, 3, 120)
#: Maximum number of malloc arenas. By default each gRPC thread can get its own, which retains the pages of its largest
#: messages. Fewer arenas use less memory and are reused more.
MALLOC_ARENAS_MAX = 2
#: The process keeps up to this much freed memory. By default the buffers for validating a large batch go back to the OS
#: immediately, and the next batch must map and zero those pages again.
MALLOC_RETAINED_BYTES_MAX = 8 * 2**20
#: The parameter numbers of these settings in glibc's `mallopt`.
_M_ARENA_MAX, _M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -8, -1, -3

EXIT_FAIL_STOP = 70

_CLUSTER_ID_POLL_S = 0.1


#: A test hook that wraps a role's network.
NetWrapper = Callable[[Net], Net]


class Server(Protocol):
    async def start(self) -> None: ...

    async def stop(self) -> None: ...


def run_child(
    name: str,
    config: NodeConfig,
    wrap_net: NetWrapper | None,
    channels: Mapping[str, Channel],
    directories: Mapping[int, str],
) -> int:
    """Run one child of the supervisor. `channels` are by role, and `directories` by the ids of the node's brokers."""
    if name == "registry":
        return run_registry(config)
    if name == "rest":
        return run_rest_proxy(config)
    if name == "monitor":
        return run_monitor(config, channels, directories)
    if name == "controller":
        return run_controller(config, wrap_net, channels.get(name))
    return run_broker(config, wrap_net, channels.get(name), directories)


def run_controller(config: NodeConfig, wrap_net: NetWrapper | None, channel: Channel | None) -> int:
    """Run this node's controller until SIGTERM and return the exit code."""

    def build(stalls: StallWatch, violations: Violations) -> Server:
        # The broker writes its cluster id to the directory only after the cluster has been bootstrapped.
        data_owner = check_owner(HostDisk(config.log_dir), cluster_id=config.cluster_id, node_id=config.node_id)
        spawner = TaskSpawner(_fail_stop)
        net, auth = _build_net("controller", config, spawner, lambda: server.image)
        disk = HostDisk(
            os.path.join(config.log_dir, CONTROLLER_DIRECTORY), is_private=True, log_dir=HostDisk(config.log_dir)
        )
        disk.sync_parents()
        server: ControllerServer = ControllerServer(
            config=config,
            net=net if wrap_net is None else wrap_net(net),
            disk=disk,
            clock=SystemClock(),
            rng=SystemRng(),
            spawner=spawner,
            is_new=data_owner is None,
            before_bootstrap=config.check_new_cluster,
        )
        if data_owner is None and not config.is_broker:
            spawner.spawn(_claim_directory(config, server), "meta-properties")
        if channel is not None:
            # An active controller gives way after half of the timeout.
            watchdog = DiskWatchdog(disk, SystemClock(), config.properties.integer("blumfeld.disk.timeout.ms") // 2)
            spawner.spawn(watchdog.run(), "disk-watchdog")
            channel.serve(
                _status("controller", config, server, watchdog, stalls, violations, auth.expiries).report, spawner
            )
        return server

    return _run("controller", config, build)


async def _claim_directory(config: NodeConfig, server: ControllerServer) -> None:
    """Write meta.properties on a node without a broker, once the cluster id is known. Kafka's tools read it."""
    while not server.image.cluster_id:  # noqa: ASYNC110
        await asyncio.sleep(_CLUSTER_ID_POLL_S)
    claim_directory(HostDisk(config.log_dir), server.image.cluster_id, config.node_id, SystemRng().uuid())


def run_broker(
    config: NodeConfig, wrap_net: NetWrapper | None, channel: Channel | None, broker_ids: Iterable[int]
) -> int:
    """Run one of the node's brokers until SIGTERM and return the exit code."""

    def build(stalls: StallWatch, violations: Violations) -> Server:
        spawner = TaskSpawner(_fail_stop)
        net, auth = _build_net("broker", config, spawner, lambda: server.image)
        disk = HostDisk(config.log_dir)
        disk.sync_parents()
        if not disk.can_write_back_ranges():
            log.info("%s is not on ext4, XFS or btrfs, so logs are written back with full syncs", config.log_dir)
        tls_ports = _tls_ports(config, auth)

        def expiries() -> list[CertificateExpiry]:
            return auth.expiries() + ([] if tls_ports is None else tls_ports.expiries())

        server: BrokerServer = BrokerServer(
            config=config,
            net=net if wrap_net is None else wrap_net(net),
            disk=disk,
            clock=SystemClock(),
            rng=SystemRng(),
            spawner=spawner,
            fail_stop=lambda reason: _fail_stop("broker", RuntimeError(reason)),
            exit_disk_full=lambda reason: _exit_now("broker", reason, EXIT_DISK_FULL),
            restart=_exit_for_restart,
            files_max=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            secure_port=_port_factory(config, net, tls_ports),
            fetch=web.fetch,
            read_stores=_read_stores,
            certificate_expiries=expiries,
            latencies=None if channel is None else RequestLatencies(time.perf_counter),
            bucket=_open_bucket(config),
        )
        status = _status("broker", config, server, server.disk_watchdog, stalls, violations, expiries)
        if readiness_file := config.properties.string("blumfeld.readiness.file"):
            others = readiness_files(config, broker_ids)
            reporting = report_readiness(readiness_file, lambda: status.why_not_ready() or why_others_not_ready(others))
            spawner.spawn(reporting, "readiness")
        if channel is not None:
            channel.serve(status.report, spawner)
        return server

    return _run("broker", config, build)


def run_monitor(config: NodeConfig, channels: Mapping[str, Channel], directories: Mapping[int, str]) -> int:
    """Serve this node's metrics port until the process is killed. Return an exit code if that is not possible."""
    # Imported after the fork, so that no other process loads the HTTP server and prometheus_client.
    from node.monitoring.server import serve_metrics
    from node.runtime.http_role import guard_of

    set_up_logging(f"monitor-{config.node_id}", config)
    assert config.metrics_bind is not None, "the monitor runs only on a node with a metrics port"
    try:
        serve_metrics(config, channels, directories, guard_of(config, config.metrics_bind))
    except (ConfigError, OSError) as error:
        log.error("blumfeld.metrics.listener=%s cannot be served: %s", config.metrics_bind, error)
    return EXIT_REFUSED


def _status(
    role: str,
    config: NodeConfig,
    server: BrokerServer | ControllerServer,
    disk_watchdog: DiskWatchdog,
    stalls: StallWatch,
    violations: Violations,
    expiries: Callable[[], list[CertificateExpiry]],
) -> RoleStatus:
    series_max = config.properties.integer("blumfeld.metrics.series.max")
    return RoleStatus(role, server, disk_watchdog, stalls, violations, expiries, series_max=series_max)


def _tls_ports(config: NodeConfig, auth: NodeAuth) -> "TlsPorts | None":
    if not any(listener.tls for listener in config.listeners):
        return None
    # Imported late because nodes without TLS do not need the library.
    from cluster.net.tls_port import TlsPorts

    return TlsPorts(auth.inbound_certificates)


def _port_factory(
    config: NodeConfig, net: LoopNet, tls_ports: "TlsPorts | None"
) -> Callable[[BoundListener], SecurePort]:
    """Return a factory for the listeners' ports.

    Traffic between nodes shares the inter-broker port, unless blumfeld.node.port is set.
    """

    def port(listener: BoundListener) -> SecurePort:
        nodes = net if listener is config.inter_broker_listener and config.node_bind is None else None
        if listener.tls is not None and tls_ports is not None:
            return tls_ports(listener, nodes)
        return Port(listener.advertised.name, nodes)

    return port


def _open_bucket(config: NodeConfig) -> Bucket | None:
    timeout_ms = config.properties.integer("blumfeld.remote.storage.timeout.ms")
    try:
        return None if config.store is None else open_bucket(config.store, timeout_ms)
    except StoreError as error:
        raise StartRefused(f"{URL_KEY}: {error}") from None


async def _read_stores(stores: CertificateStores) -> None:
    # Imported late because nodes without TLS do not need the library.
    from cluster.net.certificates import read_stores

    await asyncio.to_thread(read_stores, stores)


def _build_net(
    role: str, config: NodeConfig, spawner: TaskSpawner, image: Callable[[], MetadataImage]
) -> tuple[LoopNet, NodeAuth]:
    name, auth = f"{role}-{config.node_id}", NodeAuth(config, role, image)
    for task_name, task in auth.tasks():
        spawner.spawn(task, task_name)
    new_net = partial(
        LoopNet,
        name,
        cluster_id=lambda: image().cluster_id,
        security=auth,
        uses_grpcio=config.uses_grpcio,
        timeouts=config.timeouts,
    )
    if role == "controller":
        return new_net(kafka_clients=KafkaClientRefusal), auth
    net = new_net()
    if (idle_ms := config.properties.integer("connections.max.idle.ms")) > 0:
        net.first_bytes_s = min(net.first_bytes_s, max(idle_ms, config.timeouts.silence_ms) / 1000)
    return net, auth


def _run(role: str, config: NodeConfig, build: Callable[[StallWatch, Violations], Server]) -> int:
    name = f"{role}-{config.node_id}"
    set_up_logging(name, config)
    _set_up_memory()
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.get_loop().set_exception_handler(_on_loop_exception)
        stalls, violations = StallWatch(role), Violations(role)
        invariants.listeners[:] = [violations.on_violation]
        return runner.run(_serve(name, partial(build, stalls, violations), stalls.start))


def _set_up_memory() -> None:
    gc.set_threshold(*GC_THRESHOLDS)
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:  # only glibc has it
        mallopt(_M_ARENA_MAX, MALLOC_ARENAS_MAX)
        mallopt(_M_TRIM_THRESHOLD, MALLOC_RETAINED_BYTES_MAX)
        mallopt(_M_MMAP_THRESHOLD, MALLOC_RETAINED_BYTES_MAX // 2)


async def _serve(name: str, build: Callable[[], Server], on_up: Callable[[], None]) -> int:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    # Ctrl-C and hangups reach the whole process group. Ignore them, as the supervisor stops the roles in order.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    try:
        server = build()
        started = await _start_unless_stopped(stop, server.start())
    except (StartRefused, StorageCorrupt, StorageFailed, OSError, ValueError) as error:
        log.critical("%s cannot start: %s", name, error)
        return EXIT_DISK_FULL if _is_full_disk(error) else EXIT_REFUSED
    if started:
        log.info("%s is up", name)
        on_up()
        await stop.wait()
    try:
        await server.stop()
    except (StorageFailed, OSError) as error:
        # The disk is in the same state as after a crash, so the next start recovers it.
        log.error("%s stopped but could not flush all data: %s", name, error)
        return EXIT_FAIL_STOP
    log.info("%s stopped", name)
    return 0


async def _start_unless_stopped(stop: asyncio.Event, start: Awaitable[None]) -> bool:
    """Run `start` until it finishes (return True) or `stop` is set (return False). Propagates its exceptions."""
    starting = asyncio.ensure_future(start)
    stopping = asyncio.ensure_future(stop.wait())
    await asyncio.wait([starting, stopping], return_when=asyncio.FIRST_COMPLETED)
    stopping.cancel()
    if starting.done():
        starting.result()
        return True
    starting.cancel()
    await asyncio.wait([starting])
    return False


def _on_loop_exception(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Log an exception of a callback or a request handler, and exit if it is a failed assertion."""
    error = context.get("exception")
    # If a connect is cancelled just as its TLS handshake begins, uvloop never awaits the handshake's future.
    if isinstance(error, ConnectionError) and type(context.get("future")) is asyncio.Future:
        log.debug("an abandoned connection has ended: %r", error)
        return
    loop.default_exception_handler(context)
    if isinstance(error, AssertionError):
        _fail_stop("an assertion", error)


def _fail_stop(task: str, error: BaseException) -> None:
    """Exit immediately, because the process's state cannot be trusted after an unexpected error."""
    if isinstance(error, StorageCorrupt | RegistrationRefused | ConfigError):
        _exit_now(task, str(error), EXIT_REFUSED)
    _exit_now(task, repr(error), EXIT_DISK_FULL if _is_full_disk(error) else EXIT_FAIL_STOP)


def _exit_now(task: str, reason: str, code: int) -> None:
    log.critical("%s failed, exiting: %s", task, reason)
    logging.shutdown()
    os._exit(code)


def _exit_for_restart(reason: str) -> None:
    log.warning("the broker restarts: %s", reason)
    logging.shutdown()
    os._exit(EXIT_RESTART)


def _is_full_disk(error: BaseException) -> bool:
    """Return whether the error or its direct cause is a disk-full error."""
    os_error = error if isinstance(error, OSError) else error.__cause__
    return isinstance(os_error, OSError) and os_error.errno in FULL
