"""Tests that an invalid server.properties is rejected before startup, with an error that names the key and value."""

import pytest

from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

LISTENERS = "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"


def config(**values: str) -> NodeConfig:
    keys = {"node.id": "1", "listeners": LISTENERS}
    return node_config(BrokerProperties.of(keys | {key.replace("_", "."): value for key, value in values.items()}))


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"node_id": "one"}, ("node.id='one'", "whole number")),
        ({"node_id": "-1"}, ("node.id='-1'", "at least 0")),
        ({"num_partitions": "0"}, ("num.partitions='0'", "at least 1")),
        ({"process_roles": ""}, ("process.roles is empty",)),
        ({"process_roles": "brokr"}, ("process.roles='brokr'", "controller, broker")),
        ({"listeners": "127.0.0.1:9092"}, ("listeners: '127.0.0.1:9092'", "NAME://host:port")),
        ({"listeners": "PLAINTEXT://127.0.0.1:99999"}, ("listeners: '127.0.0.1:99999'", "host:port")),
        ({"listeners": "A://:9092,a://:9094"}, ("listeners: a is listed twice",)),
        (
            {"listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9092"},
            ("PLAINTEXT and CONTROLLER both use 127.0.0.1:9092",),
        ),
        ({"listeners": "PLAINTEXT://127.0.0.1:9092"}, ("no listener is named in controller.listener.names",)),
        ({"listeners": "CONTROLLER://127.0.0.1:9093"}, ("no listener for clients",)),
        ({"listeners": LISTENERS.replace("PLAINTEXT", "SSL")}, ("listener SSL uses SSL", "ssl.keystore.location")),
        ({"advertised_listeners": "PLAINTEX://example:1"}, ("advertised.listeners: PLAINTEX is not one of",)),
        ({"advertised_listeners": "PLAINTEXT://0.0.0.0:1"}, ("'0.0.0.0' is not an address",)),
        ({"inter_broker_listener_name": "INSIDE"}, ("inter.broker.listener.name=INSIDE",)),
        ({"controller_quorum_voters": "1:127.0.0.1:9093"}, ("'1:127.0.0.1:9093' is not id@host:port",)),
        ({"controller_quorum_voters": "2@127.0.0.1:9093"}, ("controller 1", "does not name")),
        ({"controller_quorum_voters": "1@127.0.0.1:9099"}, ("127.0.0.1:9099", "its listener is 127.0.0.1:9093")),
        ({"controller_quorum_voters": "1@127.0.0.1:9093,1@b:1"}, ("1 is listed twice",)),
        (
            {"process_roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:9092"},
            ("a broker must know its controllers", "controller.quorum.bootstrap.servers="),
        ),
        ({"log_dirs": "/a,/b"}, ("log.dirs names 2 directories",)),
        ({"log_dir": "/a", "metadata_log_dir": "/b"}, ("metadata.log.dir=/b", "remove the key")),
        ({"broker_id": "2"}, ("node.id=1 and broker.id=2 contradict each other",)),
        ({"zookeeper_connect": "zoo:2181"}, ("zookeeper.connect", "controller.quorum.voters=")),
        ({"controller_quorum_bootstrap_servers": "1@a:9093"}, ("is not host:port", "ids belong only in")),
        (
            {
                "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093",
                "controller_quorum_bootstrap_servers": "a:9093",
            },
            ("add CONTROLLER://HOST:9093 to advertised.listeners",),
        ),
        ({"blumfeld_cluster_id": "a/b"}, ("blumfeld.cluster.id", "'a/b'")),
    ],
)
def test_refused(values: dict[str, str], words: tuple[str, ...]) -> None:
    with pytest.raises(ConfigError) as caught:
        config(**values)
    for word in words:
        assert word in str(caught.value)


def test_an_unknown_key_causes_a_warning_with_a_suggestion() -> None:
    (warning,) = BrokerProperties.of({"num.partition": "3"}).warnings
    assert "num.partition is not a known key" in warning
    assert "did you mean num.partitions?" in warning


def test_listeners_on_port_zero_do_not_conflict() -> None:
    found = config(listeners="PLAINTEXT://127.0.0.1:0,OTHER://127.0.0.1:0,CONTROLLER://127.0.0.1:0")
    assert [listener.bind.port for listener in found.listeners] == [0, 0]


def test_a_voter_address_may_differ_from_its_bind_address() -> None:
    found = config(
        listeners="PLAINTEXT://:9092,CONTROLLER://0.0.0.0:9093", controller_quorum_voters="1@outside.example:19093"
    )
    assert found.voters == {1: Endpoint("outside.example", 19093)}
    assert found.controller_bind == Endpoint("0.0.0.0", 9093)


def test_a_negative_broker_id_is_rejected() -> None:
    with pytest.raises(ConfigError, match=r"broker\.id=-1 is not a valid node id"):
        node_config(BrokerProperties.of({"broker.id": "-1"}))


@pytest.mark.parametrize("server", ["localhost:9093", "127.0.0.1:9093", "kafka:9093"])
def test_a_single_controller_can_be_configured_by_bootstrap_server(server: str) -> None:
    """The server.properties shipped with Kafka 4 does this."""
    found = config(
        listeners="PLAINTEXT://:9092,CONTROLLER://:9093",
        advertised_listeners="PLAINTEXT://kafka:9092,CONTROLLER://localhost:9093",
        controller_quorum_bootstrap_servers=server,
    )
    assert found.voters == {1: Endpoint("127.0.0.1", 9093)}
    assert not found.properties.warnings


@pytest.mark.parametrize(
    ("listeners", "advertised", "own"),
    [
        ("CONTROLLER://10.0.0.4:9093", "", "10.0.0.4:9093"),
        ("CONTROLLER://:9093", "CONTROLLER://d:19093", "d:19093"),
        ("CONTROLLER://:9093", "PLAINTEXT://d:9092", "d:9093"),
    ],
)
def test_a_controller_with_other_bootstrap_servers_joins_and_tells_them_its_address(listeners, advertised, own):
    found = config(
        listeners=f"PLAINTEXT://127.0.0.1:9092,{listeners}",
        advertised_listeners=advertised,
        controller_quorum_bootstrap_servers="a:9093,b:9093",
    )
    assert (found.voters, found.bootstrap_servers) == ({}, (Endpoint("a", 9093), Endpoint("b", 9093)))
    assert str(found.controller_address) == own


def test_quorum_voters_take_precedence_over_bootstrap_servers() -> None:
    found = config(controller_quorum_bootstrap_servers="a:1,b:2", controller_quorum_voters="1@127.0.0.1:9093")
    assert found.voters == {1: Endpoint("127.0.0.1", 9093)}


EVERYWHERE = "PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093"


@pytest.mark.parametrize(
    ("voters", "host"),
    [
        ("", "localhost"),
        ("1@kafka:9093", "localhost"),
        ("1@a.example:9093,2@b.example:9093", "a.example"),
        ("1@lab:9093,2@lab:9094", "localhost"),
        ("1@localhost:9093,2@b.example:9093", "localhost"),
    ],
)
def test_a_wildcard_listener_advertises_a_host_name_and_warns(voters: str, host: str) -> None:
    found = config(listeners=EVERYWHERE, controller_quorum_voters=voters)
    assert (found.listeners[0].advertised.host, found.node_host) == (host, host)
    (warning,) = found.properties.warnings
    assert f"is advertised as {host}:9092" in warning
    assert "advertised.listeners=PLAINTEXT://HOST:9092" in warning
