"""Runs Apache Kafka from the jars of install.sh: one node as the reference for comparisons, or several.

BLUMFELD_INTEROP_KAFKA=3.9.1 selects another version for the nodes. The clients and tools stay the same.
"""

import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import free_ports, wait_for
from tests.interop.jvm import JAVA, KAFKA, TOOLS
from tests.interop.programs import missing_folder, missing_program, run_main, run_program

VERSION = os.environ.get("BLUMFELD_INTEROP_KAFKA") or KAFKA.name.removeprefix("kafka-")
_JARS = TOOLS / f"kafka-{VERSION}"
#: The last class path counts.
_JAVA = (*JAVA, "-cp", f"{_JARS}/*")
_START_S = 180.0
_OPEN = {"PLAINTEXT": "PLAINTEXT"}


class KafkaCluster:
    """Nodes with the ids 1, 2 and so on, each a broker and a controller."""

    def __init__(self, directory: Path, nodes: int, listeners: Mapping[str, str], tokens: str) -> None:
        self._directory = directory
        self._tokens = tokens
        self._protocols = {**listeners, "CONTROLLER": "PLAINTEXT"}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        #: Node id -> listener name -> address.
        self.places: dict[int, dict[str, str]] = {}
        for node_id in range(1, nodes + 1):
            port = free_ports(len(self._protocols))
            self.places[node_id] = {name: f"127.0.0.1:{port + place}" for place, name in enumerate(self._protocols)}
        self.bootstrap = ",".join(places["PLAINTEXT"] for places in self.places.values())

    def format(self, settings: Mapping[str, str], credentials: Sequence[str]) -> None:
        cluster_id = run_main("kafka.tools.StorageTool", "random-uuid").decode().split()[-1]
        scram = [word for credential in credentials for word in ("--add-scram", credential)]
        for node_id in self.places:
            values = {**self._settings(node_id), **settings}
            self._properties(node_id).write_text("".join(f"{key}={value}\n" for key, value in values.items()))
            command = ("kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", str(self._properties(node_id)))
            if _JARS == KAFKA:
                run_main(*command, *scram)
            else:
                run_program([*_JAVA, *command, *scram])

    def start(self, *node_ids: int) -> None:
        """Start nodes, and wait until the cluster lists all that run."""
        # A killed JVM leaves its unpacked native libraries behind.
        options = (
            f"-Djava.io.tmpdir={self._directory}",
            f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={self._tokens}",
        )
        for node_id in node_ids:
            command = [*_JAVA, *options, "kafka.Kafka", str(self._properties(node_id))]
            with (self._directory / f"kafka-{node_id}.log").open("ab") as log:
                # Linux divides processor time between sessions first, and each node of Blumfeld has its own.
                self._processes[node_id] = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        for node_id in node_ids:
            admin = AdminClient({"bootstrap.servers": self.places[node_id]["PLAINTEXT"], "log_level": 0})
            wait_for(
                lambda admin=admin: admin.list_topics(timeout=5).brokers.keys() >= self._processes.keys() or None,
                "broker",
                _START_S,
            )

    def kill(self, node_id: int) -> None:
        process = self._processes.pop(node_id)
        process.kill()
        process.wait()

    def kill_all(self) -> None:
        for node_id in list(self._processes):
            self.kill(node_id)

    def _properties(self, node_id: int) -> Path:
        return self._directory / f"server-{node_id}.properties"

    def _settings(self, node_id: int) -> dict[str, str]:
        replicas = str(min(3, len(self.places)))
        return {
            "process.roles": "broker,controller",
            "node.id": str(node_id),
            "controller.quorum.voters": ",".join(f"{each}@{at['CONTROLLER']}" for each, at in self.places.items()),
            "controller.listener.names": "CONTROLLER",
            "listeners": ",".join(f"{name}://{place}" for name, place in self.places[node_id].items()),
            "listener.security.protocol.map": ",".join(f"{name}:{spoken}" for name, spoken in self._protocols.items()),
            "inter.broker.listener.name": "PLAINTEXT",
            "log.dirs": str(self._directory / f"data-{node_id}"),
            "offsets.topic.replication.factor": replicas,
            "offsets.topic.num.partitions": "5",
            "group.streams.assignment.interval.ms": "0",
            "group.streams.initial.rebalance.delay.ms": "0",
            "transaction.state.log.replication.factor": replicas,
            "transaction.state.log.num.partitions": "5",
            "transaction.state.log.min.isr": "1",
            "share.coordinator.state.topic.num.partitions": "1",
            "share.coordinator.state.topic.replication.factor": replicas,
            "share.coordinator.state.topic.min.isr": "1",
            "group.initial.rebalance.delay.ms": "0",
            "group.consumer.heartbeat.interval.ms": "500",
            "group.consumer.assignment.interval.ms": "0",
            "group.consumer.assignor.offload.enable": "false",
            "group.consumer.min.heartbeat.interval.ms": "500",
        }


@contextmanager
def running_kafka_cluster(
    directory: Path,
    nodes: int,
    settings: Mapping[str, str] | None = None,
    listeners: Mapping[str, str] = _OPEN,
    credentials: Sequence[str] = (),
    tokens: str = "",
) -> Iterator[KafkaCluster]:
    """Run Kafka. Skips the test if the jars or Java are missing.

    `listeners` maps names to protocols; the PLAINTEXT one is also the inter-broker listener. `credentials` are the
    initial SCRAM credentials, and `tokens` is the allowed JWKS URL for OAUTHBEARER.
    """
    missing = missing_program("java") or missing_folder(KAFKA) or missing_folder(_JARS)
    if missing:
        pytest.skip(missing)
    cluster = KafkaCluster(directory, nodes, listeners, tokens)
    cluster.format(settings or {}, credentials)
    try:
        cluster.start(*cluster.places)
        yield cluster
    finally:
        cluster.kill_all()


@contextmanager
def running_kafka(
    directory: Path,
    settings: Mapping[str, str] | None = None,
    listeners: Mapping[str, str] = _OPEN,
    credentials: Sequence[str] = (),
    tokens: str = "",
) -> Iterator[Mapping[str, str]]:
    """Like `running_kafka_cluster` with one node. Yield the address of each listener."""
    with running_kafka_cluster(directory, 1, settings, listeners, credentials, tokens) as cluster:
        yield cluster.places[1]
