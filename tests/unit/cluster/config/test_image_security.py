"""Tests that the security variables of other Kafka images admit the same users here, and that invalid ones are
rejected.
"""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.container import container_settings
from cluster.config.environment import read_environment
from cluster.config.image_security import files_to_read, is_security_variable
from cluster.config.node import NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.config.tls import ClientAuth
from cluster.config.values import ConfigError
from cluster.security.initial_users import parse_initial_users

BITNAMI = {
    "KAFKA_CFG_NODE_ID": "0",
    "KAFKA_CFG_PROCESS_ROLES": "controller,broker",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "0@kafka:9093",
    "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CFG_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094",
    "KAFKA_CFG_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092,EXTERNAL://localhost:9094",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
}
CONFLUENT = {
    "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_ADVERTISED_LISTENERS": "SASL_SSL://localhost:9092",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@broker:29093",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN",
    "KAFKA_SSL_KEYSTORE_FILENAME": "kafka.keystore.jks",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "store_creds",
    "KAFKA_SSL_KEY_CREDENTIALS": "key_creds",
    "KAFKA_OPTS": "-Djava.security.auth.login.config=/etc/kafka/secrets/jaas.conf",
}
SECRETS = {
    "/etc/kafka/secrets/store_creds": b"of the store\n",
    "/etc/kafka/secrets/key_creds": b"of the key\n",
    "/etc/kafka/secrets/jaas.conf": b"""
        KafkaServer {
            org.apache.kafka.common.security.plain.PlainLoginModule required
                username="admin" password="admin-secret" user_admin="admin-secret" user_alice="a b";
        };
        Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="x" password="y"; };
    """,
}
CERTIFICATES = "/bitnami/kafka/config/certs"


def node(environment: dict[str, str], files: dict[str, bytes] | None = None) -> NodeConfig:
    """Return the config of a container with these environment variables and files."""
    reported = read_environment({name: value for name, value in environment.items() if not is_security_variable(name)})
    added = container_settings(environment, {}, hostname="c0ffee", files=files)
    return node_config(BrokerProperties.of({**reported.values, **added.values, **added.secrets}))


def plain_users(config: NodeConfig, listener: str) -> dict[str, str]:
    for each in config.listeners:
        if each.advertised.name == listener:
            assert each.sasl is not None
            return dict(each.sasl.mechanisms["PLAIN"].users)
    raise AssertionError(listener)


def test_bitnami_users_are_configured_for_all_mechanisms() -> None:
    config = node({**BITNAMI, "KAFKA_CLIENT_USERS": "alice,bob", "KAFKA_CLIENT_PASSWORDS": "one;two"})
    assert plain_users(config, "EXTERNAL") == {"alice": "one", "bob": "two"}
    salted = parse_initial_users(config.properties.string("blumfeld.first.users") or "", lambda: b"salt")
    assert sorted((user.name, user.mechanism.sasl_name) for user in salted) == [
        (name, mechanism) for name in ("alice", "bob") for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512")
    ]


def test_config_keys_take_precedence_over_image_variables() -> None:
    users = {"KAFKA_CLIENT_USERS": "alice", "KAFKA_CLIENT_PASSWORDS": "one"}
    module = "org.apache.kafka.common.security.plain.PlainLoginModule required"
    keys = {
        "KAFKA_CFG_SASL_ENABLED_MECHANISMS": "PLAIN",
        "KAFKA_CFG_LISTENER_NAME_EXTERNAL_PLAIN_SASL_JAAS_CONFIG": f'{module} user_bob="two";',
    }
    config = node({**BITNAMI, **users, **keys})
    assert plain_users(config, "EXTERNAL") == {"bob": "two"}
    assert config.properties.string("blumfeld.first.users") is None


def test_passwords_can_be_read_from_files() -> None:
    names = {"KAFKA_CLIENT_USERS": "alice", "KAFKA_CLIENT_PASSWORDS_FILE": "/run/secrets/passwords"}
    assert "/run/secrets/passwords" in files_to_read(names)
    config = node({**BITNAMI, **names}, {"/run/secrets/passwords": b"one\n"})
    assert plain_users(config, "EXTERNAL") == {"alice": "one"}


def test_the_inter_broker_user_is_added_if_the_inter_broker_listener_uses_sasl() -> None:
    """Applications also authenticate as this user."""
    protocols = BITNAMI["KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP"].replace("T:PLAINTEXT", "T:SASL_PLAINTEXT")
    brokers = {
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": protocols,
        "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "PLAINTEXT",
        "KAFKA_INTER_BROKER_USER": "broker",
        "KAFKA_INTER_BROKER_PASSWORD": "three",
    }
    config = node({**BITNAMI, **brokers})
    assert plain_users(config, "PLAINTEXT") == {"broker": "three"}
    for mechanism in ("PLAIN", "SCRAM-SHA-512"):
        login = node(
            {**BITNAMI, **brokers, "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": mechanism}
        ).broker_link.login
        assert (login.mechanism, login.username, login.password) == (mechanism, "broker", "three")


def test_the_controller_listener_accepts_the_controller_user_but_not_client_users() -> None:
    protocols = BITNAMI["KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP"].replace("R:PLAINTEXT", "R:SASL_PLAINTEXT")
    variables = {
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": protocols,
        "KAFKA_CONTROLLER_PASSWORD": "four",
        "KAFKA_CLIENT_USERS": "alice",
        "KAFKA_CLIENT_PASSWORDS": "one",
    }
    login = node({**BITNAMI, **variables}).controller_link.login
    assert (login.mechanism, login.username, login.password, login.users) == ("PLAIN", "controller_user", "four", {})


def test_nodes_log_in_with_the_credentials_in_the_jaas_file() -> None:
    variables = {
        "KAFKA_SECURITY_INTER_BROKER_PROTOCOL": "SASL_SSL",
        "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:SASL_PLAINTEXT",
        "KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM": "",
    }
    config = node({**CONFLUENT, **variables}, SECRETS)
    assert config.broker_link.login.username == config.controller_link.login.username == "admin"
    assert not config.broker_link.verifies_host


@pytest.mark.parametrize(
    ("variables", "words"),
    [
        ({"KAFKA_CLIENT_USERS": "alice,bob", "KAFKA_CLIENT_PASSWORDS": "SECRET"}, "2 names and .* 1 passwords"),
        ({"KAFKA_CLIENT_USERS": "alice", "KAFKA_CLIENT_PASSWORDS": "SECRET",
          "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT"},
         "no listener authenticates clients"),
        ({"KAFKA_CLIENT_PASSWORDS_FILE": "/run/x"}, "KAFKA_CLIENT_PASSWORDS_FILE names /run/x, which does not exist"),
        ({"KAFKA_OPTS": "-Xmx1G -Djava.security.auth.login.config=/x"}, "KAFKA_OPTS names /x, but that JAAS"),
        ({"KAFKA_OPTS": "-Djava.security.auth.login.config=/bad"}, "/bad, which KAFKA_OPTS names, has text"),
        ({"KAFKA_OPTS": "-Djava.security.auth.login.config=/empty"}, "no KafkaServer section"),
        ({"KAFKA_SSL_KEY_CREDENTIALS": "SECRET",
          "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,EXTERNAL:SSL,PLAINTEXT:PLAINTEXT"},
         "KAFKA_SSL_KEY_CREDENTIALS does not name a file in /etc/kafka/secrets"),
    ],
)  # fmt: skip
def test_security_variables_that_cannot_be_honored_are_rejected(variables: dict[str, str], words: str) -> None:
    files = {"/bad": b"KafkaServer { x.PlainLoginModule required SECRET; };", "/empty": b"Client { };"}
    with pytest.raises(ConfigError, match=words) as caught:
        node({**BITNAMI, **variables}, files)
    assert "SECRET" not in str(caught.value)


def test_bitnami_default_credentials_are_not_accepted() -> None:
    """Bitnami's image falls back to a well-known user and password if none is configured."""
    config = node({**BITNAMI, "KAFKA_CFG_SASL_ENABLED_MECHANISMS": "PLAIN"})
    assert plain_users(config, "EXTERNAL") == {}
    assert any("has no PLAIN users" in warning for warning in config.properties.warnings)


def test_confluent_jaas_file_and_key_stores_are_read() -> None:
    config = node(CONFLUENT, SECRETS)
    assert plain_users(config, "SASL_SSL") == {"admin": "admin-secret", "alice": "a b"}
    (listener,) = config.listeners
    assert listener.tls is not None
    store = listener.tls.stores.key_store
    assert (store.path, store.password) == ("/etc/kafka/secrets/kafka.keystore.jks", "of the store")
    assert listener.tls.stores.key_password == "of the key"
    assert set(SECRETS) <= set(files_to_read(CONFLUENT))


def test_key_store_passwords_use_properties_file_escapes():
    files = {**SECRETS, "/etc/kafka/secrets/key_creds": b"SECRET\\\\1\n"}
    assert node(CONFLUENT, files).listeners[0].tls.stores.key_password == "SECRET\\1"
    notes = " ".join(container_settings(CONFLUENT, {}, hostname="c0ffee", files=files).notes)
    assert "the file of KAFKA_SSL_KEY_CREDENTIALS has a backslash" in notes
    assert "SECRET" not in notes


def test_certificates_are_found_at_bitnami_paths() -> None:
    protocols = BITNAMI["KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP"].replace("SASL_PLAINTEXT", "SSL")
    secured = {
        **BITNAMI,
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": protocols,
        "KAFKA_CERTIFICATE_PASSWORD": "of the key",
    }
    pem = {f"{CERTIFICATES}/kafka.{name}": name.encode() for name in ("keystore.key", "keystore.pem", "truststore.pem")}
    tls = node({**secured, "KAFKA_TLS_TYPE": "PEM"}, pem).listeners[1].tls
    assert tls is not None
    assert tls.stores.key_store.text == "keystore.key\nkeystore.pem"
    assert tls.stores.key_password == "of the key"
    assert tls.stores.trust_store is not None
    assert tls.stores.trust_store.path == f"{CERTIFICATES}/kafka.truststore.pem"
    assert tls.client_auth is ClientAuth.REQUIRED, "as there, where nothing is said"
    java = {f"{CERTIFICATES}/kafka.{name}.jks": b"" for name in ("keystore", "truststore")}
    tls = node({**secured, "KAFKA_TLS_CLIENT_AUTH": "none"}, java).listeners[1].tls
    assert tls is not None
    assert (tls.stores.key_store.path, tls.client_auth) == (f"{CERTIFICATES}/kafka.keystore.jks", ClientAuth.NONE)
    with pytest.raises(ConfigError, match="has no certificate"):
        node(secured)


BITNAMI_SSL = {**BITNAMI, "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,EXTERNAL:SSL"}
BITNAMI_STORES = {f"{CERTIFICATES}/kafka.{name}.jks": b"" for name in ("keystore", "truststore")}
KEY_STORE = f"{CERTIFICATES}/kafka.keystore.jks"


@pytest.mark.parametrize(
    ("variables", "wanted"),
    [
        ({"KAFKA_CFG_SSL_KEYSTORE_LOCATION": KEY_STORE, "KAFKA_CFG_SSL_TRUSTSTORE_LOCATION": "/t"}, "required"),
        ({"KAFKA_SSL_KEYSTORE_LOCATION": KEY_STORE}, "required"),
        ({"KAFKA_CFG_SSL_KEYSTORE_PASSWORD": "secret"}, "required"),
        ({"KAFKA_CFG_SSL_KEYSTORE_LOCATION": KEY_STORE, "KAFKA_TLS_CLIENT_AUTH": "none"}, "none"),
        ({"KAFKA_CFG_SSL_CLIENT_AUTH": "none"}, "none"),
        ({"KAFKA_CFG_SSL_CLIENT_AUTH": "required", "KAFKA_TLS_CLIENT_AUTH": "none"}, "required"),
        ({"KAFKA_CFG_SSL_CLIENT_AUTH": "none", "KAFKA_TLS_CLIENT_AUTH": "required"}, "required"),
        ({"KAFKA_CFG_LISTENER_NAME_EXTERNAL_SSL_CLIENT_AUTH": "required", "KAFKA_TLS_EXTERNAL_CLIENT_AUTH": "none"},
         "required"),
    ],
)  # fmt: skip
def test_bitnami_stores_require_client_certificates_unless_a_setting_says_otherwise(variables, wanted):
    assert node(BITNAMI_SSL | variables, BITNAMI_STORES).listeners[1].tls.client_auth is ClientAuth(wanted)


def test_keys_take_precedence_over_bitnami_stores():
    variables = {"KAFKA_CFG_SSL_TRUSTSTORE_LOCATION": "/t", "KAFKA_CERTIFICATE_PASSWORD": "one"}
    stores = node(BITNAMI_SSL | variables, BITNAMI_STORES).listeners[1].tls.stores
    assert (stores.key_store.path, stores.trust_store.path) == (KEY_STORE, "/t")
    variables = {"KAFKA_CFG_SSL_KEYSTORE_LOCATION": "/k", "KAFKA_CFG_SSL_TRUSTSTORE_CERTIFICATES": "CA"}
    pem = {f"{CERTIFICATES}/kafka.{name}": b"x" for name in ("keystore.key", "keystore.pem", "truststore.pem")}
    stores = node(BITNAMI_SSL | variables | {"KAFKA_TLS_TYPE": "PEM"}, pem).listeners[1].tls.stores
    assert (stores.key_store.path, stores.trust_store.text) == ("/k", "CA")


def test_a_bitnami_key_store_needs_no_trust_store_without_client_certificates():
    variables = {"KAFKA_CFG_SSL_KEYSTORE_LOCATION": KEY_STORE, "KAFKA_TLS_CLIENT_AUTH": "none"}
    assert node(BITNAMI_SSL | variables, {KEY_STORE: b""}).listeners[1].tls.stores.trust_store is None


def test_a_config_file_that_names_a_key_store_gets_no_bitnami_defaults():
    file = {"ssl.keystore.location": KEY_STORE}
    assert not container_settings(BITNAMI_SSL, file, hostname="h", files=BITNAMI_STORES).secrets


@pytest.mark.parametrize("colon", [" : ", " :", ": "])
def test_spaces_in_the_protocol_map_leave_no_listener_open(colon):
    variables = {"KAFKA_CLIENT_USERS": "alice", "KAFKA_CLIENT_PASSWORDS": "secret"}
    variables["KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP"] = f"CONTROLLER:PLAINTEXT, EXTERNAL{colon}SASL_PLAINTEXT"
    assert plain_users(node(BITNAMI | variables), "EXTERNAL") == {"alice": "secret"}


def test_ssl_in_a_listener_name_does_not_enable_tls() -> None:
    environment = {"KAFKA_LISTENERS": "NOSSL://:9092,CONTROLLER://:9093", "KAFKA_SSL_KEY_CREDENTIALS": "not there"}
    assert node(environment).listeners[0].tls is None


def test_variables_without_effect_are_reported() -> None:
    variables = {"KAFKA_CLIENT_LISTENER_NAME": "EXTERNAL", "KAFKA_CONTROLLER_USER": "controller"}
    notes = container_settings({**BITNAMI, **variables}, {}, hostname="h").notes
    assert all(any(name in note for note in notes) for name in variables)


_TEXTS = st.sampled_from(["", "SECRET", "SECRET,SECRET", "/a", "/b", "PEM", "required", "a b;c"])
_VARIABLES = st.sampled_from(
    [*(f"KAFKA_{name}{end}" for end in ("", "_FILE") for name in (
        "CLIENT_USERS", "CLIENT_PASSWORDS", "INTER_BROKER_USER", "INTER_BROKER_PASSWORD", "CONTROLLER_USER",
        "CERTIFICATE_PASSWORD")),
     "KAFKA_TLS_TYPE", "KAFKA_TLS_CLIENT_AUTH", "KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEY_CREDENTIALS"]
)  # fmt: skip


@given(st.dictionaries(_VARIABLES, _TEXTS), st.sampled_from([BITNAMI, CONFLUENT]))
def test_any_variables_yield_a_config_or_a_config_error(variables: dict[str, str], image: dict[str, str]) -> None:
    with suppress(ConfigError):
        node({**image, **variables}, {**SECRETS, "/a": b"SECRET", "/etc/kafka/secrets/SECRET": b"x"})
