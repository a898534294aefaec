"""The settings of one registry, and the rule for when its requests need a login."""

from dataclasses import dataclass

from client.config import ClientConfig, client_config
from cluster.config.addresses import is_loopback
from cluster.config.tls import CertificateStores
from cluster.config.values import ConfigError
from tools.target import Target


@dataclass(frozen=True, slots=True, kw_only=True)
class RegistrySettings:
    target: Target
    topic: str = "_schemas"
    compatibility: str = "BACKWARD"
    #: With a certificate the registry serves HTTPS.
    certificate: CertificateStores | None = None
    allows_anonymous: bool = False
    #: How the user of these settings would set `allows_anonymous`.
    anonymous_option: str = "--allow-anonymous"

    def client(self) -> ClientConfig:
        return client_config(
            self.target.config(
                client_id="blumfeld-registry", request_timeout_ms=2_000, retry_backoff_ms=10, retry_backoff_max_ms=250
            )
        )

    def needs_login(self, host: str) -> bool:
        """Raises ConfigError if a registry on `host` would give away its own rights or its users' passwords."""
        client = self.client()
        has_key = client.ssl_keystore_location or client.ssl_keystore_key or client.ssl_key_location
        if self.allows_anonymous or not (client.uses_sasl or (client.uses_tls and has_key)):
            return False
        instead = f"or let anyone who reaches the port change all schemas, with {self.anonymous_option}"
        if not client.uses_sasl:
            raise ConfigError(f"the registry checks passwords only on a SASL listener: connect it to one, {instead}")
        if self.certificate is None and not is_loopback(host):
            raise ConfigError(
                f"passwords need TLS on {host or 'all addresses'}: give the registry a key store, {instead}"
            )
        return True
