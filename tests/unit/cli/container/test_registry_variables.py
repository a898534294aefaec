"""The image reads the variables of Confluent's schema registry."""

import pytest

from cli.container.registry import read_registry
from cluster.config.values import ConfigError
from cluster.ids import Endpoint

PLAIN = {"SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS": "PLAINTEXT://a:1,b:2", "SCHEMA_REGISTRY_HOST_NAME": "x"}
SASL = PLAIN | {"SCHEMA_REGISTRY_KAFKASTORE_SECURITY_PROTOCOL": "SASL_PLAINTEXT"}


def test_the_servers_are_enough():
    bind, settings = read_registry(PLAIN)
    assert (bind, settings.target.bootstrap_servers) == (Endpoint("0.0.0.0", 8081), "a:1,b:2")
    assert not settings.needs_login(bind.host)


def test_a_cluster_with_users_needs_tls_or_an_explicit_waiver():
    with pytest.raises(ConfigError, match="AUTHENTICATION_METHOD=NONE"):
        read_registry(SASL)[1].needs_login("0.0.0.0")
    assert not read_registry(SASL | {"SCHEMA_REGISTRY_AUTHENTICATION_METHOD": "NONE"})[1].needs_login("0.0.0.0")
