"""Translates one set of credentials into the config of each third-party client. No login gives an empty config."""

import ssl
import time
from dataclasses import dataclass
from typing import Any

from kafka.net.sasl.oauth import AbstractTokenProvider as KafkaPythonTokenProvider

from tests.without_wheels import import_or_skip

#: The pseudo-mechanism for authentication by client certificate (mTLS).
CERTIFICATE = "certificate"
PASSWORDS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
MECHANISMS = (*PASSWORDS, "OAUTHBEARER", CERTIFICATE)

_MODULES = {"PLAIN": "plain.PlainLoginModule", "OAUTHBEARER": "oauthbearer.OAuthBearerLoginModule"}
_JAVA_SECURITY = "org.apache.kafka.common.security"


@dataclass(frozen=True, kw_only=True)
class Login:
    """A client's credentials. The connection always uses TLS."""

    mechanism: str
    username: str
    password: str = ""
    #: For OAUTHBEARER: the token, and the endpoint from which the Java client fetches its own.
    token: str = ""
    token_endpoint: str = ""
    #: Paths of PEM files: the trusted CA, and the client's certificate with its private key.
    authority: str
    own: str = ""


def librdkafka(login: Login | None) -> dict[str, Any]:
    if login is None:
        return {}
    # Logging is off, because librdkafka also reports these events as errors.
    settings = {"security.protocol": "SASL_SSL", "ssl.ca.location": login.authority, "log_level": "0"}
    if login.mechanism == CERTIFICATE:
        own = {"ssl.certificate.location": login.own, "ssl.key.location": login.own}
        return settings | own | {"security.protocol": "SSL"}
    settings["sasl.mechanism"] = login.mechanism
    if login.mechanism != "OAUTHBEARER":
        return settings | {"sasl.username": login.username, "sasl.password": login.password}
    return settings | {"oauth_cb": lambda _: (login.token, time.time() + 600)}


def java(login: Login | None) -> dict[str, str]:
    """Return the Java client's config, which also serves as `--command-config` for Kafka's tools."""
    if login is None:
        return {}
    settings = {
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": login.authority,
    }
    if login.mechanism == CERTIFICATE:
        own = {"ssl.keystore.type": "PEM", "ssl.keystore.location": login.own}
        return settings | own | {"security.protocol": "SSL"}
    settings["sasl.mechanism"] = login.mechanism
    module = f"{_JAVA_SECURITY}.{_MODULES.get(login.mechanism, 'scram.ScramLoginModule')} required"
    if login.mechanism != "OAUTHBEARER":
        return settings | {"sasl.jaas.config": f'{module} username="{login.username}" password="{login.password}";'}
    return settings | {
        "sasl.jaas.config": f'{module} clientId="{login.username}" clientSecret="any";',
        "sasl.oauthbearer.token.endpoint.url": login.token_endpoint,
        "sasl.login.callback.handler.class": f"{_JAVA_SECURITY}.oauthbearer.OAuthBearerLoginCallbackHandler",
    }


def kafka_python(login: Login | None) -> dict[str, Any]:
    if login is None:
        return {}
    settings = _python_client_config(login) | {"ssl_cafile": login.authority}
    if login.mechanism == CERTIFICATE:
        return settings | {"ssl_certfile": login.own, "ssl_keyfile": login.own}
    if login.mechanism != "OAUTHBEARER":
        return settings

    class Provider(KafkaPythonTokenProvider):
        def token(self) -> str:
            return login.token

    return settings | {"sasl_oauth_token_provider": Provider()}


def aiokafka(login: Login | None) -> dict[str, Any]:
    if login is None:
        return {}
    context = ssl.create_default_context(cafile=login.authority)
    settings = _python_client_config(login) | {"ssl_context": context}
    if login.mechanism == CERTIFICATE:
        context.load_cert_chain(login.own)
    if login.mechanism != "OAUTHBEARER":
        return settings

    class Provider(import_or_skip("aiokafka.abc").AbstractTokenProvider):
        async def token(self) -> str:
            return login.token

    return settings | {"sasl_oauth_token_provider": Provider()}


def _python_client_config(login: Login) -> dict[str, Any]:
    if login.mechanism == CERTIFICATE:
        return {"security_protocol": "SSL"}
    settings = {"security_protocol": "SASL_SSL", "sasl_mechanism": login.mechanism}
    if login.mechanism == "OAUTHBEARER":
        return settings
    return settings | {"sasl_plain_username": login.username, "sasl_plain_password": login.password}
