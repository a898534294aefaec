"""Containers that were written for ZooKeeper become one controller and its brokers."""

import os
import socket
import threading
from contextlib import suppress

import pytest

from cli.container import ensemble_port, settings, zookeeper
from cli.container.__main__ import run_node
from cli.container.node_settings import config_warnings
from cli.container.settings import read_container
from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.config.zookeeper import status_responses
from cluster.ids import Endpoint
from tests.unit.cli.container.volumes import mount

CONNECT = {"KAFKA_ZOOKEEPER_CONNECT": "zk:32181"}
#: Shape -> its variables, and the port that each listener binds with the address that it advertises.
BROKERS = {
    "one listener": ({"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:29092"}, ["29092 localhost:29092"]),
    "two derived": (
        {"KAFKA_BROKER_ID": "3", "KAFKA_ADVERTISED_LISTENERS": "IN://kafka:9093,OUT://localhost:9092"},
        ["9093 kafka:9093", "9092 localhost:9092"],
    ),
    "two given": (
        {
            "KAFKA_BROKER_ID": "-1",
            "KAFKA_LISTENERS": "IN://:9093,OUT://:9094",
            "KAFKA_ADVERTISED_LISTENERS": "IN://:9093,OUT://localhost:1",
        },
        ["9093 c0ffee:9093", "9094 localhost:1"],
    ),
    "authorizer": ({"KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer"}, ["9092 c0ffee:9092"]),
    "host name": ({"KAFKA_ADVERTISED_HOST_NAME": "kafka"}, ["9092 kafka:9092"]),
    "host and ports": (
        {"KAFKA_ADVERTISED_HOST_NAME": "::1", "KAFKA_PORT": "9095", "KAFKA_ADVERTISED_PORT": "2"},
        ["9095 ::1:2"],
    ),
    "bitnami": ({"KAFKA_CFG_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:29092"}, ["9092 localhost:29092"]),
    "nothing": ({"ALLOW_PLAINTEXT_LISTENER": "yes", "KAFKA_PORT": "tcp://10.0.0.1:1"}, ["9092 c0ffee:9092"]),
}


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: "c0ffee")
    monkeypatch.setattr(settings, "is_named_zookeeper", lambda: False)
    monkeypatch.setattr(os.path, "ismount", os.path.isdir)
    return lambda environment: read_container(environment, tmp_path)


def config_of(container):
    return node_config(BrokerProperties.of(container.node.values))


def addresses(config):
    return [f"{each.bind.port} {each.advertised.host}:{each.advertised.port}" for each in config.listeners]


@pytest.mark.parametrize("shape", BROKERS)
def test_a_broker_joins_the_controller_at_zookeepers_address(read, shape):
    variables, expected = BROKERS[shape]
    config = config_of(read(variables | CONNECT | {"ZOOKEEPER_CLIENT_PORT": "32181"}))
    controller = config_of(read({"ZOOKEEPER_CLIENT_PORT": "32181"}))
    assert (addresses(config), config.is_controller) == (expected, False)
    assert config.voters == {controller.node_id: Endpoint("zk", controller.controller_bind.port)}
    assert config.node_id != controller.node_id


@pytest.mark.parametrize("shape", BROKERS)
def test_the_cure_for_a_single_broker_keeps_its_addresses(read, shape):
    variables, expected = BROKERS[shape]
    removal, *assignments = read(variables | CONNECT).single_node_cure.split(" and set ")
    assert removal == "remove KAFKA_ZOOKEEPER_CONNECT"
    config = config_of(read(variables | dict(each.split("=") for each in assignments)))
    assert (addresses(config), config.controller_bind.host) == (expected, "127.0.0.1")
    assert config_of(read(variables)).is_controller
    assert "a cluster of its own" in read(variables | {"KAFKA_BROKER_ID": "2"}).node.warnings[-1]


def test_a_published_port_without_its_host_gets_a_warning_whose_cures_work(read):
    port = CONNECT | {"KAFKA_ADVERTISED_PORT": "19092"}
    (warning,) = read(port).node.warnings
    assert "c0ffee:19092, but listens on port 9092: remove KAFKA_ADVERTISED_PORT, or set " in warning
    assert addresses(config_of(read(CONNECT))) == ["9092 c0ffee:9092"]
    for cured in (CONNECT, port | {"KAFKA_ADVERTISED_HOST_NAME": "host"}, port | {"KAFKA_PORT": "19092"}):
        assert not read(cured).node.warnings


@pytest.mark.parametrize(
    ("variables", "port"),
    [
        ({"ZOOKEEPER_TICK_TIME": "2000", "ZOOKEEPER_SERVERS": "zoo1:2888:3888"}, 2181),
        ({"ALLOW_ANONYMOUS_LOGIN": "yes", "ZOO_PORT_NUMBER": "2182"}, 2182),
        ({"ZOO_MY_ID": "1", "ZOO_SERVERS": "server.1=zoo:2888:3888;0.0.0.0:2183"}, 2183),
    ],
)
def test_zookeepers_variables_make_a_controller_beside_zookeepers_files(read, tmp_path, variables, port):
    mount(tmp_path, "/bitnami/zookeeper/data/myid", "1")
    config = config_of(read(variables))
    assert (config.is_broker, config.controller_bind.port, config.log_dir) == (
        False,
        port,
        "/bitnami/zookeeper/blumfeld",
    )


def test_a_container_without_variables_is_a_controller_only_under_zookeepers_name(read, tmp_path, monkeypatch):
    (tmp_path / ".dockerenv").touch()
    assert config_of(read({})).is_broker
    monkeypatch.setattr(settings, "is_named_zookeeper", lambda: True)
    assert not config_of(read({})).is_broker
    assert config_of(read({"KAFKA_NODE_ID": "1"})).is_broker
    assert "`zkServer.sh status`" in read({}).node.origins[-1]


@pytest.mark.parametrize(("service", "expected"), [("zookeeper", True), ("zk", True), ("kafka", False)])
def test_the_name_of_the_service_is_the_one_with_the_containers_address(monkeypatch, service, expected):
    addresses = {"zookeeper": {"10.0.0.9"}, socket.gethostname(): {"10.0.0.2"}, service: {"10.0.0.2"}}
    monkeypatch.setattr(zookeeper, "_addresses", lambda name: addresses.get(name, set()))
    assert zookeeper.is_named_zookeeper() == expected


@pytest.mark.parametrize(
    ("variables", "cure"),
    [
        ({"ZOOKEEPER_SERVERS": "a:2888:3888;b:2888:3888", "ZOOKEEPER_SERVER_ID": "3"}, "has no server 3"),
        ({"KAFKA_ZOOKEEPER_CONNECT": "a:2181/kafka"}, "set KAFKA_ZOOKEEPER_CONNECT=a:2181,"),
        ({"KAFKA_ADVERTISED_LISTENERS": "A://_{HOSTNAME_COMMAND}:1"}, "write the address"),
    ],
)
def test_what_could_split_or_merge_clusters_is_refused(read, variables, cure):
    with pytest.raises(ConfigError, match=cure):
        read(variables)


@pytest.mark.parametrize(
    ("variable", "on", "off", "others"),
    [
        ("ZOO_ENABLE_AUTH", "yes", "no", {"ZOO_SERVER_USERS": "kafka"}),
        ("ZOO_TLS_CLIENT_ENABLE", "True", "false", {"ZOO_MY_ID": "1"}),
        ("ZOOKEEPER_SECURE_CLIENT_PORT", "2182", "", {"ZOOKEEPER_TICK_TIME": "2000"}),
        ("KAFKA_OPTS", "-Dzookeeper.sessionRequireClientSASLAuth=true", "-Xmx1g", {"ZOOKEEPER_CLIENT_PORT": "2181"}),
        ("ZOO_CFG_EXTRA", "sessionRequireClientSASLAuth=true", "enforce.auth.enabled=false", {"ZOO_MY_ID": "1"}),
        ("ZOO_CFG_EXTRA", "secureClientPort=2281", "sslQuorum=false", {"ZOO_MY_ID": "1"}),
        ("ZOO_CFG_EXTRA", "sslQuorum=true", "", {"ZOO_MY_ID": "1"}),
        ("JVMFLAGS", "-Dzookeeper.quorum.auth.serverRequireSasl=true", "", {"ZOO_MY_ID": "1"}),
        ("ZOO_ENABLE_QUORUM_AUTH", "yes", "no", {"ZOO_SERVER_ID": "1"}),
        ("ZOO_TLS_QUORUM_ENABLE", "true", "false", {"ZOO_SERVER_ID": "1"}),
        ("ZOOKEEPER_SSL_QUORUM", "true", "false", {"ZOOKEEPER_CLIENT_PORT": "2181"}),
        ("KAFKA_ZOOKEEPER_SET_ACL", "true", "false", CONNECT),
        ("KAFKA_CFG_ZOOKEEPER_SSL_CLIENT_ENABLE", "true", "false", CONNECT),
    ],
)
def test_a_protected_zookeeper_does_not_become_an_open_controller(read, variable, on, off, others):
    with pytest.raises(ConfigError, match=f"no authentication and no TLS: remove ({variable}|{on}) "):
        read(others | {variable: on})
    assert config_of(read(others | {variable: off})).node_id == config_of(read(others)).node_id


def test_a_zookeeper_with_only_a_secure_port_does_not_become_an_open_broker(read):
    with pytest.raises(ConfigError, match="no authentication and no TLS"):
        read({"ZOOKEEPER_SECURE_CLIENT_PORT": "2182"})


def test_a_secured_broker_warns_that_its_controller_is_open(read):
    def warnings(variables):
        container = read(variables | CONNECT)
        return list(config_warnings(container, config_of(container)))

    assert not warnings({})
    for variables in (
        BROKERS["authorizer"][0],
        {"KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092", "KAFKA_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-256"},
    ):
        assert "anyone who reaches the controller at zk:32181" in warnings(variables)[-1]


@pytest.mark.parametrize("service", ["ZOO", "ZOO_UI", "ZOOKEEPER_CLIENT"])
def test_the_variables_of_a_kubernetes_service_make_no_controller(read, service):
    url = "tcp://10.0.0.1:2181"
    links = {"PORT": url, "PORT_2181_TCP": url, "PORT_2181_TCP_PORT": "2181", "SERVICE_HOST": "10.0.0.1"}
    variables = {f"{service}_{name}": value for name, value in (links | {"SERVICE_PORT_CLIENT": "2181"}).items()}
    assert config_of(read(variables)).is_broker
    assert config_of(read(variables | {"ALLOW_ANONYMOUS_LOGIN": "yes"})).controller_bind.port == 2181


def test_a_lone_broker_that_is_refused_also_learns_that_it_is_alone(read, monkeypatch, capsys):
    variables = {"KAFKA_BROKER_ID": "2", "KAFKA_INTER_BROKER_LISTENER_NAME": "OTHER"}
    monkeypatch.setattr(settings, "read_container", lambda _: read(variables))
    assert run_node() == 1
    warning, error = capsys.readouterr().err.splitlines()
    assert "a cluster of its own: for several brokers, add a service" in warning
    assert "OTHER is not one of the client listeners" in error


def test_a_generated_id_differs_between_brokers_and_stays_with_the_data(read, tmp_path):
    def node_id(host):
        return config_of(read(CONNECT | {"KAFKA_ADVERTISED_HOST_NAME": host})).node_id

    assert node_id("a") == node_id("a") != node_id("b")
    mount(tmp_path, "/kafka/blumfeld/meta.properties", f"version=1\ncluster.id=c\nnode.id=7\ndirectory.id={'A' * 22}")
    assert node_id("a") == 7


@pytest.mark.parametrize(
    "files", [{"meta.properties": "version=0\n"}, {"meta.properties": "version=1", "__cluster_metadata-0/a": ""}]
)
def test_a_volume_of_apache_kafka_is_refused(read, tmp_path, files):
    for name, text in files.items():
        mount(tmp_path, f"/var/lib/kafka/data/{name}", text)
    with pytest.raises(ConfigError, match="has the data of Apache Kafka"):
        read(CONNECT)


def test_defaults_go_to_the_controller_and_what_is_not_applied_is_named(read, tmp_path):
    mount(tmp_path, "/docker-entrypoint-initdb.d/topics.sh", "")
    variables = CONNECT | {"KAFKA_MIN_INSYNC_REPLICAS": "2", "KAFKA_SASL_ENABLED_MECHANISMS": "SCRAM-SHA-256"}
    container = read(variables | {"KAFKA_LISTENERS": "SASL_PLAINTEXT://:9092"})
    assert "num.partitions" in container.node.values["blumfeld.cluster.defaults"]
    (scripts,) = container.node.warnings
    assert "initdb.d are not run" in scripts


@pytest.mark.parametrize(
    "variables",
    [
        {
            "ZOOKEEPER_SERVERS": "a:2888:3888;10.0.0.2:2889:3889",
            "ZOOKEEPER_SERVER_ID": "2",
            "ZOOKEEPER_CLIENT_PORT": "7",
        },
        {"ZOO_SERVERS": "server.1=a:2888:3888;2181 server.2=10.0.0.2:2889:3889:participant;7", "ZOO_MY_ID": "2"},
        {"ZOO_SERVERS": "0.0.0.0:2889:3889::2,a:2888:3888::1", "ZOO_SERVER_ID": "2", "ZOO_PORT_NUMBER": "7"},
    ],
)
def test_the_members_of_an_ensemble_are_voters_on_their_ports_for_peers(read, variables):
    container = read(variables)
    config = config_of(container)
    assert (config.node_id, config.controller_bind.port, container.ensemble_port) == (2183, 2889, 7)
    assert config.voters[2182] == Endpoint("a", 2888)
    assert config.voters[2183] in (Endpoint("10.0.0.2", 2889), Endpoint("c0ffee", 2889))


def test_a_broker_gets_the_voters_from_any_member_whose_controller_runs():
    def serve():
        with suppress(OSError):
            ensemble_port.serve(member, controller.getsockname()[1], "1@a:1,2@b:2")

    with socket.create_server(("127.0.0.1", 0)) as member, socket.socket() as controller:
        controller.bind(("127.0.0.1", 0))
        threading.Thread(target=serve, daemon=True).start()
        address = Endpoint(*member.getsockname())
        assert zookeeper.request_status(address) == b""
        controller.listen()
        assert zookeeper.wait_for_voters([Endpoint("127.0.0.1", 1), address], "", lambda _: None) == "1@a:1,2@b:2"
        with suppress(OSError):
            member.shutdown(socket.SHUT_RDWR)


def wait_for_responses(*responses, others=()):
    """Wait for a server that gives these responses in turn, and return the last report."""
    reports = []
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve():
            for response in responses:
                with server.accept()[0] as connection:
                    connection.recv(4)
                    connection.sendall(response)

        threading.Thread(target=serve, daemon=True).start()
        address = Endpoint(*server.getsockname())
        assert zookeeper.wait_for_voters([address, *others], "remove the line", reports.append) == f"2181@{address}"
    return reports[-1]


def test_a_broker_waits_for_its_controller_and_says_what_to_change():
    report = wait_for_responses(b"", status_responses()[b"srvr"])
    assert (
        "closed the connection): run this broker's image in the service 127.0.0.1 with ZOOKEEPER_CLIENT_PORT=" in report
    )
    assert report.endswith("remove the line")


@pytest.mark.parametrize("response", [b"Zookeeper version: 3.8.4\n" * 9, b"srvr is not executed"])
def test_a_real_zookeeper_is_refused(response):
    with pytest.raises(ConfigError, match="a real ZooKeeper cannot be used: run this broker's image"):
        wait_for_responses(response)


def test_several_servers_that_are_no_ensemble_are_refused():
    with pytest.raises(ConfigError, match=r"separate clusters: name only 127\.0\.0\.1:1, in every broker"):
        wait_for_responses(status_responses()[b"srvr"], others=[Endpoint("127.0.0.1", 1)])
