"""The processes of a node: each builds the real adapters, runs one role on an event loop, and stops it on SIGTERM."""

import asyncio
import ctypes
import gc
import logging
import os
import resource
import signal
from collections.abc import Awaitable, Callable
from typing import Protocol

import uvloop

from broker.log.log_dir import check_owner
from broker.metadata.controller_link import RegistrationRefused
from broker.network.listener import SecurePort
from broker.replication.frames import FOLLOW_METHOD
from broker.server import BrokerServer, StartRefused
from cluster.config.node import BoundListener, NodeConfig
from cluster.config.tls import CertificateStores
from cluster.host.clock import SystemClock
from cluster.host.disk import HostDisk
from cluster.host.rng import SystemRng
from cluster.host.spawner import TaskSpawner
from cluster.metadata.messages import SESSION, WATCH
from cluster.net import web
from cluster.net.grpc_net import GrpcNet
from cluster.net.loop_net import LoopNet
from cluster.net.port import Port
from cluster.seams import Net
from cluster.storage import FULL
from controller.kafka_clients import KafkaClientRefusal
from controller.raft import transport
from controller.raft.barrier import StorageCorrupt, StorageFailed
from controller.server import ControllerServer
from node.runtime.logs import set_up_logging
from node.runtime.node_auth import NodeAuth
from node.runtime.processes import EXIT_NO_ROOM, EXIT_REFUSED
from node.runtime.readiness_file import report_readiness

log = logging.getLogger(__name__)

#: Folder of the controller's journal below the log directory.
CONTROLLER_FOLDER = "__cluster_metadata"

#: What requests leave behind is freed by reference counts; the collector is there for cycles, which they must not make.
#: By default it looks at the young after 700 net allocations: with a thousand requests in flight that took a tenth of a
#: broker's processor time.
GC_THRESHOLDS = (20_000, 20, 20)
#: Heaps of the C library. By default each of gRPC's threads may have one, which keeps the pages of the largest messages
#: that passed through it: fewer are smaller, and warmer.
HEAPS_MAX = 2
#: Freed memory up to this size stays with the process. By default the buffers for checking one large batch go back to
#: the system at once, and each of their pages has to be mapped and cleared again for the next batch.
KEPT_BYTES_MAX = 8 * 2**20
#: The numbers of these settings for glibc's `mallopt`.
_M_ARENA_MAX, _M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -8, -1, -3

EXIT_FAIL_STOP = 70

#: Streams run on the event loop. grpcio cannot tell a slow peer from a dead one: its pings wait behind its data.
_STREAMS = (FOLLOW_METHOD, SESSION, WATCH, transport.METHOD)


#: Changes the network of a role for a test.
Through = Callable[[Net], Net]


class Server(Protocol):
    async def start(self) -> None: ...

    async def stop(self) -> None: ...


def run_controller(config: NodeConfig, through: Through | None = None) -> int:
    """Run this node's controller until SIGTERM; returns the exit code."""

    def build() -> Server:
        # A broker names its cluster here, after the first controllers have founded it.
        data_owner = check_owner(HostDisk(config.log_dir), cluster_id=config.cluster_id, node_id=config.node_id)
        spawner = TaskSpawner(_fail_stop)
        net, auth = _net("controller", config, spawner)
        server = ControllerServer(
            config=config,
            net=net if through is None else through(net),
            disk=HostDisk(os.path.join(config.log_dir, CONTROLLER_FOLDER)),
            clock=SystemClock(),
            rng=SystemRng(),
            spawner=spawner,
            is_new=data_owner is None,
        )
        auth.image = lambda: server.image
        return server

    return _run(f"controller-{config.node_id}", build)


def run_broker(config: NodeConfig, through: Through | None = None) -> int:
    """Run this node's broker until SIGTERM; returns the exit code."""

    def build() -> Server:
        spawner = TaskSpawner(_fail_stop)
        net, auth = _net("broker", config, spawner)
        server = BrokerServer(
            config=config,
            net=net if through is None else through(net),
            disk=HostDisk(config.log_dir),
            clock=SystemClock(),
            rng=SystemRng(),
            spawner=spawner,
            fail_stop=lambda reason: _fail_stop("broker", RuntimeError(reason)),
            await_room=lambda reason: _end("broker", reason, EXIT_NO_ROOM),
            files_max=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            secure_port=_ports(config, net),
            fetch=web.fetch,
            read_stores=_read_stores,
        )
        auth.image = lambda: server.image
        if readiness_file := config.properties.string("blumfeld.readiness.file"):
            spawner.spawn(report_readiness(readiness_file, server.why_not_ready), "readiness")
        return server

    return _run(f"broker-{config.node_id}", build)


def _ports(config: NodeConfig, net: LoopNet) -> Callable[[BoundListener], SecurePort | None]:
    """Makes the ports of a broker's listeners. One of them also serves `net`, unless that has its own."""
    tls_ports = None
    if any(listener.tls for listener in config.listeners):
        # Imports a library that other nodes do not need.
        from cluster.net.tls_port import TlsPorts

        tls_ports = TlsPorts()

    def port(listener: BoundListener) -> SecurePort | None:
        nodes = net if listener is config.inter_broker_listener and config.node_bind is None else None
        if listener.tls is not None and tls_ports is not None:
            return tls_ports(listener, nodes)
        return None if nodes is None else Port(listener.advertised.name, nodes)

    return port


def _read_stores(stores: CertificateStores) -> None:
    # A library that nodes without TLS do not load.
    from cluster.net.certificates import read_stores

    read_stores(stores)


def _net(role: str, config: NodeConfig, spawner: TaskSpawner) -> tuple[LoopNet, NodeAuth]:
    name, auth = f"{role}-{config.node_id}", NodeAuth(config, role)
    for task_name, task in auth.tasks():
        spawner.spawn(task, task_name)
    if role == "controller":
        return LoopNet(name, _STREAMS, GrpcNet(name), auth, KafkaClientRefusal), auth
    return LoopNet(name, _STREAMS, GrpcNet(name), auth), auth


def _run(name: str, build: Callable[[], Server]) -> int:
    set_up_logging(name)
    _set_up_memory()
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return runner.run(_serve(name, build))


def _set_up_memory() -> None:
    gc.set_threshold(*GC_THRESHOLDS)
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:  # only glibc has it
        mallopt(_M_ARENA_MAX, HEAPS_MAX)
        mallopt(_M_TRIM_THRESHOLD, KEPT_BYTES_MAX)
        mallopt(_M_MMAP_THRESHOLD, KEPT_BYTES_MAX // 2)


async def _serve(name: str, build: Callable[[], Server]) -> int:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    # Ctrl-C and a closed terminal reach all processes at once; the parent tells its roles when it is their turn.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    try:
        server = build()
        started = await _unless(stop, server.start())
    except (StartRefused, StorageCorrupt, StorageFailed, OSError, ValueError) as error:
        log.critical("%s does not start: %s", name, error)
        return EXIT_NO_ROOM if _is_full_disk(error) else EXIT_REFUSED
    if started:
        log.info("%s is up", name)
        await stop.wait()
    try:
        await server.stop()
    except (StorageFailed, OSError) as error:
        # What is on the disk is what a crash would have left, and recovery starts from there.
        log.error("%s stopped and could not write everything out: %s", name, error)
        return EXIT_FAIL_STOP
    log.info("%s stopped", name)
    return 0


async def _unless(stop: asyncio.Event, start: Awaitable[None]) -> bool:
    """Whether `start` finished before `stop` was asked for; raises what it raises."""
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


def _fail_stop(task: str, error: BaseException) -> None:
    """End the process at once: after an error that nobody foresaw, nothing that it would still do can be trusted."""
    if isinstance(error, StorageCorrupt | RegistrationRefused):
        _end(task, str(error), EXIT_REFUSED)
    _end(task, repr(error), EXIT_NO_ROOM if _is_full_disk(error) else EXIT_FAIL_STOP)


def _end(task: str, reason: str, code: int) -> None:
    log.critical("%s failed, the process ends: %s", task, reason)
    logging.shutdown()
    os._exit(code)


def _is_full_disk(error: BaseException) -> bool:
    """Whether it is the error of a write to a disk that is full, or the one that came of it."""
    found = error if isinstance(error, OSError) else error.__cause__
    return isinstance(found, OSError) and found.errno in FULL
