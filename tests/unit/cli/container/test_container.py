"""Tests that a container configures its node from mounted files and environment variables, as Kafka images do."""

import os
import socket
import time
from pathlib import Path

import pytest

from cli.container.__main__ import HEALTH_FILE
from cli.container.health_target import health_target
from cli.container.settings import plaintext_listener, read_container
from cluster.config.container import DEFAULT_SETTINGS
from cluster.config.listed_topics import TopicToCreate
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties, render_properties
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from cluster.wire.headers import encode_request, encode_response
from cluster.wire.messages.cluster_admin import DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse
from deploy import health
from node.runtime import readiness_file
from tests.unit.cli.container.volumes import mount


def test_an_unconfigured_container_uses_the_shipped_defaults(tmp_path: Path) -> None:
    assert read_container({}, tmp_path).node.values.items() >= DEFAULT_SETTINGS.items()


def test_the_shipped_file_does_not_conflict_with_variables(tmp_path: Path) -> None:
    """The shipped file sets `listeners`, but listeners derived from the advertised listeners take precedence."""
    mount(tmp_path, "/etc/blumfeld/server.properties", render_properties(DEFAULT_SETTINGS))
    environment = {"KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://one:29092"}
    listeners = read_container(environment, tmp_path).node.values["listeners"]
    assert listeners == "PLAINTEXT://0.0.0.0:29092,CONTROLLER://127.0.0.1:9093"


@pytest.mark.parametrize("folder", ["/mnt/shared/config", "/bitnami/kafka/config", "/etc/kafka", "/etc/blumfeld"])
def test_a_mounted_file_is_read_and_variables_override_it(tmp_path: Path, folder: str) -> None:
    mount(tmp_path, f"{folder}/server.properties", "node.id=4\nnum.partitions=2\nlisteners=A://h:1,CONTROLLER://h:2\n")
    values = read_container({"KAFKA_NUM_PARTITIONS": "3"}, tmp_path).node.values
    assert (values["node.id"], values["num.partitions"]) == ("4", "3")
    assert values["listeners"] == "A://h:1,CONTROLLER://h:2"
    assert values["log.dir"] == DEFAULT_SETTINGS["log.dir"]


def test_topics_to_create_are_not_a_node_config(tmp_path: Path) -> None:
    found = read_container({"KAFKA_CREATE_TOPICS": "orders:3:1"}, tmp_path)
    assert found.topics == (TopicToCreate("orders", 3, 1),)
    assert not found.node.warnings


@pytest.mark.parametrize(
    ("listeners", "place"),
    [
        ("PLAINTEXT://:9092", Endpoint("127.0.0.1", 9092)),
        ("SASL_PLAINTEXT://:9092,PLAINTEXT://10.0.0.1:9094", Endpoint("10.0.0.1", 9094)),
        ("SASL_PLAINTEXT://:9092", None),
    ],
)
def test_the_container_picks_a_listener_without_authentication(listeners: str, place: Endpoint | None) -> None:
    settings = {"listeners": f"{listeners},CONTROLLER://127.0.0.1:9093", "sasl.enabled.mechanisms": "SCRAM-SHA-256"}
    assert plaintext_listener(node_config(BrokerProperties.of(settings))) == place


def test_users_are_configured_without_logging_their_passwords(tmp_path: Path) -> None:
    mount(tmp_path, "/run/secrets/passwords", "SECRET\n")
    environment = {
        "KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092,CONTROLLER://:9093",
        "KAFKA_CLIENT_USERS": "alice",
        "KAFKA_CLIENT_PASSWORDS_FILE": "/run/secrets/passwords",
    }
    found = read_container(environment, tmp_path).node
    assert "alice" in found.values["listener.name.sasl_plaintext.plain.sasl.jaas.config"]
    assert "SECRET" in found.values["blumfeld.first.users"]
    assert "SECRET" not in " ".join((*found.origins, *found.warnings))


def test_an_invalid_topic_list_prevents_startup(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="KAFKA_CREATE_TOPICS"):
        read_container({"KAFKA_CREATE_TOPICS": "orders:many"}, tmp_path)


def test_the_health_check_sends_a_valid_describe_cluster_request() -> None:
    """The health check hard-codes the request bytes because it imports nothing from blumfeld."""
    assert (health.FILE, health.READY) == (HEALTH_FILE, readiness_file.READY)
    assert b"".join(encode_request(DescribeClusterRequest(), 0, 1, "health")) == health.REQUEST


def test_the_health_check_parses_a_broker_response() -> None:
    ids = [0, 7, 2**31 - 1, *range(8, 200)]
    alive = [DescribeClusterBroker(broker_id=each, host="h" * 200, port=1, rack="r" * (each % 2)) for each in ids]
    response = b"".join(encode_response(DescribeClusterResponse(cluster_id="c" * 22, brokers=alive), 0, 1))
    assert health.brokers(response[4:]) == ids
    with pytest.raises(IndexError):
        health.brokers(response[4:-20])


@pytest.mark.parametrize(
    ("state", "age_s", "expected"),
    [("ready", 0, ""), ("it is behind", 0, "it is behind"), ("ready", 60, "has not reported"), (None, 0, "No such")],
)
def test_readiness_requires_a_recent_ready_state_from_the_broker(tmp_path, monkeypatch, capsys, state, age_s, expected):
    file = tmp_path / "readiness"
    if state is not None:
        file.write_text(f"{state}\n")
        os.utime(file, (0, time.time() - age_s))
    monkeypatch.setattr(health, "FILE", tmp_path / "node")
    with socket.create_server(("127.0.0.1", 0)) as server:
        health.FILE.write_text(f"127.0.0.1\n{server.getsockname()[1]}\n\n{file}\n")
        assert (health.main(), health.main(["--serving"])) == (1 if expected else 0, 0)
    assert expected in capsys.readouterr().out
    assert health.main() == 1


@pytest.mark.parametrize(
    ("command", "variable", "code"),
    [
        ("/bin/sleep 60", "KAFKA_BROKER_ID", 0),
        ("python -P -m blumfeld.cli.container consume orders", "OTHER", 0),
        ("python -P -m blumfeld.cli.container", "OTHER", 1),
        ("docker-init -- python -P -m blumfeld.cli.container console", "OTHER", 1),
        ("sh -c sleep 9; /etc/confluent/docker/run", "OTHER", 1),
        ("sh /start.sh", "KAFKA_CFG_LISTENERS", 1),
    ],
)
def test_a_container_without_a_server_is_healthy_unless_one_is_to_start(tmp_path, monkeypatch, command, variable, code):
    monkeypatch.setattr(health, "FILE", tmp_path / "node")
    monkeypatch.setattr(health, "COMMAND_LINE_FILE", tmp_path / "cmdline")
    monkeypatch.setenv(variable, "1")
    health.COMMAND_LINE_FILE.write_text(command.replace(" ", "\0") + "\0")
    assert (health.main(["--container"]), health.main(["--serving"])) == (code, 1)


@pytest.mark.parametrize(
    ("line", "target"),
    [
        ("console --host 0.0.0.0", "127.0.0.1 19080 http"),
        ("registry", "127.0.0.1 8081"),
        ("rest-proxy --port=9 --host 127.0.0.2", "127.0.0.2 9"),
        ("serve --set node.id=4", "127.0.0.1 9092 4"),
    ],
)
def test_a_server_that_runs_as_a_command_is_checked_at_its_own_address(line, target):
    command, *arguments = line.split()
    assert health_target(command, arguments).split() == target.split()


def test_a_console_that_only_accepts_connections_is_unhealthy(tmp_path, monkeypatch):
    monkeypatch.setattr(health, "FILE", tmp_path / "node")
    monkeypatch.setattr(health, "TIMEOUT_S", 0.01)
    with socket.create_server(("127.0.0.1", 0)) as server:
        health.FILE.write_text(health_target("console", ["--port", str(server.getsockname()[1])]))
        assert health.main(["--container"]) == 1


def test_the_file_of_kafka_server_start_is_read_instead_of_any_other(tmp_path: Path) -> None:
    mount(tmp_path, "/etc/kafka/server.properties", "node.id=4\n")
    mount(tmp_path, "/config/own.properties", "node.id=5\n")
    assert read_container({"BLUMFELD_CONFIG_FILE": "/config/own.properties"}, tmp_path).node.values["node.id"] == "5"


def test_a_relative_jaas_file_is_read_from_the_working_directory(tmp_path, monkeypatch):
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    (tmp_path / "users.conf").write_text(f'KafkaServer {{ {module} required user_alice="secret"; }};')
    monkeypatch.chdir(tmp_path)
    variables = {
        "KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092",
        "KAFKA_OPTS": "-Djava.security.auth.login.config=users.conf",
    }
    values = read_container(variables, tmp_path / "root").node.values
    assert "user_alice" in values["listener.name.sasl_plaintext.plain.sasl.jaas.config"]
