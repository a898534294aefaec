"""Tests for the addresses and authentication that nodes use with each other, and for the description of each port."""

import pytest

from cluster.config.ports import describe_ports
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from tests.unit.cluster.config.secured_configs import MAP, NAME, PROTOCOL, config

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}


@pytest.mark.parametrize(
    ("listeners", "values", "listener", "protocol"),
    [
        ("HOST INTERNAL", {NAME: "internal"}, "INTERNAL", "PLAINTEXT"),
        ("HOST PLAINTEXT", {}, "PLAINTEXT", "PLAINTEXT"),
        ("SASL_SSL INSIDE", {}, "INSIDE", "PLAINTEXT"),
        ("SASL_SSL SSL", {}, "SASL_SSL", "PLAINTEXT"),
        ("PLAINTEXT SASL_SSL", {PROTOCOL: "SASL_SSL"}, "SASL_SSL", "SASL_SSL"),
        ("PLAINTEXT IN", {PROTOCOL: "SASL_PLAINTEXT", MAP: "IN:SASL_PLAINTEXT"}, "IN", "SASL_PLAINTEXT"),
        ("PLAINTEXT IN", {NAME: "IN", MAP: "IN:SSL"}, "IN", "SSL"),
        ("PLAINTEXT", {PROTOCOL: "SSL"}, "PLAINTEXT", "SSL"),
        ("SASL_SSL", {NAME: "SASL_SSL", PROTOCOL: "PLAINTEXT"}, "SASL_SSL", "PLAINTEXT"),
    ],
)
def test_the_inter_broker_listener_is_chosen_as_in_kafka(listeners, values, listener, protocol):
    found = config(listeners, values)
    assert (found.inter_broker_listener.advertised.name, found.broker_link.protocol) == (listener, protocol)
    assert found.node_bind is None


def test_a_dedicated_node_port_binds_to_the_inter_broker_listener_host():
    found = config("HOST INTERNAL", {NAME: "INTERNAL", "blumfeld.node.port": "9094"})
    assert (found.node_bind, found.node_host) == (Endpoint("10.0.0.2", 9094), "10.0.0.2")


@pytest.mark.parametrize(
    ("values", "protocol"),
    [
        ({}, "PLAINTEXT"),
        ({MAP: "CONTROLLER:SASL_SSL"}, "SASL_SSL"),
        ({MAP: "CONTROLLER:SSL"}, "SSL"),
        ({PROTOCOL: "SSL"}, "SSL"),
    ],
)
def test_the_controller_link_uses_the_controller_listener_protocol_also_on_broker_only_nodes(values, protocol):
    broker = {"process.roles": "broker", "listeners": "PLAINTEXT://:9092", "controller.quorum.voters": "9@c:9093"}
    for more in ({}, broker):
        assert config("PLAINTEXT", values | more).controller_link.protocol == protocol


@pytest.mark.parametrize(
    ("listeners", "values", "words"),
    [
        ("PLAINTEXT", {PROTOCOL: "SASL_SSL"}, "add a SASL_SSL listener"),
        ("SASL_SSL", {PROTOCOL: "SASL_SSL", "sasl.jaas.config": ""}, "this node has no credentials"),
        (
            "SASL_SSL",
            {PROTOCOL: "SASL_SSL", "sasl.mechanism.inter.broker.protocol": "GSSAPI"},
            "GSSAPI is not supported",
        ),
        ("SSL", {NAME: "SSL", "ssl.truststore.location": ""}, "ssl.truststore.location"),
    ],
)
def test_invalid_inter_node_security_is_rejected(listeners, values, words):
    with pytest.raises(ConfigError, match=words):
        config(listeners, values)


@pytest.mark.parametrize(
    ("listeners", "values", "unprotected"),
    [
        ("PLAINTEXT", {}, ["listener", "other", "controller"]),
        ("PLAINTEXT", AUTHORIZER, ["controller"]),
        ("SSL", {}, ["listener", "controller"]),
        ("SASL_SSL", {}, ["controller"]),
        ("SASL_SSL", {PROTOCOL: "SSL"}, []),
        ("SASL_SSL", {PROTOCOL: "SASL_SSL", MAP: "CONTROLLER:SASL_PLAINTEXT"}, []),
    ],
)
def test_every_port_is_listed_and_unprotected_ports_are_marked(listeners, values, unprotected):
    lines = list(describe_ports(config(listeners, values)))
    assert len(lines) == 3
    assert [line.split()[0] for line in lines if "unprotected" in line] == unprotected
    assert "SECRET" not in "".join(lines)


def test_an_unprotected_controller_with_authenticated_clients_warns_even_on_a_single_node():
    def warns(found):
        return any("anyone who reaches the controller" in warning for warning in found.properties.warnings)

    assert warns(config("SASL_SSL"))
    assert not warns(config("PLAINTEXT"))
    assert not warns(config("", {"listeners": "SASL_SSL://a:9092,CONTROLLER://127.0.0.1:9093"}))


def test_a_broker_unreachable_from_other_machines_causes_a_warning():
    values = {"advertised.listeners": "HOST://localhost:9092", "controller.quorum.voters": "1@a:9093,2@b:9093"}
    assert "cannot replicate from this one" in "".join(config("HOST INTERNAL", values).properties.warnings)
    assert "cannot replicate" not in "".join(config("HOST INTERNAL", values | {NAME: "INTERNAL"}).properties.warnings)


def test_a_controller_listens_on_the_first_of_its_listener_names():
    values = {
        "listeners": "PLAINTEXT://10.0.0.1:9092,OLD://10.0.0.1:9093,NEW://10.0.0.1:9094",
        "controller.listener.names": "NEW,OLD",
        MAP: "OLD:PLAINTEXT,NEW:SSL",
    }
    found = config("PLAINTEXT", values)
    assert (found.controller_bind.port, found.controller_link.protocol) == (9094, "SSL")


def test_nodes_use_only_the_enabled_tls_versions():
    found = config("PLAINTEXT", {PROTOCOL: "SSL", "ssl.enabled.protocols": "TLSv1.3"})
    assert found.broker_link.tls.versions == found.controller_link.tls.versions == {"TLSv1.3"}


def test_a_listener_that_accepts_unsigned_tokens_is_called_unprotected():
    module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
    module += 'unsecuredValidatorPrincipalClaimName="sub";'
    values = {"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.jaas.config": module, **AUTHORIZER}
    assert "unprotected: tokens need no signature" in next(describe_ports(config("SASL_SSL", values)))
