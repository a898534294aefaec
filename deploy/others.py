"""Runs compose files that were written for other Kafka images, with only the image name changed.

    python -m deploy.others COMPOSE...    such as: python -m deploy.others docker-compose

There is one file each in the style of Apache's, Confluent's and Bitnami's examples, and one with ZooKeeper. COMPOSE is
the command that runs them.

The exit code is 0 if clients inside and outside the containers can read the written records, the health checks
pass, and the nodes stop on request.
"""

import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient

from deploy.containers import TIMEOUT_S, Project, docker, wait_until
from testkit.local.free_ports import free_ports

IMAGE = "blumfeld"
RECORDS = 100
#: An example waits for health checks and for its group during much of its time.
EXAMPLES_AT_ONCE = 2


@dataclass(frozen=True)
class Example:
    """A compose file and its expected behavior."""

    name: str
    services: Mapping[str, Any]
    #: The bootstrap servers for clients on the host.
    bootstrap: str
    #: The bootstrap servers for clients in other containers.
    inside: str
    volumes: Mapping[str, None] = field(default_factory=dict)
    #: The topics that the file creates, with their partition counts.
    topics: Mapping[str, int] = field(default_factory=dict)
    #: The SASL config for clients on the host.
    login: Mapping[str, str] = field(default_factory=dict)
    #: The services that are not brokers. Those with a command are set-up containers, which must exit with 0.
    others: Mapping[str, Any] = field(default_factory=dict)

    @property
    def client(self) -> dict[str, Any]:
        """The complete config for clients on the host."""
        return {"bootstrap.servers": self.bootstrap, **self.login}


def apache(port: int) -> Example:
    """Three combined nodes, with one inter-broker listener and one for clients on the host."""
    numbers = (1, 2, 3)

    def environment(number: int) -> dict[str, Any]:
        return {
            "KAFKA_NODE_ID": number,
            "KAFKA_PROCESS_ROLES": "broker,controller",
            "KAFKA_LISTENERS": "PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092",
            "KAFKA_ADVERTISED_LISTENERS": (
                f"PLAINTEXT://kafka-{number}:19092,PLAINTEXT_HOST://localhost:{port + number - 1}"
            ),
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "PLAINTEXT",
            "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
            "KAFKA_CONTROLLER_QUORUM_VOTERS": ",".join(f"{each}@kafka-{each}:9093" for each in numbers),
            "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
            "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": 1,
            "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": 1,
            "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR": 1,
            "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": 0,
            "KAFKA_LOG_DIRS": "/tmp/kraft-combined-logs",
        }

    services = {
        f"kafka-{number}": {
            "hostname": f"kafka-{number}",
            "ports": [f"127.0.0.1:{port + number - 1}:9092"],
            "environment": environment(number),
        }
        for number in numbers
    }
    return Example("apache", services, f"localhost:{port}", "kafka-2:19092")


def confluent(port: int) -> Example:
    """One node that binds to its own host name, with settings for the JVM and for other programs."""
    environment = {
        "KAFKA_NODE_ID": 1,
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": "PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092",
        "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:{port}",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME": "PLAINTEXT",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@broker:29093",
        "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": 1,
        "KAFKA_LOG_DIRS": "/var/lib/kafka/data",
        "KAFKA_JMX_PORT": 9101,
        "KAFKA_JMX_HOSTNAME": "localhost",
        "KAFKA_HEAP_OPTS": "-Xms512m -Xmx512m",
        "KAFKA_CREATE_TOPICS": "orders:3:1,customers:1:1:compact",
    }
    service = {
        "hostname": "broker",
        "container_name": "broker",
        "ports": [f"127.0.0.1:{port}:9092"],
        "environment": environment,
        "volumes": ["data:/var/lib/kafka/data"],
    }
    topics = {"orders": 3, "customers": 1}
    return Example("confluent", {"broker": service}, f"localhost:{port}", "broker:29092", {"data": None}, topics)


def bitnami(port: int) -> Example:
    """Three nodes that rely on the image's defaults and have read-only root file systems. Host clients use SASL."""
    numbers = (0, 1, 2)
    services = {
        f"kafka-{number}": {
            "read_only": True,
            "ports": [f"127.0.0.1:{port + number}:9094"],
            "environment": [
                "ALLOW_PLAINTEXT_LISTENER=yes",
                f"KAFKA_CFG_NODE_ID={number}",
                "KAFKA_CFG_PROCESS_ROLES=controller,broker",
                "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=" + ",".join(f"{each}@kafka-{each}:9093" for each in numbers),
                "KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094",
                f"KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://:9092,EXTERNAL://localhost:{port + number}",
                "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP="
                "CONTROLLER:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
                "KAFKA_CLIENT_USERS=user",
                "KAFKA_CLIENT_PASSWORDS=password",
                "KAFKA_CLIENT_LISTENER_NAME=EXTERNAL",
                "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
                "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
                "KAFKA_KRAFT_CLUSTER_ID=abcdefghijklmnopqrstuv",
                "KAFKA_CREATE_TOPICS=orders:6:3",
            ],
            "volumes": [f"data-{number}:/bitnami/kafka"],
        }
        for number in numbers
    }
    volumes = dict.fromkeys(f"data-{number}" for number in numbers)
    login = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "user",
        "sasl.password": "password",
    }
    return Example("bitnami", services, f"localhost:{port}", "kafka-1:9092", volumes, {"orders": 6}, login)


def zookeeper(port: int) -> Example:
    """A ZooKeeper without variables, two brokers without ids, and Kafka's tools in health checks and for the set-up."""

    def broker(number: int, check: str) -> dict[str, Any]:
        environment = {
            "KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181",
            "KAFKA_ADVERTISED_LISTENERS": f"IN://kafka-{number}:9093,OUT://localhost:{port + number}",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "IN:PLAINTEXT,OUT:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "IN",
            "KAFKA_NUM_PARTITIONS": 5,
            "KAFKA_CREATE_TOPICS": "orders:2:2",
        }
        # Kafka's tools start Python, so the check is not repeated once it has passed.
        test = f"[ -f /tmp/healthy ] || {{ blumfeld-health && {check} && touch /tmp/healthy; }}"
        return {
            "ports": [f"127.0.0.1:{port + number}:{port + number}"],
            "environment": environment,
            "healthcheck": {"test": test, "interval": "3s", "timeout": "120s", "retries": 100},
        }

    services = {
        "kafka-0": broker(0, "/opt/kafka/bin/kafka-topics.sh --zookeeper zookeeper:2181 --list"),
        "kafka-1": broker(
            1, "netstat -ltn | grep 9093 && </dev/tcp/kafka-1/9093 && echo ruok | nc zookeeper 2181 | grep imok"
        ),
    }
    script = (
        "cub zk-ready zookeeper:2181 300 && cub kafka-ready -b kafka-0:9093 2 300 && "
        "until kafka-topics --bootstrap-server kafka-0:9093 --describe --topic orders; do sleep 1; done && "
        "kafka-topics --bootstrap-server kafka-1:9093 --create --topic payments"
    )
    others = {"zookeeper": {}, "set-up": {"command": ["bash", "-c", script]}}
    topics = {"orders": 2, "payments": 5}
    return Example("zookeeper", services, f"localhost:{port}", "kafka-1:9093", topics=topics, others=others)


def check(example: Example, compose: Sequence[str]) -> str:
    """Run the example and return a summary of the result."""
    with tempfile.TemporaryDirectory() as directory:
        project = Project(example.name, compose, Path(directory))
        services = {**example.services, **example.others}
        project.write({name: {"image": IMAGE, **service} for name, service in services.items()}, example.volumes)
        started = time.monotonic()
        try:
            project.compose("up", "-d")
            brokers = len(example.services)
            admin = AdminClient({**example.client, "log_level": 0})
            wait_until(lambda: _brokers(admin) == brokers, f"{brokers} brokers")
            ready = time.monotonic() - started
            wait_until(lambda: example.topics.items() <= _partitions(admin).items(), f"topics {example.topics}")
            for name in (name for name, service in example.others.items() if "command" in service):
                assert docker("wait", project.container(name)) == "0", name
            _write_and_read(example.client)
            containers = [project.container(name) for name in example.services]
            reported = docker("exec", containers[0], "blumfeld", "topic", "list", "-b", example.inside, "--timeout=2m")
            assert "others" in reported, reported
            health = ("inspect", "-f", "{{.State.Health.Status}}", *containers)
            wait_until(lambda: set(docker(*health).split()) == {"healthy"}, "healthy containers")
            started = time.monotonic()
            docker("stop", "-t", "120", containers[-1])
            stopped = time.monotonic() - started
            assert docker("inspect", "-f", "{{.State.ExitCode}}", containers[-1]) == "0"
            return f"{brokers} of {brokers} in service after {ready:.1f} s, one stopped in {stopped:.1f} s"
        except BaseException:
            print(project.compose("logs", "--no-color", "--tail", "30"), file=sys.stderr)
            raise
        finally:
            project.compose("down", "-v", "-t", "0")


def _brokers(admin: AdminClient) -> int:
    try:
        return len(admin.list_topics(timeout=5).brokers)
    except Exception:
        return 0


def _partitions(admin: AdminClient) -> dict[str, int]:
    return {name: len(topic.partitions) for name, topic in admin.list_topics(timeout=5).topics.items()}


def _write_and_read(client: dict[str, Any]) -> None:
    producer = Producer({**client, "enable.idempotence": True})
    written = [str(number).encode() for number in range(RECORDS)]
    for value in written:
        producer.produce("others", value)
    assert producer.flush(TIMEOUT_S) == 0, "some records are not acknowledged"
    consumer = Consumer({**client, "group.id": "others", "auto.offset.reset": "earliest"})
    consumer.subscribe(["others"])
    read: list[bytes | None] = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(read) < RECORDS and time.monotonic() < deadline:
        read += [message.value() for message in consumer.consume(RECORDS, 1.0) if message.error() is None]
    consumer.close()
    assert sorted(map(bytes, filter(None, read))) == sorted(written)


def main(compose: Sequence[str]) -> None:
    port = free_ports(9)
    examples = (zookeeper(port + 7), apache(port), bitnami(port + 4), confluent(port + 3))
    with ThreadPoolExecutor(EXAMPLES_AT_ONCE) as pool:
        for example, summary in zip(examples, pool.map(lambda each: check(each, compose), examples), strict=True):
            print(f"{example.name}-style compose file: {summary}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
