import base64

import pytest

from client import ConfigError, load_settings
from client.config import client_config, consumer_config, merge_settings, producer_config, share_consumer_config

LOGIN = "security.protocol=SASL_SSL\nsasl.mechanisms=PLAIN\nsasl.username=shop\nsasl.password=secret\n"


@pytest.fixture
def file(tmp_path):
    def write(text, name="client.properties"):
        (tmp_path / name).write_text(f"bootstrap.servers=a:1,b:1\n{text}")
        return tmp_path / name

    return write


def login_of(settings):
    return base64.b64decode(settings.registry._headers.get("Authorization", "").removeprefix("Basic ")).decode()


def test_one_file_serves_every_client_and_a_keyword_overrides_it(file, caplog):
    settings = load_settings(file(f"{LOGIN}acks=all\ngroup.id=a\nfetch.wait.max.ms=7\nclient.dns.lookup=x"))
    consumer = consumer_config(merge_settings(settings.consumer, {"group_id": "b"}))
    assert (consumer.group_id, consumer.fetch_max_wait_ms, consumer.sasl_password) == ("b", 7, "secret")
    assert producer_config(settings.producer).acks == -1
    assert share_consumer_config(settings.share_consumer).group_id == "a"
    assert client_config(settings.admin).sasl_username == "shop"
    assert ("ignoring client.dns.lookup" in caplog.text, "secret" in repr(settings)) == (True, False)


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        (r"sasl.password=hunter\2", "sasl.password has a backslash"),
        (r"sasl.username=CORP\svc", "sasl.username has a backslash"),
        (r"ssl.key.password=hunter\user", "ssl.key.password has a backslash"),
        ("[dev]\nacks=1\n[prod]\nacks=all", r"several \[sections\]"),
        ("SECURITY_PROTOCOL=SSL", r"did you mean security\.protocol"),
    ],
)
def test_a_file_in_another_format_is_refused_and_not_misread(file, line, problem):
    with pytest.raises(ConfigError, match=problem) as raised:
        load_settings(file(f"{LOGIN}{line}"))
    assert "hunter" not in str(raised.value)
    assert load_settings(file(rf"{LOGIN}sasl.username=CORP\\svc")).admin["sasl_username"] == r"CORP\svc"


def test_no_message_shows_a_stray_line_or_a_password_in_an_address(file, caplog):
    load_settings(file(f"{LOGIN}hunter2\nMIIEvQ==\nclient.dns.lookup=x"))
    assert "a line that is no key, client.dns.lookup" in caplog.text
    assert not {"hunter2", "MIIEvQ"}.intersection(caplog.text.replace(",", "").split())
    for servers in ("shop:hunter2@kafka:9092", "hunter2@kafka:9092", "shop:hunter2,x@kafka:9092"):
        with pytest.raises(ConfigError, match="takes no user or password") as raised:
            client_config({"bootstrap.servers": servers})
        assert "hunter2" not in str(raised.value)


def test_an_ignored_key_with_an_empty_value_is_named_and_a_stray_line_of_that_form_is_not(file, caplog):
    load_settings(file(f"{LOGIN}metric.reporters=\n interceptor.classes = \ncorrect.horse\nMIIEvQ="))
    assert "ignoring metric.reporters, interceptor.classes, a line that is no key, a line that is no key" in caplog.text


@pytest.mark.parametrize("key", ["tls", "use.ssl", "bearer.auth.token", "schema.registry.ssl.keystore.location"])
def test_an_unknown_security_key_in_a_file_is_an_error(file, key):
    with pytest.raises(ConfigError, match=f"{key} is not a setting"):
        load_settings(file(f"{LOGIN}{key}=x"))


@pytest.mark.parametrize("prefix", ["producer.", "consumer.", "spring.kafka.producer.properties."])
def test_a_prefixed_security_key_is_an_error_unless_it_repeats_the_plain_key(file, prefix):
    line = f"{prefix}security.protocol=SSL\n"
    for plain in ("", "security.protocol=PLAINTEXT"):
        with pytest.raises(ConfigError, match=f"{prefix}security.protocol is not a setting"):
            load_settings(file(line + plain))
    others = "producer.acks=1\nconfluent.monitoring.interceptor.sasl.mechanism=PLAIN"
    assert load_settings(file(f"{line}security.protocol=SSL\n{others}")).admin["security_protocol"] == "SSL"


def test_another_misspelt_variable_is_a_warning(caplog):
    load_settings(environment={"BOOTSTRAP_SERVERS": "a:1", "KAFKA_AUTO_OFSET_RESET": "latest", "KAFKA_HOME": "/k"})
    assert caplog.messages == ["ignoring KAFKA_AUTO_OFSET_RESET; did you mean KAFKA_AUTO_OFFSET_RESET?"]


def test_the_environment_gives_client_keys_and_the_registry_and_other_variables_are_ignored():
    settings = load_settings(
        environment={
            "BOOTSTRAP_SERVERS": "a:1",
            "KAFKA_GROUP_ID": "billing",
            "KAFKA_SSL_KEY_LOCATION": "",
            "KAFKA_PORT": "tcp://a:1",
            "KAFKA_TLS_SERVICE_HOST": "a",
            "KAFKA_TLS_PORT_9093_TCP": "tcp://a:1",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "A:SSL",
            "SCHEMA_REGISTRY_SSL_KEYSTORE_LOCATION": "/of/the/server.jks",
            "SCHEMA_REGISTRY_SSL_KEY_PASSWORD": "of the server",
            "SCHEMA_REGISTRY_BASIC_AUTH_CREDENTIALS_SOURCE": "USER_INFO",
            "SCHEMA_REGISTRY_URL": "http://registry.invalid",
            "SCHEMA_REGISTRY_BASIC_AUTH_USER_INFO": "shop:a:b",
        }
    )
    assert (settings.consumer, login_of(settings)) == ({"bootstrap_servers": "a:1", "group_id": "billing"}, "shop:a:b")


@pytest.mark.parametrize(
    ("variables", "problem"),
    [
        ({"KAFKA_BOOTSTRAP_SERVERS": ""}, "KAFKA_BOOTSTRAP_SERVERS is not set"),
        ({"KAFKA_SASL_PASWORD": "x"}, "did you mean sasl.password"),
        ({"KAFKA_SECURTY_PROTOCOL": "SSL"}, "did you mean security.protocol"),
        ({"KAFKA_SALS_PASSWORD": "x"}, "did you mean sasl.password"),
        ({"KAFKA_SSL": "true"}, "ssl is not a setting"),
        ({"KAFKA_USE_TLS": "true"}, "may matter for security"),
        ({"SCHEMA_REGISTRY_BASIC_AUTH_USERINFO": "a:b"}, "did you mean SCHEMA_REGISTRY_BASIC_AUTH_USER_INFO"),
        ({"SCHEMA_REGISTRY_SSL_KEY_LOCATION": "a.key"}, "SSL_KEY_LOCATION is not a setting.*security"),
        ({"SCHEMA_REGISTRY_SSL_CERTIFICATE_LOCATION": "a.pem"}, "CERTIFICATE_LOCATION is not a setting.*security"),
        ({"SCHEMA_REGISTRY_BEARER_AUTH_TOKEN": "x"}, "BEARER_AUTH_TOKEN is not a setting.*security"),
        ({"KAFKA_SECURITY_PROTOCOL": "TLS"}, "security.protocol"),
        ({"BLUMFELD_CLIENT_PROPERTIES": "missing.properties"}, "missing.properties cannot be read"),
        ({}, "no schema registry is known"),
    ],
)
def test_unusable_settings_are_named(variables, problem):
    with pytest.raises(ConfigError, match=problem):
        login_of(load_settings(environment={"KAFKA_BOOTSTRAP_SERVERS": "a:1"} | variables))


@pytest.mark.parametrize(("servers", "password"), [("", "secret"), ("b:1", "secret"), ("b:1,other:1", None)])
def test_only_its_own_brokers_get_the_password_of_the_file_in_the_environment(file, servers, password):
    environment = {"BLUMFELD_CLIENT_PROPERTIES": str(file(LOGIN)), "KAFKA_BOOTSTRAP_SERVERS": servers}
    assert load_settings(environment=environment).admin.get("sasl_password") == password


@pytest.mark.parametrize(
    ("url", "source", "login"),
    [
        ("https://a.invalid", "SASL_INHERIT", "shop:secret"),
        ("https://a.invalid", "USER_INFO", ""),
        ("https://a.invalid,http://b.invalid", "SASL_INHERIT", ""),
    ],
)
def test_a_registry_gets_the_password_of_the_cluster_only_if_the_file_says_so_and_over_https(file, url, source, login):
    path = file(f"{LOGIN}schema.registry.url={url}\nbasic.auth.credentials.source={source}")
    assert login_of(load_settings(path)) == login
    environment = {"BLUMFELD_CLIENT_PROPERTIES": str(path), "SCHEMA_REGISTRY_URL": "https://other.invalid"}
    assert login_of(load_settings(environment=environment)) == ""


def test_the_registry_beside_a_file_counts_only_for_the_same_brokers(file):
    file("schema.registry.url=https://a.invalid\nbasic.auth.user.info=own:login", "registry-client.properties")
    assert login_of(load_settings(file(LOGIN))) == "own:login"
    with pytest.raises(ConfigError, match="no schema registry"):
        login_of(load_settings(file("bootstrap.servers=other:1")))
