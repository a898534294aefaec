"""Runs a single combined Apache Kafka node from the jars of install.sh, as the reference for comparisons."""

import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import free_ports, wait_for
from tests.interop.jvm import JAVA, KAFKA
from tests.interop.programs import missing_folder, missing_program, run_main

_START_S = 90.0
_OPEN = {"PLAINTEXT": "PLAINTEXT"}


@contextmanager
def running_kafka(
    directory: Path,
    settings: Mapping[str, str] | None = None,
    listeners: Mapping[str, str] = _OPEN,
    credentials: Sequence[str] = (),
    tokens: str = "",
) -> Iterator[Mapping[str, str]]:
    """Run Kafka and yield the address of each listener. Skips the test if the jars or Java are missing.

    `listeners` maps names to protocols; the PLAINTEXT one is also the inter-broker listener. `credentials` are the
    initial SCRAM credentials, and `tokens` is the allowed JWKS URL for OAUTHBEARER.
    """
    missing = missing_program("java") or missing_folder(KAFKA)
    if missing:
        pytest.skip(missing)
    protocols = {**listeners, "CONTROLLER": "PLAINTEXT"}
    port = free_ports(len(protocols))
    places = {name: f"127.0.0.1:{port + place}" for place, name in enumerate(protocols)}
    values = {
        "process.roles": "broker,controller",
        "node.id": "1",
        "controller.quorum.voters": f"1@{places['CONTROLLER']}",
        "controller.listener.names": "CONTROLLER",
        "listeners": ",".join(f"{name}://{place}" for name, place in places.items()),
        "listener.security.protocol.map": ",".join(f"{name}:{spoken}" for name, spoken in protocols.items()),
        "inter.broker.listener.name": "PLAINTEXT",
        "log.dirs": str(directory / "data"),
        "offsets.topic.replication.factor": "1",
        "offsets.topic.num.partitions": "5",
        "group.streams.assignment.interval.ms": "0",
        "group.streams.initial.rebalance.delay.ms": "0",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.num.partitions": "5",
        "transaction.state.log.min.isr": "1",
        "share.coordinator.state.topic.num.partitions": "1",
        "share.coordinator.state.topic.replication.factor": "1",
        "share.coordinator.state.topic.min.isr": "1",
        "group.initial.rebalance.delay.ms": "0",
        "group.consumer.heartbeat.interval.ms": "500",
        "group.consumer.assignment.interval.ms": "0",
        "group.consumer.assignor.offload.enable": "false",
        "group.consumer.min.heartbeat.interval.ms": "500",
        **(settings or {}),
    }
    properties = directory / "server.properties"
    properties.write_text("".join(f"{key}={value}\n" for key, value in values.items()))
    cluster_id = run_main("kafka.tools.StorageTool", "random-uuid").decode().split()[-1]
    scram = [word for credential in credentials for word in ("--add-scram", credential)]
    run_main("kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", str(properties), *scram)
    command = [*JAVA, f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={tokens}", "kafka.Kafka", str(properties)]
    with (directory / "kafka.log").open("wb") as log:
        node = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT)
        try:
            admin = AdminClient({"bootstrap.servers": places["PLAINTEXT"], "log_level": 0})
            wait_for(lambda: admin.list_topics(timeout=5).brokers or None, "broker", _START_S)
            yield places
        finally:
            node.terminate()
            try:
                node.wait(20)
            except subprocess.TimeoutExpired:
                node.kill()
                node.wait()
