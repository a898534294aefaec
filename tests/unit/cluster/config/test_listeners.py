"""Tests for configuring TLS and SASL listeners with Kafka's keys, and for rejecting unsupported settings."""

import pytest

from cluster.config.node import BoundListener, NodeConfig, node_config
from cluster.config.properties import BrokerProperties
from cluster.config.sasl import OAUTHBEARER, PLAIN, SaslSettings
from cluster.config.tls import ClientAuth, TlsSettings
from cluster.config.values import ConfigError

SECURITY = "org.apache.kafka.common.security."
AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
MODULE = f"{SECURITY}plain.PlainLoginModule required"
OAUTH = f"{SECURITY}oauthbearer.OAuthBearerLoginModule required"
BASE = {
    "node.id": "1",
    "listeners": "PLAINTEXT://:9092,SSL://:9093,SASL_SSL://:9094,OUT://:9095,CONTROLLER://:9096",
    "listener.security.protocol.map": "OUT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
    "ssl.keystore.location": "/k.pem",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
    "blumfeld.sasl.plain.users": "alice:SECRET:1, bob:SECRET2",
}


def config(**more: str) -> NodeConfig:
    """Return the config for `BASE` plus overrides. Pass keys that contain dots or dashes by unpacking a dict."""
    return node_config(BrokerProperties.of(BASE | more))


def listener(name: str, values: dict[str, str]) -> BoundListener:
    return next(each for each in config(**values).listeners if each.advertised.name == name)


def tls(values: dict[str, str], name: str = "SSL") -> TlsSettings:
    found = listener(name, values).tls
    assert found is not None
    return found


def sasl(values: dict[str, str], name: str = "SASL_SSL") -> SaslSettings:
    found = listener(name, values).sasl
    assert found is not None
    return found


def test_each_listener_uses_its_own_security_protocol() -> None:
    found = {each.advertised.name: (bool(each.tls), bool(each.sasl)) for each in config().listeners}
    assert found == {
        "PLAINTEXT": (False, False), "SSL": (True, False), "SASL_SSL": (True, True), "OUT": (False, True)
    }  # fmt: skip
    assert [each.advertised.security_protocol for each in config().listeners][-1] == "SASL_PLAINTEXT"


def test_listener_prefixed_keys_override_global_keys() -> None:
    values = {
        "listener.name.ssl.ssl.keystore.location": "/own.pem",
        "listener.name.ssl.ssl.enabled.protocols": "TLSv1.3",
    }
    assert str(tls(values).stores.key_store) == "/own.pem"
    assert tls(values).versions == {"TLSv1.3"}
    assert str(tls(values, "SASL_SSL").stores.key_store) == "/k.pem"


def test_a_sasl_listener_uses_only_its_prefixed_client_auth_key() -> None:
    """KIP-684."""
    values = {"ssl.client.auth": "required", "ssl.truststore.location": "/t.pem"}
    assert tls(values).client_auth is ClientAuth.REQUIRED
    assert tls(values, "SASL_SSL").client_auth is ClientAuth.NONE
    values["listener.name.sasl_ssl.ssl.client.auth"] = "requested"
    assert tls(values, "SASL_SSL").client_auth is ClientAuth.REQUESTED


def test_keys_and_certificates_can_be_given_inline() -> None:
    values = {
        "ssl.keystore.location": "",
        "ssl.keystore.key": "KEY",
        "ssl.keystore.certificate.chain": "CHAIN",
        "ssl.truststore.certificates": "TRUSTED",
        "ssl.keystore.type": "pem",
    }
    stores = tls(values).stores
    assert (stores.key_store.text, stores.trust_store and stores.trust_store.text) == ("KEY\nCHAIN", "TRUSTED")


def test_plain_users_come_from_a_config_key_or_a_login_module() -> None:
    assert sasl({}).mechanisms[PLAIN].users == {"alice": "SECRET:1", "bob": "SECRET2"}
    values = {
        "blumfeld.sasl.plain.users": "",
        "sasl.jaas.config": f'{MODULE} username="broker" password="b" user_carol="c";',
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{MODULE} user_dave="d" user_Eve="e,1";',
    }
    assert sasl(values).mechanisms[PLAIN].users == {"dave": "d", "Eve": "e,1"}
    assert sasl(values, "OUT").mechanisms[PLAIN].users == {"carol": "c"}


def test_session_lifetime_can_be_set_per_mechanism() -> None:
    values = {"connections.max.reauth.ms": "5000", "listener.name.out.scram-sha-512.connections.max.reauth.ms": "7000"}
    found = {name: each.session_ms_max for name, each in sasl(values, "OUT").mechanisms.items()}
    assert found == {"PLAIN": 5000, "SCRAM-SHA-512": 7000}


TOKENS = {
    "sasl.enabled.mechanisms": "OAUTHBEARER",
    "sasl.oauthbearer.jwks.endpoint.url": "https://issuer.example/keys",
    "sasl.oauthbearer.expected.issuer": "us",
}


def test_tokens_are_validated_with_keys_from_the_jwks_url() -> None:
    values = {**TOKENS, "sasl.oauthbearer.expected.audience": "a,b", "sasl.oauthbearer.clock.skew.seconds": "5"}
    values["listener.name.out.oauthbearer.sasl.server.callback.handler.class"] = (
        f"{SECURITY}oauthbearer.OAuthBearerValidatorCallbackHandler"
    )
    found = sasl(values, "OUT").mechanisms[OAUTHBEARER].tokens
    assert found is not None
    assert found.keys is not None
    assert (found.keys.url, found.audiences, found.clock_skew_ms) == ("https://issuer.example/keys", ("a", "b"), 5000)


@pytest.mark.parametrize(
    "values",
    [
        {"sasl.jaas.config": f'{OAUTH} unsecuredLoginStringClaim_sub="admin";'},
        {"sasl.server.callback.handler.class":
            f"{SECURITY}oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"},
    ],
)  # fmt: skip
def test_unsigned_tokens_are_accepted_only_if_configured(values: dict[str, str]) -> None:
    found = sasl({**TOKENS, "sasl.oauthbearer.jwks.endpoint.url": "", **values}).mechanisms[OAUTHBEARER].tokens
    assert found is not None
    assert found.keys is None


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"listener.security.protocol.map": "SSL:TLS"}, "SSL has the unknown protocol TLS; use one of PLAINTEXT, SSL"),
        ({"ssl.keystore.location": ""}, "listener SSL uses SSL but has no certificate"),
        ({"ssl.keystore.key": "K"}, "must be used together"),
        ({"ssl.keystore.key": "K", "ssl.keystore.certificate.chain": "C"}, "are both set"),
        ({"ssl.client.auth": "required"}, "needs ssl.truststore.location"),
        ({"ssl.client.auth": "maybe"}, "one of none, requested, required"),
        ({"listener.name.ssl.ssl.client.auth": "maybe"}, "listener.name.ssl.ssl.client.auth='maybe'"),
        ({"ssl.enabled.protocols": "TLSv1.1"}, "one of TLSv1.2, TLSv1.3"),
        ({"ssl.principal.mapping.rules": "RULE:x"}, "neither DEFAULT nor RULE"),
        ({"ssl.cipher.suites": "TLS_AES_128_GCM_SHA256"}, "ssl.cipher.suites is not supported"),
        ({"ssl.engine.factory.class": "com.example.Own"}, "ssl.engine.factory.class=com.example.Own is not supported"),
        ({"principal.builder.class": "com.example.Own"}, "principal.builder.class=com.example.Own is not supported"),
        ({"listener.name.out.principal.builder.class": "com.example.Own"}, "principal.builder.class=com.example.Own"),
        ({"sasl.enabled.mechanisms": "GSSAPI,PLAIN"}, "GSSAPI is Kafka's default"),
        ({"sasl.enabled.mechanisms": "DIGEST-MD5"}, "DIGEST-MD5 is not supported; choose from PLAIN"),
        ({"sasl.enabled.mechanisms": ""}, "no client could authenticate"),
        ({"sasl.server.callback.handler.class": "com.example.Own"}, "class=com.example.Own is not supported"),
        (
            {"sasl.jaas.config": f"{MODULE} user_a=SECRET"},
            "sasl.jaas.config of PLAIN on listener SASL_SSL does not end",
        ),
        ({"sasl.jaas.config": "com.example.Own required;"}, "names 'com.example.Own', which is not supported"),
        ({"listener.name.out.plain.sasl.jaas.config": f"{OAUTH};"}, "OAuthBearerLoginModule, which is for OAUTHBEARER"),
        ({"blumfeld.sasl.plain.users": "alice=SECRET"}, "entry 1 is not name:password"),
        ({"sasl.enabled.mechanisms": "OAUTHBEARER"}, "needs sasl.oauthbearer.jwks.endpoint.url"),
        ({**TOKENS, "sasl.oauthbearer.jwks.endpoint.url": "issuer"}, "must use http, https or file"),
        (
            {**TOKENS, "sasl.oauthbearer.jwt.validator.class": "com.example.Own"},
            "class=com.example.Own is not supported",
        ),
        ({"inter.broker.listener.name": "SASL_SSL"}, "on listener SASL_SSL, but this node has no credentials"),
    ],
)
def test_refused(values: dict[str, str], words: str) -> None:
    with pytest.raises(ConfigError) as caught:
        config(**values)
    assert words in str(caught.value)
    assert "SECRET" not in str(caught.value)


def test_unsupported_security_settings_are_ignored_without_secured_listeners() -> None:
    """Such configs were accepted before secured listeners were supported, and must keep working."""
    plain = {"listeners": "PLAINTEXT://:9092,CONTROLLER://:9093", "principal.builder.class": "com.example.Own"}
    plain["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
    assert len(config(**plain, **{"ssl.cipher.suites": "X", "sasl.enabled.mechanisms": "GSSAPI"}).listeners) == 1


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"listener.name.inside.ssl.client.auth": "none"}, "listener.name.inside. are ignored"),
        ({"blumfeld.sasl.plain.users": ""}, "listener SASL_SSL has no PLAIN users"),
        ({"controller.quorum.voters": "1@a:9096,2@b:9096"}, "brokers send records to each other unencrypted"),
        ({"authorizer.class.name": AUTHORIZER}, "super.users is empty: no user may create the first ACL"),
        ({"super.users": "User:admin", "authorizer.class.name": ""}, "all operations are allowed"),
    ],
)
def test_likely_mistakes_cause_a_warning(values: dict[str, str], words: str) -> None:
    assert any(words in warning for warning in config(**values).properties.warnings)
    assert not any(words in warning for warning in config().properties.warnings)


@pytest.mark.parametrize(
    ("entries", "more", "words"),
    [
        ("OUT:PLAINTEXT,CONTROLLER:SSL", {"controller.listener.names": "OLD,CONTROLLER"}, "CONTROLLER:SSL is ignored"),
        ("OUT:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", {}, ""),
        ("OUT:SSL,CONTROLLER:PLAINTEXT,ELSEWHERE:SSL", {}, ""),
    ],
)
def test_an_entry_that_secures_no_port_causes_a_warning_if_a_port_stays_open(entries, more, words):
    warnings = config(**more, **{"listener.security.protocol.map": entries}).properties.warnings
    assert [words in each for each in warnings if "ignored" in each] == ([True] if words else [])


@pytest.mark.parametrize(
    ("values", "names"),
    [
        ({}, []),
        ({"ssl.client.auth": "required"}, ["SASL_SSL"]),
        ({"ssl.client.auth": "required", "listener.name.sasl_ssl.ssl.client.auth": "none"}, []),
        ({"listener.name.sasl_ssl.ssl.client.auth": "required"}, []),
        ({"listener.name.out.ssl.client.auth": "required"}, ["OUT"]),
    ],
)
def test_a_listener_that_asks_for_no_certificate_despite_the_setting_causes_a_warning(values, names):
    warnings = config(**values, **{"ssl.truststore.location": "/t"}).properties.warnings
    assert [each.split()[1] for each in warnings if "asks for no client certificate" in each] == names


def test_repr_does_not_show_secrets() -> None:
    values = {
        "ssl.key.password": "SECRET", "ssl.keystore.password": "SECRET", "ssl.truststore.location": "/t",
        "ssl.truststore.password": "SECRET", "sasl.jaas.config": f'{MODULE} user_a="SECRET";',
        "listener.name.out.plain.sasl.jaas.config": f'{MODULE} user_a="SECRET";',
    }  # fmt: skip
    found = config(**values)
    assert "SECRET" not in repr(found)
    assert "SECRET" not in repr(found.properties.for_listener("out", "plain"))


def test_old_tls_versions_are_accepted_in_the_config_but_not_enabled():
    assert tls({"ssl.enabled.protocols": "TLSv1.2,TLSv1.1,TLSv1"}).versions == {"TLSv1.2"}


def test_the_audience_is_unverified_only_if_that_is_allowed_and_none_is_expected():
    allowed, expected = (
        {"sasl.oauthbearer.allow.unverified.audience": "true"},
        {"sasl.oauthbearer.expected.audience": "a"},
    )
    for values, audiences in (({}, ()), (allowed, None), (allowed | expected, ("a",))):
        assert sasl(TOKENS | values).mechanisms[OAUTHBEARER].tokens.audiences == audiences


def test_an_unverified_issuer_is_refused_unless_it_is_allowed():
    values = TOKENS | {"sasl.oauthbearer.expected.issuer": ""}
    with pytest.raises(ConfigError, match="tokens of any issuer"):
        config(**values)
    allowed = sasl(values | {"sasl.oauthbearer.allow.unverified.issuer": "true"})
    assert allowed.mechanisms[OAUTHBEARER].tokens.issuer is None


def test_super_users_without_an_authorizer_are_refused():
    with pytest.raises(ConfigError, match="every user may do everything"):
        config(**{"super.users": "User:admin"})


@pytest.mark.parametrize(
    "entries",
    ["OUTT:SSL,CONTROLLER:PLAINTEXT", "EXTERNAL:SSL", "IN:PLAINTEXT OUT:SSL", "", "OUT:PLAINTEXT,CONTROLER:SSL"],
)
def test_a_misspelt_entry_that_would_leave_a_port_open_is_refused(entries):
    with pytest.raises(ConfigError, match="would have no TLS and no authentication"):
        config(**{"listener.security.protocol.map": entries})


@pytest.mark.parametrize("name", ["SASL_HOST", "EXTERNAL_SSL", "tls", "CLIENT-MTLS"])
def test_a_listener_whose_name_promises_security_needs_an_entry(name):
    values = {"listeners": f"{BASE['listeners']},{name}://:9097"}
    with pytest.raises(ConfigError, match=f"listener {name.upper()} would have no TLS and no authentication"):
        config(**values)
    values["listener.security.protocol.map"] = f"OUT:SASL_PLAINTEXT,{name}:PLAINTEXT"
    assert listener(name.upper(), values).tls is None


@pytest.mark.parametrize(
    ("handler", "option", "words"),
    [
        (f"{SECURITY}oauthbearer.OAuthBearerValidatorCallbackHandler", "", "sasl.server.callback.handler.class asks"),
        ("", 'oauth.jwks.endpoint.uri="https://issuer.example/keys"', "oauth.jwks.endpoint.uri in sasl.jaas.config"),
        ("", 'oauth.client.secret="SECRET"', "oauth.client.secret in sasl.jaas.config"),
        ("com.example.Own", "", "remove the key, and set sasl.oauthbearer.jwks.endpoint.url"),
    ],
)
def test_settings_for_signed_tokens_never_accept_unsigned_ones(handler, option, words):
    """Kafka's login module needs an `unsecuredLogin` option also on listeners that verify signatures."""
    values = {
        "sasl.jaas.config": f'{OAUTH} {option} unsecuredLoginStringClaim_sub="unused";',
        "sasl.server.callback.handler.class": handler,
    }
    test_refused({**TOKENS, "sasl.oauthbearer.jwks.endpoint.url": "", **values}, words)
    if handler != "com.example.Own":
        assert sasl(TOKENS | values).mechanisms[OAUTHBEARER].tokens.keys is not None
