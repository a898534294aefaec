"""The TLS settings of a listener: key store, trust store, client authentication and versions. No files are read."""

from collections.abc import Mapping
from dataclasses import field
from enum import Enum
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.security.principal_rules import PrincipalRules, RuleError
from cluster.structures.value_class import value_class

#: Kafka's default classes. Any other value is rejected, because Java classes cannot be loaded.
_DEFAULT_CLASSES: Final = {
    "ssl.engine.factory.class": "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
    "principal.builder.class": "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    "security.providers": "",
}


@value_class(frozen=True, slots=True, kw_only=True)
class Store:
    """A key store or trust store, given either as a file or inline in the config."""

    #: The config key that defines the store, for error messages.
    key: str
    #: None if the store is given inline as `text`.
    path: str | None = None
    #: The password of a PKCS#12 or JKS file.
    password: str | None = field(default=None, repr=False)
    #: The inline content, in PEM format.
    text: str | None = field(default=None, repr=False)

    def __str__(self) -> str:
        return self.path or self.key

    @property
    def source(self) -> str:
        """The config key and the file path, for error messages."""
        return f"{self.key}={self.path}" if self.path else self.key


@value_class(frozen=True, slots=True, kw_only=True)
class CertificateStores:
    """The key store that identifies this node, and the trust store that verifies its peers."""

    key_store: Store
    trust_store: Store | None
    #: The password of a private key in PEM or JKS format.
    key_password: str | None = field(default=None, repr=False)


class ClientAuth(Enum):
    """Whether clients must present a certificate."""

    NONE = "none"
    REQUESTED = "requested"
    REQUIRED = "required"


@value_class(frozen=True, slots=True, kw_only=True)
class TlsSettings:
    """The TLS settings of one listener."""

    stores: CertificateStores
    client_auth: ClientAuth
    #: The enabled versions: TLSv1.2, TLSv1.3 or both.
    versions: frozenset[str]
    principal_rules: PrincipalRules


def tls_settings(properties: BrokerProperties, listener: str, protocol: str) -> TlsSettings | None:
    """Return the TLS settings of a listener, or None if `protocol` does not use TLS. Raises ConfigError."""
    if protocol not in ("SSL", "SASL_SSL"):
        return None
    scoped = properties.for_listener(listener)
    check_classes(scoped, listener, _DEFAULT_CLASSES)
    if scoped.list("ssl.cipher.suites"):
        raise ConfigError(
            f"ssl.cipher.suites is not supported on listener {listener}: OpenSSL's defaults are always used; remove "
            "the key"
        )
    client_auth = ClientAuth(scoped.string("ssl.client.auth"))
    if protocol == "SASL_SSL" and "ssl.client.auth" not in properties.listener_overrides(listener):
        # As in Kafka, a SASL listener requests client certificates only if that is set for this specific listener.
        client_auth = ClientAuth.NONE
    stores = certificate_stores(scoped)
    if stores is None:
        raise ConfigError(
            f"listener {listener} uses {protocol} but has no certificate: name a file with its private key and "
            "certificate in ssl.keystore.location"
        )
    if stores.trust_store is None and client_auth is not ClientAuth.NONE:
        raise ConfigError(
            f"ssl.client.auth={client_auth.value} on listener {listener} needs ssl.truststore.location, with the "
            "CAs that sign the client certificates"
        )
    rules = principal_rules(scoped)
    versions = frozenset(scoped.list("ssl.enabled.protocols")) or frozenset({"TLSv1.2", "TLSv1.3"})
    return TlsSettings(stores=stores, client_auth=client_auth, versions=versions, principal_rules=rules)


def principal_rules(properties: BrokerProperties) -> PrincipalRules:
    """Return the rules that map a certificate's subject to a user name. Raises ConfigError."""
    try:
        return PrincipalRules(properties.string("ssl.principal.mapping.rules") or "DEFAULT")
    except RuleError as error:
        raise ConfigError(f"ssl.principal.mapping.rules {error}") from None


def certificate_stores(properties: BrokerProperties) -> CertificateStores | None:
    """Return the configured stores, or None if there is no key store. Raises ConfigError if keys conflict."""
    key, chain = properties.string("ssl.keystore.key"), properties.string("ssl.keystore.certificate.chain")
    if bool(key) != bool(chain):
        raise ConfigError(
            "ssl.keystore.key and ssl.keystore.certificate.chain must be used together: set both, or neither"
        )
    key_store = _store(properties, "ssl.keystore", "key", f"{key}\n{chain}" if key else None)
    trusted = properties.string("ssl.truststore.certificates")
    trust_store = _store(properties, "ssl.truststore", "certificates", trusted or None)
    if key_store is None:
        return None
    return CertificateStores(
        key_store=key_store, trust_store=trust_store, key_password=properties.string("ssl.key.password") or None
    )


def _store(properties: BrokerProperties, prefix: str, part: str, text: str | None) -> Store | None:
    path = properties.string(f"{prefix}.location") or None
    if path and text:
        raise ConfigError(f"{prefix}.location and {prefix}.{part} are both set: remove one of them")
    if text:
        return Store(key=f"{prefix}.{part}", text=text)
    password = properties.string(f"{prefix}.password") or None
    return Store(key=f"{prefix}.location", path=path, password=password) if path else None


def check_classes(properties: BrokerProperties, listener: str, default_classes: Mapping[str, str]) -> None:
    """Raise ConfigError if a key in `default_classes` names a custom Java class, which cannot be loaded."""
    for key, default in default_classes.items():
        name = properties.string(key)
        if name and name != default:
            raise ConfigError(
                f"{key}={name} is not supported on listener {listener}, because Java classes cannot be loaded: "
                "remove the key"
            )
