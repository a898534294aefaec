"""The Kafka modules of Testcontainers start the image. `make job NAME=containers` builds it, and runs these tests."""

import os
import subprocess
import sys
import time
from functools import cache
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer

SOURCES = Path(__file__).parent
TOOLS = SOURCES.parents[1] / ".tools" / "testcontainers"
#: The modules for Node.js and Python read the tag as a version of Confluent's image, which decides about KRaft.
BEFORE_KRAFT, WITH_KRAFT = "blumfeld-test:0.7.0", "blumfeld-test:8.0.0"
ENVIRONMENT = {
    # The reaper and the checks would pull images.
    "TESTCONTAINERS_RYUK_DISABLED": "true",
    "TESTCONTAINERS_CHECKS_DISABLE": "true",
    "TESTCONTAINERS_HOST_OVERRIDE": "127.0.0.1",
    "TESTCONTAINERS_CONNECTION_MODE": "docker_host",
    "PYTHONPATH": str(TOOLS / "python"),
    "NODE_PATH": str(TOOLS / "js" / "node_modules"),
}


def run(*command, cwd=None):
    subprocess.run(command, cwd=cwd, check=True, timeout=900)


@cache
def python():
    run(sys.executable, "-m", "pip", "install", "-qU", "--target", TOOLS / "python", "testcontainers==4.15.0")
    return [sys.executable, SOURCES / "start.py"]


@cache
def java():
    run("mvn", "-q", "-B", "dependency:copy-dependencies", f"-DoutputDirectory={TOOLS}/java", cwd=SOURCES / "java")
    return ["java", "-cp", f"{TOOLS}/java/*", SOURCES / "java" / "Start.java"]


@cache
def golang():
    run("go", "build", "-o", TOOLS / "go", ".", cwd=SOURCES / "go")
    return [TOOLS / "go"]


@cache
def nodejs():
    # Version 12 does not run on Node.js 20.
    run("npm", "install", "--ignore-scripts", "--no-audit", "--prefix", TOOLS / "js", "@testcontainers/kafka@11.14.0")
    return ["node", SOURCES / "js" / "start.js"]


@pytest.fixture(scope="module", autouse=True)
def tagged_images():
    for image in (BEFORE_KRAFT, WITH_KRAFT):
        run("docker", "tag", "blumfeld", image)
    yield
    run("docker", "rmi", BEFORE_KRAFT, WITH_KRAFT)


@pytest.mark.parametrize(
    ("install", "image", "variant"),
    [
        (python, "blumfeld", "zookeeper"),
        (python, WITH_KRAFT, "kraft"),
        (java, "blumfeld", "apache"),
        (java, "blumfeld", "confluent"),
        (java, "blumfeld", "zookeeper"),
        (golang, "blumfeld", "kraft"),
        (nodejs, BEFORE_KRAFT, "zookeeper"),
        (nodejs, WITH_KRAFT, "kraft"),
    ],
)
def test_a_module_starts_a_node_with_transactions_and_groups(install, image, variant):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([*install(), image, variant], env=os.environ | ENVIRONMENT, **pipes) as module:
        address = module.stdout.readline().strip()
        assert address, "the module has not started the container"
        write_and_read(address)
    assert module.returncode == 0


def write_and_read(address):
    producer = Producer({"bootstrap.servers": address, "transactional.id": "writer"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("orders", b"first")
    producer.commit_transaction(60)
    consumer = Consumer({"bootstrap.servers": address, "group.id": "readers", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    record = consumer.poll(60)
    consumer.close()
    assert record.value() == b"first"


#: What the modules for Rust and .NET do, whose toolchains the tests do not install: their own variables, the place
#: and the commands of their start script, and the phrase that they await.
REPLAYS = {
    "rust": (
        {"KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER"},
        "/opt/kafka/testcontainers_start.sh",
        "export KAFKA_ADVERTISED_LISTENERS={}; /etc/kafka/docker/run",
        "Kafka Server started",
    ),
    "dotnet": (
        {"KAFKA_ZOOKEEPER_CONNECT": "localhost:2181", "KAFKA_NODE_ID": "1"},
        "/tmp/testcontainers.sh",
        "zookeeper-server-start & export KAFKA_ADVERTISED_LISTENERS={},; /etc/confluent/docker/run",
        "[KafkaServer id=1] started",
    ),
}


@pytest.mark.parametrize("module", REPLAYS)
def test_the_replayed_steps_of_a_module_start_a_node(module):
    def docker(*arguments):
        return subprocess.check_output(["docker", *arguments], text=True, timeout=60, stderr=subprocess.STDOUT).strip()

    variables, file, script, phrase = REPLAYS[module]
    variables = variables | {
        "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk",
        "KAFKA_BROKER_ID": "1",
        "KAFKA_LISTENERS": "PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    }
    options = ["-p", "127.0.0.1::9092", "--entrypoint", "bash", *(f"--env={k}={v}" for k, v in variables.items())]
    waiting = f"until [ -s {file} ]; do sleep 0.1; done; bash {file}"
    container = docker("run", "--detach", *options, "blumfeld", "-c", waiting).split()[-1]
    try:
        address = docker("port", container, "9092")
        script = script.format(f"PLAINTEXT://{address},BROKER://localhost:9093")
        docker("exec", container, "sh", "-c", f'echo "$0" > {file}', script)
        while phrase not in (log := docker("logs", container)):
            assert docker("inspect", "-f", "{{.State.Running}}", container) == "true", log
            time.sleep(0.5)
        write_and_read(address)
    finally:
        docker("rm", "--force", "--volumes", container)


def test_kafka_storage_passes_on_the_first_cluster_id_and_users_unchanged():
    user = "SCRAM-SHA-256=[name=a b,password=$x'*]"
    script = """
        kafka-storage format -t first --add-scram="$0" && kafka-storage format -t second && ! kafka-storage format -t &&
        . /etc/confluent/docker/formatted && echo "$CLUSTER_ID $KAFKA_BLUMFELD_FIRST_USERS"
    """
    command = ["docker", "run", "--rm", "--network", "none", "blumfeld", "bash", "-c", script, user]
    assert subprocess.check_output(command, text=True, timeout=60) == f"first {user};\n"
