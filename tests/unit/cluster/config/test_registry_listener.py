"""The listener on which a node serves a schema registry."""

import pytest

from cluster.config.ports import describe_ports
from cluster.config.values import ConfigError
from tests.unit.cluster.config.secured_configs import config

KEY, FILE = "blumfeld.registry.listener", {"blumfeld.registry.client.config": "/client.properties"}


@pytest.mark.parametrize(
    ("listener", "values", "words"),
    [
        ("PLAINTEXT", {KEY: "http://127.0.0.1:8081"}, "not encrypted; unprotected: anyone on this machine may"),
        ("SASL_SSL", {KEY: "https://:8081"} | FILE, "TLS; callers authenticate as users of the cluster"),
        ("SSL", {KEY: "https://:8081"} | FILE, "unless /client.properties has SASL credentials, anyone who reaches it"),
    ],
)
def test_the_port_is_described_with_its_protection(listener, values, words):
    line = list(describe_ports(config(listener, values)))[-1]
    assert line.startswith("schema registry at ")
    assert words in line


@pytest.mark.parametrize(
    ("address", "words"),
    [
        ("http://0.0.0.0:9092", "listener PLAINTEXT already uses port 9092"),
        ("http://127.0.0.1:9404", "listener blumfeld.metrics.listener already uses port 9404"),
        ("http://127.0.0.1:0", "a port from 1 to 65535"),
        ("127.0.0.1:8081", "an address such as http://"),
    ],
)
def test_an_address_that_cannot_be_served_is_refused(address, words):
    with pytest.raises(ConfigError, match=words):
        config("PLAINTEXT", {KEY: address, "blumfeld.metrics.listener": ":9404"})
