"""The client's TLS and SASL config keys, with Kafka's names and librdkafka's aliases.

Source: Kafka's SslConfigs and SaslConfigs; librdkafka's CONFIGURATION.md.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from cluster.config.keys import TLS_VERSIONS_KEY
from cluster.config.values import ConfigType, Key

#: Returns a currently valid token. A non-async function runs in a thread, so it may block.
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
        _key("security.protocol", "SSL enables TLS; SASL enables authentication.", default=PLAINTEXT,
             choices=_PROTOCOLS),
        _key("ssl.truststore.location", "A file with the trusted CAs, or the broker's own certificate: "
             "PEM, PKCS#12 or JKS. Defaults to the system's CAs."),
        _key("ssl.truststore.password", "The trust store's password, for PKCS#12 and JKS.", _SECRET),
        _key("ssl.truststore.certificates", "The trusted CA certificates, as PEM text.", _SECRET),
        _key("ssl.truststore.type", "Ignored: the type is detected from the file.", choices=_STORE_TYPES,
             inert=True),
        _key("ssl.keystore.location", "A file with this client's private key and certificate: PEM, PKCS#12 or JKS."),
        _key("ssl.keystore.password", "The key store's password, for PKCS#12 and JKS.", _SECRET),
        _key("ssl.keystore.key", "The private key, as PEM text.", _SECRET),
        _key("ssl.keystore.certificate.chain", "The client certificate and any intermediates, as PEM text.",
             _SECRET),
        _key("ssl.keystore.type", "Ignored: the type is detected from the file.", choices=_STORE_TYPES,
             inert=True),
        _key("ssl.key.location", "A file with only the private key."),
        _key("ssl.certificate.location", "A file with the client certificate."),
        _key("ssl.key.password", "The password of an encrypted private key.", _SECRET),
        _key("ssl.endpoint.identification.algorithm", "https: the broker's certificate must match the host "
             "name; none or empty: no check.", default="https", choices=("https", "none")),
        TLS_VERSIONS_KEY,
        _key("sasl.mechanism", "The SASL mechanism.", choices=MECHANISMS),
        _key("sasl.username", "The user name."),
        _key("sasl.password", "The password.", _SECRET),
        _key("sasl.jaas.config", "Credentials in JAAS form: CLASS required username=\"...\" password=\"...\";",
             _SECRET),
        _key("sasl.oauthbearer.token", "A token, or a function that returns one whenever it is needed.", _SECRET),
        _key("sasl.oauthbearer.token.endpoint.url", "The URL of the OAuth token endpoint; or file:///"
             " and the path of a file with a token."),
        _key("sasl.oauthbearer.client.credentials.client.id", "The OAuth client id."),
        _key("sasl.oauthbearer.client.credentials.client.secret", "The OAuth client secret.", _SECRET),
        _key("sasl.oauthbearer.scope", "The scope to request for the token."),
        _key("sasl.oauthbearer.header.urlencode", "Whether id and secret are URL-encoded (RFC 6749).", _BOOL,
             "false"),
        _key("sasl.oauthbearer.extensions", "SASL extensions to send, as name=value,...", _LIST),
        _key("sasl.oauthbearer.method", "Ignored: other keys select the token source.", choices=("default", "oidc"),
             inert=True),
        _key("sasl.login.callback.handler.class", "Only Kafka's built-in OAUTHBEARER handler is accepted.",
             inert=True),
    )
}  # fmt: skip

#: Alias -> canonical key name.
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


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class SecurityConfig:
    """See `SECURITY_KEYS`. Unset keys are empty."""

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
    """Return Kafka's name for any spelling of a key. An unknown key only has its underscores replaced by dots."""
    dotted = name.replace("_", ".")
    return ALIASES.get(dotted, dotted)


def security_config_error(fields: Mapping[str, object]) -> str | None:
    """Return an error message if the security settings are unusable, else None."""
    handler = str(fields["sasl_login_callback_handler_class"])
    if handler and handler.rpartition(".")[2] != _JAVA_HANDLER:
        return (
            f"sasl.login.callback.handler.class={handler} is a Java class, which cannot run here: give "
            "sasl.oauthbearer.token a function that returns a token"
        )
    return None
