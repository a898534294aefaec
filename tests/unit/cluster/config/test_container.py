"""Tests for the defaults that the container adds to configs written for Kafka images, and for the configs it
rejects.
"""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.container import (
    DEFAULT_SETTINGS,
    TopicToCreate,
    container_settings,
    parse_topics_to_create,
)
from cluster.config.environment import read_environment
from cluster.config.keys import BROKER_KEYS
from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties, parse_properties
from cluster.config.values import ConfigError

ROOT = Path(__file__).parents[4]

APACHE = {
    "KAFKA_NODE_ID": "2",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093,3@c:9093",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
}
BITNAMI = {
    "KAFKA_CFG_NODE_ID": "0",
    "KAFKA_CFG_PROCESS_ROLES": "controller,broker",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "0@one:9093,1@two:9093",
    "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_KRAFT_CLUSTER_ID": "abcdefghijklmnopqrstuv",
    "ALLOW_PLAINTEXT_LISTENER": "yes",
}


def node(**environment: str) -> NodeConfig:
    """Return the config of a container with these environment variables."""
    reported = read_environment(environment)
    added = container_settings(environment, {}, hostname="c0ffee")
    return node_config(BrokerProperties.of({**reported.values, **added.values}))


def listeners(config: NodeConfig) -> list[str]:
    return [
        f"{each.advertised.name} {each.bind} {each.advertised.host}:{each.advertised.port}" for each in config.listeners
    ]


@pytest.mark.parametrize(
    ("servers", "bind", "announced"),
    [
        ("a:9093", "0.0.0.0:9093", "b:9093"),
        ("a:9093,b:9093", "0.0.0.0:9093", "b:9093"),
        ("localhost:9093", "127.0.0.1:9093", "localhost:9093"),
        ("b:9093", "127.0.0.1:9093", "b:9093"),
    ],
)
def test_a_controller_can_be_reached_if_its_bootstrap_servers_name_another(servers, bind, announced):
    config = node(
        KAFKA_PROCESS_ROLES="broker,controller",
        KAFKA_ADVERTISED_LISTENERS="PLAINTEXT://b:9092",
        KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=servers,
    )
    assert (str(config.controller_bind), str(config.controller_address)) == (bind, announced)


@pytest.mark.parametrize("listeners", [{}, {"KAFKA_LISTENERS": "CONTROLLER://:9093"}])
@pytest.mark.parametrize("servers", ["a:9093", "a:9093,b:9093"])
def test_a_dedicated_controller_with_bootstrap_servers_announces_its_host_name(servers, listeners):
    config = node(KAFKA_PROCESS_ROLES="controller", KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=servers, **listeners)
    assert str(config.controller_address) == "c0ffee:9093"


def test_an_unconfigured_container_advertises_localhost() -> None:
    config = node()
    assert listeners(config) == ["PLAINTEXT 0.0.0.0:9092 localhost:9092"]
    assert str(config.controller_bind) == "127.0.0.1:9093"


def test_the_properties_file_in_the_image_matches_the_shipped_defaults() -> None:
    file = ROOT / "deploy" / "server.properties"
    assert parse_properties(file.read_bytes(), str(file)) == DEFAULT_SETTINGS


def test_listeners_default_to_the_advertised_listeners() -> None:
    """The Apache and Confluent images do the same."""
    config = node(**APACHE, KAFKA_ADVERTISED_LISTENERS="PLAINTEXT://b:19092,PLAINTEXT_HOST://localhost:29092")
    assert listeners(config) == ["PLAINTEXT 0.0.0.0:19092 b:19092", "PLAINTEXT_HOST 0.0.0.0:29092 localhost:29092"]
    assert str(config.controller_bind) == "0.0.0.0:9093"


def test_advertising_a_remapped_docker_port_does_not_change_the_bind_port() -> None:
    config = node(KAFKA_ADVERTISED_LISTENERS="PLAINTEXT://localhost:19092")
    assert listeners(config) == ["PLAINTEXT 0.0.0.0:9092 localhost:19092"]


def test_bitnami_variables_get_bitnami_default_listeners() -> None:
    config = node(**BITNAMI, KAFKA_CFG_ADVERTISED_LISTENERS="PLAINTEXT://localhost:29092")
    assert listeners(config) == ["PLAINTEXT 0.0.0.0:9092 localhost:29092"]
    assert str(config.controller_bind) == "0.0.0.0:9093"


@pytest.mark.parametrize("variable", ["KAFKA_CFG_ADVERTISED_LISTENERS", "KAFKA_CFG_LISTENERS"])
def test_an_empty_host_is_replaced_by_the_container_host_name(variable: str) -> None:
    text = "PLAINTEXT://:9092" + ",CONTROLLER://:9093" * (variable == "KAFKA_CFG_LISTENERS")
    assert listeners(node(**BITNAMI, **{variable: text}))[0].endswith(" one:9092")
    alone = {**BITNAMI, "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "0@localhost:9093"}
    assert listeners(node(**alone, **{variable: text}))[0].endswith(" c0ffee:9092")


def test_a_controller_has_no_listener_for_clients() -> None:
    config = node(**{**APACHE, "KAFKA_PROCESS_ROLES": "controller"})
    assert not config.listeners
    assert str(config.controller_bind) == "0.0.0.0:9093"


def test_a_tls_listener_without_a_certificate_is_rejected() -> None:
    protocols = {"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:SASL_SSL,PLAINTEXT:PLAINTEXT"}
    with pytest.raises(ConfigError, match="listener CONTROLLER uses SASL_SSL but has no certificate"):
        node(**{**APACHE, **protocols})


def test_jvm_options_are_reported_in_one_note() -> None:
    environment = {"KAFKA_HEAP_OPTS": "-Xmx1G", "KAFKA_JVM_PERFORMANCE_OPTS": "-server", "KAFKA_OPTS": ""}
    (note,) = container_settings(environment, {}, hostname="h").notes
    assert note.endswith(": KAFKA_HEAP_OPTS, KAFKA_JVM_PERFORMANCE_OPTS")


def test_a_single_controller_listens_where_the_list_of_voters_names_it():
    assert str(node(**APACHE | {"KAFKA_CONTROLLER_QUORUM_VOTERS": "2@b:9093"}).controller_bind) == "0.0.0.0:9093"


def test_topic_list_accepts_partitions_replicas_and_configs() -> None:
    assert parse_topics_to_create("a:3:2, b:1:1:compact,c:1:1:retention.ms=5:cleanup.policy=delete,\nd,") == (
        TopicToCreate("a", 3, 2),
        TopicToCreate("b", 1, 1, {"cleanup.policy": "compact"}),
        TopicToCreate("c", 1, 1, {"retention.ms": "5", "cleanup.policy": "delete"}),
        TopicToCreate("d"),
    )


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("a b:1:1", "name:partitions:replicas"),
        ("a:x:1", "'x' is not a valid number of partitions for a"),
        ("a:1:0", "'0' is not a valid number of replicas for a"),
        ("a:1:1:retention.m=5", r"did you mean retention\.ms"),
        ("a:1:1:retention.ms=soon", "a whole number"),
        ("a:1:1,a:2:1", "names a twice"),
    ],
)
def test_an_invalid_topic_list_is_rejected(text: str, words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        parse_topics_to_create(text)


@given(st.text(max_size=60) | st.text(alphabet="ab:,=. 1", max_size=40))
def test_any_topic_list_is_parsed_or_rejected(text: str) -> None:
    try:
        topics = parse_topics_to_create(text)
    except ConfigError:
        return
    assert len({topic.name for topic in topics}) == len(topics)


_VALUES = st.sampled_from(
    ["", ":", "PLAINTEXT://:9092", "PLAINTEXT://:9092,CONTROLLER://:9093", "A://h:1,B://:2", "1@a:9093,2@b:9093",
     "2@:1", "broker", "controller", "A:SSL", "CONTROLLER", "1", "2", "x"]
)  # fmt: skip
_VARIABLES = st.sampled_from(
    [f"{prefix}{key.upper().replace('.', '_')}"
     for prefix in ("KAFKA_", "KAFKA_CFG_")
     for key in ("listeners", "advertised.listeners", "controller.quorum.voters", "process.roles", "node.id",
                 "controller.listener.names", "listener.security.protocol.map", "log.dirs")]
)  # fmt: skip


@given(st.dictionaries(_VARIABLES, _VALUES))
def test_added_defaults_do_not_override_given_values(environment: dict[str, str]) -> None:
    """Only an empty host is replaced, and a missing listener for the controller is added."""
    try:
        reported = read_environment(environment).values
        added = container_settings(environment, {}, hostname="h").values
    except ConfigError:
        return
    assert added.keys() <= BROKER_KEYS.keys()
    for key in added.keys() & {key for key, value in reported.items() if value.strip()}:
        if key == "listeners":
            assert added[key].startswith(f"{reported[key]},")
            continue
        assert key == "advertised.listeners"
        assert added[key].replace("://h:", "://:") == reported[key].replace("://h:", "://:")


@given(st.lists(st.tuples(st.sampled_from(["a", "b-1", "c_2", "d.e"]), st.integers(1, 99), st.integers(1, 9)),
                unique_by=lambda each: each[0]))  # fmt: skip
def test_topic_list_round_trips(wanted: list[tuple[str, int, int]]) -> None:
    text = ",".join(f"{name}:{partitions}:{replicas}" for name, partitions, replicas in wanted)
    assert parse_topics_to_create(text) == tuple(TopicToCreate(*each) for each in wanted)
