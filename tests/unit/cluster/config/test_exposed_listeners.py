"""Outside a container, a node is not open to other machines unless a setting says so."""

import pytest
from click.testing import CliRunner

from cli.nodes.commands import check
from cli.nodes.config_check import check_settings
from node.runtime.settings import read_settings

LOCAL_CONTROLLER = "CONTROLLER://127.0.0.1:9093"
PLAIN = ("sasl.enabled.mechanisms=PLAIN", "blumfeld.sasl.plain.users=ann:secret")
EXPOSED = {
    "listener PLAINTEXT at 0.0.0.0:9092": [f"listeners=PLAINTEXT://0.0.0.0:9092,{LOCAL_CONTROLLER}"],
    "listener PLAINTEXT at one.example:9092": [f"listeners=PLAINTEXT://one.example:9092,{LOCAL_CONTROLLER}"],
    "the controller's listener": [
        "listeners=SASL_PLAINTEXT://:9092,CONTROLLER://:9093",
        "listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        *PLAIN,
    ],
    "listener SASL_PLAINTEXT": [
        f"listeners=SASL_PLAINTEXT://:9092,{LOCAL_CONTROLLER}",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
        'unsecuredLoginStringClaim_sub="ann";',
    ],
    "the REST proxy": ["blumfeld.rest.listener=http://0.0.0.0:8082"],
    "the schema registry": ["blumfeld.registry.listener=http://0.0.0.0:8081"],
}


def errors_of(*settings, **environment):
    return check_settings(read_settings(None, settings, environment))[0]


@pytest.mark.parametrize("port", EXPOSED)
def test_an_exposed_port_is_refused_with_both_ways_forward(port):
    (error,) = errors_of(*EXPOSED[port])
    assert f"other machines could use {port}" in error
    assert "docs/security.md" in error
    assert "blumfeld.allow.unauthenticated=true" in error
    assert not errors_of(*EXPOSED[port], "blumfeld.allow.unauthenticated=true")


def test_the_image_allows_it_unless_the_user_does_not():
    settings = EXPOSED["listener PLAINTEXT at 0.0.0.0:9092"]
    assert not errors_of(*settings, BLUMFELD_IMAGE="1")
    assert errors_of(*settings, "blumfeld.allow.unauthenticated=false", BLUMFELD_IMAGE="1")


def test_the_image_also_allows_it_with_no_environment():
    arguments = ["--no-environment", "--set", *EXPOSED["listener PLAINTEXT at 0.0.0.0:9092"]]
    result = CliRunner().invoke(check, arguments, env={"BLUMFELD_IMAGE": "1", "KAFKA_NODE_ID": "wrong"})
    assert result.exit_code == 0, result.output


def test_loopback_authentication_and_metrics_need_no_setting():
    assert not errors_of("blumfeld.metrics.listener=0.0.0.0:9404")
    assert not errors_of(f"listeners=SASL_PLAINTEXT://:9092,{LOCAL_CONTROLLER}", *PLAIN)
