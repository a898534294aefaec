"""The settings of one registry, and the rule for when its requests need authentication."""

from dataclasses import dataclass, field

from client.config import ClientConfig, client_config
from cluster.config.tls import CertificateStores
from cluster.net.web_pages import WebPageGuard
from tools.http.logins import needs_login
from tools.target import Target


@dataclass(frozen=True, slots=True, kw_only=True)
class RegistrySettings:
    target: Target
    topic: str = "_schemas"
    compatibility: str = "BACKWARD"
    #: With a certificate the registry serves HTTPS.
    certificate: CertificateStores | None = None
    guard: WebPageGuard = field(default_factory=WebPageGuard)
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
        return not self.allows_anonymous and needs_login(
            self.client(),
            host,
            has_certificate=self.certificate is not None,
            server="the registry",
            instead=f"or let anyone who reaches the port change all schemas, with {self.anonymous_option}",
        )
