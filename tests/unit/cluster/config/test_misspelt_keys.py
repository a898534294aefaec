"""A key that was meant to keep records or to restrict access is never ignored, and no secret is shown."""

from pathlib import Path

import pytest

from cluster.config.environment import read_environment
from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from node.runtime.settings import merge_settings


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("log.retention.hour", "log.retention.hours"),
        ("retention.ms", "log.retention.ms"),
        ("retention.hours", "log.retention.hours"),
        ("cleanup.policy", "log.cleanup.policy"),
        ("min.insync.replica", "min.insync.replicas"),
        ("min.in.sync.replicas", "min.insync.replicas"),
        ("replication.factor", "default.replication.factor"),
        ("transaction.state.log.replicaton.factor", "transaction.state.log.replication.factor"),
        ("log.unclean.leader.election.enable", "unclean.leader.election.enable"),
        ("authoriser.class.name", "authorizer.class.name"),
        ("super.user", "super.users"),
        ("ssl.client.aut", "ssl.client.auth"),
        ("listener.name.outside.ssl.client.aut", "listener.name.outside.ssl.client.auth"),
    ],
)
def test_a_near_miss_is_refused_with_the_right_key(name, meant):
    with pytest.raises(ConfigError, match=f"use {meant}"):
        BrokerProperties.of({name: "2"})
    with pytest.raises(ConfigError, match=f"from KAFKA_.*use {meant}"):
        read_environment({f"KAFKA_{name.upper().replace('.', '_')}": "2"})


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("replication.factor", "1"),
        ("offset.topic.replication.factor", "1"),
        ("min.in.sync.replicas", "1"),
        ("log.unclean.leader.election.enable", "false"),
    ],
)
def test_a_near_miss_that_asks_for_no_more_than_the_default_gives_only_warns(name, value):
    """Public compose files and Apache Kafka's own tests have these."""
    (warning,) = read_environment({f"KAFKA_{name.upper().replace('.', '_')}": value}).warnings
    assert name in warning
    assert BrokerProperties.of({name: value}).warnings


def test_a_near_miss_of_a_retention_key_is_refused_with_the_value_1_too():
    with pytest.raises(ConfigError, match="would have no effect"):
        BrokerProperties.of({"log.retention.days": "1"})


@pytest.mark.parametrize(
    "name",
    [
        "confluent.license.topic.replication.factor",
        "cruise.control.metrics.topic.replication.factor",
        "create.topics",
        "log.flush.scheduler.interval.ms",
        "metadata.max.retention.ms",
        "num.partition",
        "remote.log.metadata.topic.replication.factor",
        "sasl.mechanism",
    ],
)
def test_other_unknown_keys_only_warn(name):
    (warning,) = BrokerProperties.of({name: "1"}).warnings
    assert name in warning


@pytest.mark.parametrize(
    "line",
    [
        "MIIEvQIBADANBgkqhkiG9w0BAQEFAASC",
        "hunter+kiG9w0BAQ==",
        'user_hunter="two";',
        "hunter two three",
        "eyJh.eyJz.c2ln",
    ],
)
def test_a_line_of_a_secret_that_lacks_its_continuation_is_not_shown(line):
    settings = merge_settings((Path("f"), f"node.id=1\nssl.keystore.key=-----BEGIN\n{line}\n".encode()), (), {})
    (warning,) = BrokerProperties.of(settings.values).warnings
    assert "backslash" in warning
    assert line[:8] not in " ".join((warning, *settings.origins, *settings.warnings))


@pytest.mark.parametrize("scope", ["out.", "sasl_ssl.", "out.plain.", "out.oauthbearer.", "out.scram-sha-256."])
def test_no_key_of_a_listener_or_of_its_mechanism_is_a_near_miss(scope):
    for key in (each for each in BROKER_KEYS if each.startswith(("ssl.", "sasl."))):
        name = f"listener.name.{scope}{key}"
        variable = "KAFKA_" + name.upper().replace("_", "__").replace("-", "___").replace(".", "_")
        assert read_environment({variable: "x"}).values == {name: "x"}


@pytest.mark.parametrize("listener", ["SASL_PLAINTEXT", "SASL_SSL", "PLAINTEXT_HOST", "SASL_PLAINTEXT_HOST"])
def test_the_mechanisms_of_a_listener_whose_underscore_is_not_doubled_only_warn(listener):
    """Public compose files have these beside KAFKA_SASL_ENABLED_MECHANISMS, and the listener still authenticates."""
    values = read_environment({f"KAFKA_LISTENER_NAME_{listener}_SASL_ENABLED_MECHANISMS": "PLAIN"}).values
    (warning,) = BrokerProperties.of(values).warnings
    assert "no effect" in warning


def test_a_refusal_names_the_listener_whose_underscore_is_not_doubled():
    with pytest.raises(ConfigError, match=r"use listener\.name\.out_tls\.ssl\.client\.auth \(.* __"):
        read_environment({"KAFKA_LISTENER_NAME_OUT_TLS_SSL_CLIENT_AUTH": "required"})


@pytest.mark.parametrize(
    "name",
    ["log.retention.days", "log.retention.size", "log.retention.mbytes", "log.retention", "offsets.retention.ms"],
)
def test_the_advice_names_no_key_with_another_unit(name):
    with pytest.raises(ConfigError, match="with the value converted to that key's unit") as caught:
        BrokerProperties.of({name: "30"})
    assert not [key for key in BROKER_KEYS if key in str(caught.value)]
