"""The keys that say how a client proves who it is, and whom it believes: Kafka's, and librdkafka's names for them.

Source: Kafka's SslConfigs and SaslConfigs; librdkafka's CONFIGURATION.md.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from cluster.config.keys import TLS_VERSIONS_KEY
from cluster.config.values import ConfigType, Key

#: Returns a token that is valid now; a plain function is called on a thread, so that it may wait.
TokenProvider = Callable[[], str | Awaitable[str]]

PLAINTEXT: Final = "PLAINTEXT"
_PROTOCOLS: Final = (PLAINTEXT, "SSL", "SASL_PLAINTEXT", "SASL_SSL")
MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")
_STORE_TYPES: Final = ("PEM", "PKCS12", "JKS")

_STRING, _SECRET, _LIST, _BOOL = ConfigType.STRING, ConfigType.PASSWORD, ConfigType.LIST, ConfigType.BOOLEAN


def _key(
    name: str,
    doc: str,
    type: ConfigType = _STRING,
    default: str = "",
    choices: tuple[str, ...] = (),
    *,
    inert: bool = False,
) -> Key:
    return Key(name=name, type=type, default=default, doc=doc, choices=choices, any_case=True, inert=inert)


SECURITY_KEYS: Final = {
    key.name: key
    for key in (
        _key("security.protocol", "What is spoken with brokers: SSL is TLS, SASL a login.", default=PLAINTEXT,
             choices=_PROTOCOLS),
        _key("ssl.truststore.location", "A file with the authorities to be believed, or the broker's own certificate: "
             "PEM, PKCS#12 or JKS. By default those of the system."),
        _key("ssl.truststore.password", "Of that file, for PKCS#12 and JKS.", _SECRET),
        _key("ssl.truststore.certificates", "The authorities themselves, as PEM.", _SECRET),
        _key("ssl.truststore.type", "What the file is, is told by its content.", choices=_STORE_TYPES,
             inert=True),
        _key("ssl.keystore.location", "A file with this client's private key and certificate: PEM, PKCS#12 or JKS."),
        _key("ssl.keystore.password", "Of that file, for PKCS#12 and JKS.", _SECRET),
        _key("ssl.keystore.key", "The private key itself, as PEM.", _SECRET),
        _key("ssl.keystore.certificate.chain", "Its certificate, as PEM, with those between it and the authority.",
             _SECRET),
        _key("ssl.keystore.type", "What the file is, is told by its content.", choices=_STORE_TYPES,
             inert=True),
        _key("ssl.key.location", "A file with the private key alone."),
        _key("ssl.certificate.location", "The file with its certificate."),
        _key("ssl.key.password", "Of an encrypted private key.", _SECRET),
        _key("ssl.endpoint.identification.algorithm", "https: the broker's certificate must name the host that was "
             "asked; none, or nothing: any host will do.", default="https", choices=("https", "none")),
        TLS_VERSIONS_KEY,
        _key("sasl.mechanism", "How to log in.", choices=MECHANISMS),
        _key("sasl.username", "Who logs in."),
        _key("sasl.password", "The password.", _SECRET),
        _key("sasl.jaas.config", "Both as a Java program has them: CLASS required username=\"...\" password=\"...\";",
             _SECRET),
        _key("sasl.oauthbearer.token", "A token, or a function that returns one whenever it is needed.", _SECRET),
        _key("sasl.oauthbearer.token.endpoint.url", "Where tokens are given out for client id and secret; or file:///"
             " and the path of a file with a token."),
        _key("sasl.oauthbearer.client.credentials.client.id", "Who asks for the token."),
        _key("sasl.oauthbearer.client.credentials.client.secret", "The secret to ask with.", _SECRET),
        _key("sasl.oauthbearer.scope", "What the token is to be good for."),
        _key("sasl.oauthbearer.header.urlencode", "Whether id and secret are sent as RFC 6749 has it.", _BOOL,
             "false"),
        _key("sasl.oauthbearer.extensions", "What else the broker is told, as name=value,...", _LIST),
        _key("sasl.oauthbearer.method", "Tokens are had as the other keys say.", choices=("default", "oidc"),
             inert=True),
        _key("sasl.login.callback.handler.class", "Only Java's own for OAUTHBEARER, which does what this client does.",
             inert=True),
    )
}  # fmt: skip

#: Other names of these keys -> ours.
ALIASES: Final = {
    "metadata.broker.list": "bootstrap.servers",
    "ssl.ca.location": "ssl.truststore.location",
    "ssl.ca.pem": "ssl.truststore.certificates",
    "ssl.certificate.pem": "ssl.keystore.certificate.chain",
    "ssl.key.pem": "ssl.keystore.key",
    "sasl.mechanisms": "sasl.mechanism",
    "sasl.oauthbearer.client.id": "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.secret": "sasl.oauthbearer.client.credentials.client.secret",
}

_JAVA_HANDLER: Final = "OAuthBearerLoginCallbackHandler"


@dataclass(frozen=True, slots=True, kw_only=True)
class SecurityConfig:
    """See `SECURITY_KEYS`. What is not given is empty."""

    security_protocol: str = PLAINTEXT
    ssl_truststore_location: str = ""
    ssl_truststore_password: str = field(default="", repr=False)
    ssl_truststore_certificates: str = field(default="", repr=False)
    ssl_truststore_type: str = ""
    ssl_keystore_location: str = ""
    ssl_keystore_password: str = field(default="", repr=False)
    ssl_keystore_key: str = field(default="", repr=False)
    ssl_keystore_certificate_chain: str = field(default="", repr=False)
    ssl_keystore_type: str = ""
    ssl_key_location: str = ""
    ssl_certificate_location: str = ""
    ssl_key_password: str = field(default="", repr=False)
    ssl_endpoint_identification_algorithm: str = "https"
    ssl_enabled_protocols: tuple[str, ...] = TLS_VERSIONS_KEY.choices
    sasl_mechanism: str = ""
    sasl_username: str = ""
    sasl_password: str = field(default="", repr=False)
    sasl_jaas_config: str = field(default="", repr=False)
    sasl_oauthbearer_token: str | TokenProvider = field(default="", repr=False)
    sasl_oauthbearer_token_endpoint_url: str = ""
    sasl_oauthbearer_client_credentials_client_id: str = ""
    sasl_oauthbearer_client_credentials_client_secret: str = field(default="", repr=False)
    sasl_oauthbearer_scope: str = ""
    sasl_oauthbearer_header_urlencode: bool = False
    sasl_oauthbearer_extensions: tuple[str, ...] = ()
    sasl_oauthbearer_method: str = ""
    sasl_login_callback_handler_class: str = ""

    @property
    def uses_tls(self) -> bool:
        return self.security_protocol.endswith("SSL")

    @property
    def uses_sasl(self) -> bool:
        return self.security_protocol.startswith("SASL")


def canonical_name(name: str) -> str:
    """Kafka's name of a key that was given in any of its spellings; unknown ones as they are, with dots."""
    dotted = name.replace("_", ".")
    return ALIASES.get(dotted, dotted)


def security_config_error(fields: Mapping[str, object]) -> str | None:
    """What keeps the values of `SECURITY_KEYS` from being used together."""
    handler = str(fields["sasl_login_callback_handler_class"])
    if handler and handler.rpartition(".")[2] != _JAVA_HANDLER:
        return (
            f"sasl.login.callback.handler.class={handler} is a class of Java, which cannot run here: give "
            "sasl.oauthbearer.token a function that returns a token"
        )
    return None
