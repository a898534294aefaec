"""One controller and two brokers, of Blumfeld or of Apache Kafka, from the same files and with the same leaders."""

import os
import signal
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from confluent_kafka import ElectionType
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from cluster.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tests.e2e.harness import BLUMFELD, check_logs, free_ports, wait_for
from tests.interop.jvm import JAVA
from tests.interop.programs import run_main

CONTROLLER = 1
#: It is the coordinator of all groups and transactions, and leads each topic's first partition.
FIRST = 2
SECOND = 3
NODES = (CONTROLLER, FIRST, SECOND)
_CLUSTER_ID = "dHdpbi1jbHVzdGVyLWlkMQ"
_PROTOCOLS = "CLIENTS:PLAINTEXT,NODES:PLAINTEXT,CONTROLLER:PLAINTEXT,RELAYED:PLAINTEXT"
_START_S = 180


class Relay:
    """Forwards the connections of one local port to another, unless it is cut."""

    def __init__(self, port: int, target: int) -> None:
        self._server, self._target = socket.create_server(("127.0.0.1", port)), target
        self._sockets: set[socket.socket] = set()
        self.is_cut = False
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        self.is_cut = True
        for each in tuple(self._sockets):
            _shut_down(each)

    def close(self) -> None:
        self.cut()
        _shut_down(self._server)
        self._server.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._server.accept()[0],), daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        self._sockets.add(near)
        with near, suppress(OSError), socket.create_connection(("127.0.0.1", self._target)) as far:
            if not self.is_cut:
                back = threading.Thread(target=_copy, args=(far, near), daemon=True)
                back.start()
                _copy(near, far)
                back.join()
        self._sockets.discard(near)


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            target.sendall(data)
    _shut_down(target)


def _shut_down(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class TwinCluster:
    """`relays` carry the connections of broker `FIRST` to the controller, and those of the other nodes to it."""

    def __init__(self, directory: Path, *, is_kafka: bool) -> None:
        self.directory, self._is_kafka = directory, is_kafka
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        first = free_ports(8)
        controller, to_controller, clients_1, nodes_1, to_nodes_1, clients_2, nodes_2 = range(first, first + 7)
        relayed = first + 7 if is_kafka else controller
        self.relays = (Relay(to_controller, relayed), Relay(to_nodes_1, nodes_1))
        self.bootstrap = f"127.0.0.1:{clients_1},127.0.0.1:{clients_2}"
        # Blumfeld's brokers also try the address that the controller reports, so that must be the relay's too. Its
        # port may differ from the listener's only if its host does.
        own = {"process.roles": "controller", "listeners": _at("CONTROLLER", controller)}
        first_broker = _broker(clients_1, nodes_1, to_nodes_1)
        if is_kafka:
            # Kafka's brokers fetch metadata only from the reported address, so broker FIRST gets a listener of its own.
            own["controller.listener.names"] = "CONTROLLER,RELAYED"
            own["advertised.listeners"] = f"{own['listeners']},{_at('RELAYED', to_controller)}"
            own["listeners"] += f",{_at('RELAYED', relayed)}"
            first_broker["controller.listener.names"] = "RELAYED"
        self._write(CONTROLLER, f"localhost:{to_controller}", own)
        self._write(FIRST, f"127.0.0.1:{to_controller}", first_broker)
        self._write(SECOND, f"127.0.0.1:{controller}", _broker(clients_2, nodes_2, nodes_2))

    def start(self, *node_ids: int) -> None:
        """Start those of the nodes that are down, without waiting for them."""
        kafka = (*JAVA, f"-Djava.io.tmpdir={self.directory}", "kafka.Kafka")
        for node_id in sorted(set(node_ids) - self._processes.keys()):
            command = [*(kafka if self._is_kafka else (*BLUMFELD, "serve")), str(self._properties(node_id))]
            with (self.directory / f"node-{node_id}.log").open("ab") as log:
                self._processes[node_id] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def send_signal(self, number: int, *node_ids: int) -> None:
        for node_id in node_ids:
            os.killpg(self._processes[node_id].pid, number)

    def kill(self, *node_ids: int) -> None:
        self.send_signal(signal.SIGKILL, *node_ids)
        for node_id in node_ids:
            self._processes.pop(node_id).wait()

    def stop(self, node_id: int) -> None:
        self._processes[node_id].terminate()
        self._processes[node_id].wait(_START_S)
        del self._processes[node_id]

    def create_topics(self, *names: str, partitions: int = 2, **configs: str) -> None:
        replicas = [[FIRST, SECOND], [SECOND, FIRST]][:partitions]
        admin = self._admin()
        topics = [NewTopic(name, partitions, replica_assignment=replicas, config=configs) for name in names]
        for future in admin.create_topics(topics).values():
            future.result()

    def restore(self) -> None:
        """End all faults, and wait until both brokers report full ISRs and the first leaders."""
        for relay in self.relays:
            relay.is_cut = False
        self.start(*NODES)

        def is_restored(address: str) -> bool:
            admin = self._admin(address)
            found = admin.list_topics(timeout=5)
            partitions = [each for topic in found.topics.values() for each in topic.partitions.values()]
            if len(found.brokers) < 2 or any(len(each.isrs) < 2 for each in partitions):
                return False
            is_preferred = all(each.leader == each.replicas[0] for each in partitions)
            if not is_preferred:
                admin.elect_leaders(ElectionType.PREFERRED).result()
            return is_preferred

        wait_for(lambda: all(map(is_restored, self.bootstrap.split(","))) or None, "healthy cluster", _START_S)

    def close(self) -> None:
        self.kill(*self._processes)
        for relay in self.relays:
            relay.close()

    def _admin(self, address: str | None = None) -> AdminClient:
        return AdminClient({"bootstrap.servers": address or self.bootstrap, "log_level": 0})

    def _properties(self, node_id: int) -> Path:
        return self.directory / f"node-{node_id}.properties"

    def _write(self, node_id: int, controller: str, own: dict[str, str]) -> None:
        settings = {
            "node.id": node_id,
            "log.dirs": self.directory / f"data-{node_id}",
            "controller.quorum.voters": f"{CONTROLLER}@{controller}",
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": _PROTOCOLS,
            # The lease of `blumfeld up`, with which the differences act within these short states.
            **({} if self._is_kafka else {"broker.session.timeout.ms": 2000}),
            "auto.create.topics.enable": "false",
            "group.initial.rebalance.delay.ms": 0,
            "offsets.topic.num.partitions": 1,
            "offsets.topic.replication.factor": 2,
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.replication.factor": 2,
            "transaction.state.log.min.isr": 1,
            "min.insync.replicas": 1,
            **own,
        }
        file = self._properties(node_id)
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        if self._is_kafka:
            run_main("kafka.tools.StorageTool", "format", "-t", _CLUSTER_ID, "-c", str(file))


def _at(listener: str, port: int) -> str:
    return f"{listener}://127.0.0.1:{port}"


def _broker(clients: int, nodes: int, advertised: int) -> dict[str, str]:
    return {
        "process.roles": "broker",
        "inter.broker.listener.name": "NODES",
        "listeners": f"{_at('CLIENTS', clients)},{_at('NODES', nodes)}",
        "advertised.listeners": f"{_at('CLIENTS', clients)},{_at('NODES', advertised)}",
    }


@contextmanager
def running_twin_cluster(directory: Path, *, is_kafka: bool) -> Iterator[TwinCluster]:
    cluster = TwinCluster(directory, is_kafka=is_kafka)
    try:
        cluster.restore()
        cluster.create_topics(CONSUMER_OFFSETS, TRANSACTION_STATE, partitions=1, **{"cleanup.policy": "compact"})
        cluster.create_topics("output", partitions=1)
        yield cluster
    finally:
        cluster.close()
    if not is_kafka:
        check_logs(directory)
