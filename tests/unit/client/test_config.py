"""Tests for client configuration."""

from dataclasses import asdict, fields

import pytest

from client.config import (
    CLIENT_KEYS,
    CONSUMER_KEYS,
    PRODUCER_KEYS,
    ClientConfig,
    ConsumerConfig,
    ProducerConfig,
    client_config,
    consumer_config,
    parse_endpoint,
    producer_config,
)
from client.security.settings import SECURITY_KEYS
from cluster.config.values import ConfigError, ConfigType
from cluster.ids import Endpoint

SERVER = {"bootstrap.servers": "localhost:9092"}


def test_the_key_tables_match_the_config_fields() -> None:
    for keys, settings in (
        (CLIENT_KEYS, ClientConfig),
        (PRODUCER_KEYS, ProducerConfig),
        (CONSUMER_KEYS, ConsumerConfig),
    ):
        derived = {
            "grown_batch_size",
            "names_implicit_mode",
            "names_acknowledgement_wait",
            "names_protocol",
            "names_linger",
        }
        assert {name.replace(".", "_") for name in keys} == {field.name for field in fields(settings)} - derived


def test_the_defaults_match_kafka_except_for_aborted_records() -> None:
    producer = producer_config(SERVER)
    assert (producer.acks, producer.enable_idempotence, producer.linger_ms, producer.batch_size) == (-1, True, 5, 16384)
    assert (producer.buffer_memory, producer.delivery_timeout_ms) == (33554432, 120000)
    consumer = consumer_config(SERVER)
    assert (consumer.auto_offset_reset, consumer.isolation_level) == ("latest", "read_committed")
    assert (consumer.max_poll_records, consumer.fetch_max_wait_ms) == (500, 500)


def test_keys_are_accepted_with_dots_or_underscores() -> None:
    one = client_config({"bootstrap_servers": ["a:1", "b:2"], "client.id": "me"})
    assert asdict(one) == asdict(client_config({"bootstrap.servers": "a:1,b:2", "client_id": "me"}))


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, "bootstrap.servers is missing"),
        ({"bootstrap.servers": ""}, "bootstrap.servers is empty"),
        ({"bootstrap.servers": "localhost"}, "expected host:port"),
        (SERVER | {"linger.mss": 5}, "unknown configuration linger.mss; did you mean linger.ms?"),
        (SERVER | {"linger.ms": 5, "linger_ms": 6}, "linger.ms is given twice"),
        (SERVER | {"acks": "2"}, "one of all, -1, 1, 0"),
        (SERVER | {"enable.idempotence": True, "acks": "1"}, "enable.idempotence=true needs acks=all"),
        (
            SERVER | {"enable_idempotence": True, "max_in_flight_requests_per_connection": 6},
            "max.in.flight.requests.per.connection of at most 5",
        ),
    ],
)
def test_an_invalid_setting_is_named_in_the_error(given: dict[str, str | int | bool], expected: str) -> None:
    with pytest.raises(ConfigError, match=expected.replace("?", r"\?")):
        producer_config(given)


@pytest.mark.parametrize("given", [{"acks": "1"}, {"acks": "0"}, {"retries": 0}])
def test_default_idempotence_is_disabled_by_conflicting_settings(given: dict[str, str | int]) -> None:
    assert not producer_config({**SERVER, **given}).enable_idempotence


@pytest.mark.parametrize(
    ("text", "endpoint"),
    [
        ("localhost:9092", Endpoint("localhost", 9092)),
        (" 10.0.0.1:1 ", Endpoint("10.0.0.1", 1)),
        ("[::1]:9092", Endpoint("::1", 9092)),
    ],
)
def test_addresses_are_parsed(text: str, endpoint: Endpoint) -> None:
    assert parse_endpoint(text) == endpoint


@pytest.mark.parametrize("text", ["", ":9092", "host", "host:", "host:0", "host:65536", "host:x", "::1:9092", "a:²"])
def test_an_invalid_address_is_rejected(text: str) -> None:
    with pytest.raises(ConfigError):
        parse_endpoint(text)


def test_the_group_protocol_may_be_written_in_capitals() -> None:
    """The Java client accepts upper case because the value is an enum constant."""
    found = consumer_config({"bootstrap.servers": "h:1", "group.id": "g", "group.protocol": "CONSUMER"})
    assert found.group_protocol == "consumer"


def test_librdkafka_key_names_are_accepted_as_aliases() -> None:
    given = {"sasl.mechanisms": "plain", "ssl_ca_location": "a.pem", "security.protocol": "sasl_ssl"}
    config = client_config({"metadata.broker.list": "localhost:9092", **given})
    assert config.bootstrap_servers == (Endpoint("localhost", 9092),)
    assert (config.security_protocol, config.sasl_mechanism) == ("SASL_SSL", "PLAIN")
    assert (config.uses_tls, config.uses_sasl, config.ssl_truststore_location) == (True, True, "a.pem")
    with pytest.raises(ConfigError, match=r"truststore.location is given twice"):
        client_config({**SERVER, "ssl.ca.location": "a", "ssl.truststore.location": "b"})
    with pytest.raises(ConfigError, match=r"did you mean ssl.ca.location\?"):
        client_config({**SERVER, "ssl.ca.loction": "a"})


def test_secrets_are_hidden_and_keep_their_whitespace() -> None:
    secrets = {name: f" s3cret {number} " for number, name in enumerate(SECURITY_KEYS) if _is_secret(name)}
    config = client_config({**SERVER, **secrets})
    assert len(secrets) > 8
    assert "s3cret" not in repr(config)
    assert {getattr(config, name.replace(".", "_")) for name in secrets} == set(secrets.values())


def _is_secret(name: str) -> bool:
    return SECURITY_KEYS[name].type is ConfigType.PASSWORD


@pytest.mark.parametrize(
    ("given", "policy"),
    [
        ({}, "latest"),
        ({"group.id": "billing"}, "earliest"),
        ({"group.id": "billing", "auto_offset_reset": "latest"}, "latest"),
        ({"auto.offset.reset": "earliest"}, "earliest"),
    ],
)
def test_a_group_starts_at_the_earliest_record_unless_the_program_chooses(given, policy):
    assert consumer_config({"bootstrap.servers": "127.0.0.1:1"} | given).auto_offset_reset == policy
