"""What a listener with TLS is configured to show, to believe and to speak. Pure: files are read by others."""

from collections.abc import Mapping
from dataclasses import field
from enum import Enum
from typing import Final

from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError
from cluster.security.principal_rules import PrincipalRules, RuleError
from cluster.value_class import value_class

#: Classes that Kafka uses when none is named; any other would have to run here.
_OWN_CLASSES: Final = {
    "ssl.engine.factory.class": "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
    "principal.builder.class": "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    "security.providers": "",
}


@value_class(frozen=True, slots=True, kw_only=True)
class Store:
    """Where keys and certificates are: in a file, or in the configuration itself."""

    #: What it is called in errors: the key that names it.
    key: str
    #: None when `text` has it all.
    path: str | None = None
    #: Of a PKCS#12 or JKS file.
    password: str | None = field(default=None, repr=False)
    #: PEM.
    text: str | None = field(default=None, repr=False)

    def __str__(self) -> str:
        return self.path or self.key

    @property
    def source(self) -> str:
        """For errors: the key, and the file that it names."""
        return f"{self.key}={self.path}" if self.path else self.key


@value_class(frozen=True, slots=True, kw_only=True)
class CertificateStores:
    """What proves this side, and whom it believes."""

    key_store: Store
    trust_store: Store | None
    #: Of a private key in PEM or JKS.
    key_password: str | None = field(default=None, repr=False)


class ClientAuth(Enum):
    """Whether clients show certificates."""

    NONE = "none"
    REQUESTED = "requested"
    REQUIRED = "required"


@value_class(frozen=True, slots=True, kw_only=True)
class TlsSettings:
    """Of one listener."""

    stores: CertificateStores
    client_auth: ClientAuth
    #: Some of TLSv1.2 and TLSv1.3.
    versions: frozenset[str]
    principal_rules: PrincipalRules


def tls_settings(properties: BrokerProperties, listener: str, protocol: str) -> TlsSettings | None:
    """For a listener that speaks `protocol`, None without TLS. Raises ConfigError."""
    if protocol not in ("SSL", "SASL_SSL"):
        return None
    own = properties.of_listener(listener)
    check_classes(own, listener, _OWN_CLASSES)
    if own.list("ssl.cipher.suites"):
        raise ConfigError(
            f"ssl.cipher.suites is refused on listener {listener}: OpenSSL knows which ciphers are good; remove the key"
        )
    client_auth = ClientAuth(own.string("ssl.client.auth"))
    if protocol == "SASL_SSL" and "ssl.client.auth" not in properties.own_of_listener(listener):
        # As in Kafka: who logs in needs no certificate, unless this very listener wants one.
        client_auth = ClientAuth.NONE
    stores = certificate_stores(own)
    if stores is None:
        raise ConfigError(
            f"listener {listener} speaks {protocol} and has no certificate: name a file with its private key and "
            "certificate in ssl.keystore.location"
        )
    if stores.trust_store is None and client_auth is not ClientAuth.NONE:
        raise ConfigError(
            f"ssl.client.auth={client_auth.value} on listener {listener} needs ssl.truststore.location, with the "
            "authorities whose certificates clients may show"
        )
    rules = principal_rules(own)
    versions = frozenset(own.list("ssl.enabled.protocols")) or frozenset({"TLSv1.2", "TLSv1.3"})
    return TlsSettings(stores=stores, client_auth=client_auth, versions=versions, principal_rules=rules)


def principal_rules(properties: BrokerProperties) -> PrincipalRules:
    """How the name in a certificate becomes a user name. Raises ConfigError."""
    try:
        return PrincipalRules(properties.string("ssl.principal.mapping.rules") or "DEFAULT")
    except RuleError as error:
        raise ConfigError(f"ssl.principal.mapping.rules {error}") from None


def certificate_stores(properties: BrokerProperties) -> CertificateStores | None:
    """The stores that keys name, None without a private key. Raises ConfigError when two contradict each other."""
    key, chain = properties.string("ssl.keystore.key"), properties.string("ssl.keystore.certificate.chain")
    if bool(key) != bool(chain):
        raise ConfigError("ssl.keystore.key and ssl.keystore.certificate.chain belong together: set both, or neither")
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
        raise ConfigError(f"{prefix}.location and {prefix}.{part} are two stores: remove one of them")
    if text:
        return Store(key=f"{prefix}.{part}", text=text)
    password = properties.string(f"{prefix}.password") or None
    return Store(key=f"{prefix}.location", path=path, password=password) if path else None


def check_classes(properties: BrokerProperties, listener: str, own_classes: Mapping[str, str]) -> None:
    """Raise ConfigError for a class that would decide who somebody is, and cannot run here."""
    for key, own in own_classes.items():
        name = properties.string(key)
        if name and name != own:
            raise ConfigError(
                f"{key}={name} is refused, as there is no Java here that could run it for listener {listener}: "
                "remove the key"
            )
