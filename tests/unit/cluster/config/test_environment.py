"""Tests for reading a node's config from environment variables, following the conventions of common Kafka images."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.environment import read_environment
from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import parse_properties
from cluster.config.values import ConfigError

CLUSTER_ID = "5L6g3nShT-eMCtK--X86sw"


@pytest.mark.parametrize(
    ("variable", "key"),
    [
        ("KAFKA_NODE_ID", "node.id"),
        ("KAFKA_CFG_NODE_ID", "node.id"),
        ("KAFKA_LOG_RETENTION_MS", "log.retention.ms"),
        ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "controller.quorum.voters"),
        ("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "controller.quorum.bootstrap.servers"),
        ("KAFKA_AUTHORIZER_CLASS_NAME", "authorizer.class.name"),
        (
            "KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG",
            "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config",
        ),
        ("KAFKA_CFG_LISTENER_NAME_SASL_SSL_PLAIN_SASL_JAAS_CONFIG", "listener.name.sasl_ssl.plain.sasl.jaas.config"),
    ],
)
def test_a_variable_maps_to_a_config_key(variable: str, key: str) -> None:
    found = read_environment({variable: "1", "PATH": "/bin"})
    assert found.values == {key: "1"}
    assert found.variables == {key: variable}
    assert not found.warnings


@pytest.mark.parametrize(
    "variable",
    [
        "KAFKA_HEAP_OPTS",
        "KAFKA_OPTS",
        "KAFKA_LOG4J_ROOT_LOGLEVEL",
        "KAFKA_JMX_PORT",
        "KAFKA_BOOTSTRAP_SERVERS",
        "KAFKA_HOME",
        "KAFKA_ENABLE_KRAFT",
        "KAFKA_VOLUME_DIR",
        "KAFKA_SERVICE_HOST",
        "KAFKA_UI_SERVICE_PORT_HTTP",
        "KAFKA_PORT_9092_TCP_ADDR",
        "KAFKA_0_PORT",
        "KAFKA_BLUMFELD_NODE_PORT",
    ],
)
def test_unrelated_variables_are_ignored(variable: str) -> None:
    found = read_environment({variable: "tcp://10.0.0.1:9092"})
    assert not found.values
    assert not found.warnings


@pytest.mark.parametrize("prefix", ["KAFKA_", "KAFKA_CFG_"])
def test_every_key_can_be_set_by_a_variable(prefix):
    keys = set(BROKER_KEYS)
    variables = {prefix + key.replace("_", "__").replace("-", "___").replace(".", "_").upper(): "1" for key in keys}
    assert keys - read_environment(variables).values.keys() == set()


def test_an_unknown_key_causes_a_warning_with_a_suggestion() -> None:
    (warning,) = read_environment({"KAFKA_NUM_PARTITION": "3"}).warnings
    assert "KAFKA_NUM_PARTITION maps to the unknown key num.partition" in warning
    assert "did you mean num.partitions?" in warning


def test_an_image_only_credential_variable_causes_a_warning_without_its_value() -> None:
    (warning,) = read_environment({"KAFKA_CLIENT_PASSWORDS": "SECRET"}).warnings
    assert "KAFKA_CLIENT_PASSWORDS" in warning
    assert "SECRET" not in warning


def test_conflicting_variables_for_one_key_are_rejected() -> None:
    assert read_environment({"KAFKA_NODE_ID": "1", "KAFKA_CFG_NODE_ID": "1"}).values == {"node.id": "1"}
    with pytest.raises(ConfigError, match=r"KAFKA_CFG_NODE_ID and KAFKA_NODE_ID set node\.id to different values"):
        read_environment({"KAFKA_NODE_ID": "1", "KAFKA_CFG_NODE_ID": "2"})


@pytest.mark.parametrize("variable", ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"])
def test_cluster_id_is_read_and_validated(variable: str) -> None:
    assert read_environment({variable: CLUSTER_ID}).values == {"blumfeld.cluster.id": CLUSTER_ID}
    assert read_environment({variable: "east-1", "KAFKA_NODE_ID": "1"}).values["blumfeld.cluster.id"] == "east-1"
    with pytest.raises(ConfigError, match=f"{variable}='east/1' is not a valid cluster id"):
        read_environment({variable: "east/1", "KAFKA_NODE_ID": "1"})


def test_an_unrelated_cluster_id_variable_is_ignored() -> None:
    assert not read_environment({"CLUSTER_ID": "east"}).values


@pytest.mark.parametrize("prefix", ["KAFKA_", "KAFKA_CFG_"])
@pytest.mark.parametrize(
    ("name", "text", "value", "is_changed"),
    [
        ("SSL_PRINCIPAL_MAPPING_RULES", r"RULE:^CN=[\\s]?(.*)/$1/", r"RULE:^CN=[\s]?(.*)/$1/", True),
        ("SSL_PRINCIPAL_MAPPING_RULES", r"RULE:^CN=[\s]?(.*)/$1/", "RULE:^CN=[s]?(.*)/$1/", True),
        ("SUPER_USERS", r"User:CN=M\u00fcller\\, Jo", "User:CN=Müller\\, Jo", True),
        ("SUPER_USERS", "User:a;\\\r\n   User:b\n", "User:a;User:b", True),
        ("SSL_KEY_PASSWORD", r"SECRET\uD83D\uDE00", "SECRET😀", True),
        ("SSL_KEY_PASSWORD", " #SECRET=: ", "#SECRET=:", False),
        ("SASL_JAAS_CONFIG", 'Module required \\\n  user_a="SECRET";\n', 'Module required user_a="SECRET";', False),
        ("SASL_JAAS_CONFIG", 'Module required\n user_a="SECRET";', 'Module required\n user_a="SECRET";', False),
        ("SASL_JAAS_CONFIG", r'Module required user_a="SECRET\\"";', r'Module required user_a="SECRET\"";', True),
        ("SSL_KEYSTORE_KEY", "-----BEGIN A-----\\nSECRET\\n\\\n-----", "-----BEGIN A-----\nSECRET\n-----", False),
    ],
)
def test_backslashes_are_escapes_and_a_changed_value_causes_a_warning(prefix, name, text, value, is_changed):
    found = read_environment({prefix + name: text})
    assert list(found.values.values()) == [value]
    assert [warning.split()[0] for warning in found.warnings] == [prefix + name] * is_changed
    assert "SECRET" not in " ".join(found.warnings)


@given(st.lists(st.sampled_from([*"an t#=:", "\\\\", "\\n", "\\ ", "\\s", "\\u00e9", "\\\n", "\\\r\n"])).map("".join))
def test_a_variable_is_parsed_like_a_properties_line(text):
    assert read_environment({"KAFKA_BROKER_RACK": text}).values == parse_properties(f"broker.rack={text}", "file")


@pytest.mark.parametrize("text", [r"SECRET\user", r"SECRET\uD83D"])
def test_a_bad_escape_is_rejected_without_showing_the_value(text):
    with pytest.raises(ConfigError, match="KAFKA_SSL_KEY_PASSWORD: ") as refused:
        read_environment({"KAFKA_SSL_KEY_PASSWORD": text})
    assert "SECRET" not in str(refused.value)


def test_a_multiline_value_causes_a_warning():
    found = read_environment({"KAFKA_SUPER_USERS": "User:a;\nUser:b\n"})
    assert found.values == {"super.users": "User:a;\nUser:b"}
    assert "Kafka would read only the first" in found.warnings[0]
