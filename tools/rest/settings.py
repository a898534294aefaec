"""The settings of one REST proxy."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from client.config import (
    CLIENT_KEYS,
    CONSUMER_KEYS,
    PRODUCER_KEYS,
    ClientConfig,
    Setting,
    client_config,
    producer_config,
)
from cluster.config.tls import CertificateStores
from cluster.config.values import ConfigError, Key
from cluster.net.web_pages import WebPageGuard
from tools.http.logins import needs_login
from tools.registry_target import RegistryTarget
from tools.target import Target

#: The time in which a record is written or fails, unless the client settings have another.
DELIVERY_TIMEOUT_MS: Final = 30_000
#: A reader holds a fetch or two, and decompresses about as much in one poll.
_FETCH_BYTES: Final = 2**19
#: The proxy sets these for each request or instance, or its promises depend on them.
_FIXED_KEYS: Final = ("acks", "enable.idempotence", "transactional.id", "group.id", "group.instance.id")


@dataclass(frozen=True, slots=True, kw_only=True)
class RestSettings:
    """`registry` has the cluster too."""

    registry: RegistryTarget
    #: With a certificate the proxy serves HTTPS.
    certificate: CertificateStores | None = None
    guard: WebPageGuard = field(default_factory=WebPageGuard)
    #: How reads name the fields of Protobuf messages; see `codec_of`.
    protobuf_names: str = "both"
    creates_topics: bool = False
    allows_anonymous: bool = False
    #: How the user of these settings would set `allows_anonymous`.
    anonymous_option: str = "--allow-anonymous"

    def check(self, host: str) -> None:
        """Raise ConfigError for settings with which no proxy may listen on `host`."""
        target = self.registry.target
        for name in target.settings:
            if name in _FIXED_KEYS or name not in PRODUCER_KEYS.keys() | CONSUMER_KEYS.keys():
                raise ConfigError(f"the REST proxy does not take the client setting {name} -> remove that setting")
        producer_config(producer_settings(target))
        self.needs_login(host)

    def client(self) -> ClientConfig:
        return client_config(admin_settings(self.registry.target))

    def needs_login(self, host: str) -> bool:
        """Raises ConfigError if a proxy on `host` would give away its own rights or its users' passwords."""
        return not self.allows_anonymous and needs_login(
            self.client(),
            host,
            has_certificate=self.certificate is not None,
            server="the REST proxy",
            instead=f"or let anyone who reaches the port use the proxy's own credentials, with {self.anonymous_option}",
        )


def admin_settings(target: Target) -> dict[str, Setting]:
    return _settings(target, CLIENT_KEYS)


def producer_settings(target: Target) -> dict[str, Setting]:
    defaults = {"linger_ms": 0, "batch_size": 2**18, "max_block_ms": target.timeout_ms}
    timeout_ms = max(DELIVERY_TIMEOUT_MS, target.timeout_ms)
    settings = _settings(target, PRODUCER_KEYS, delivery_timeout_ms=timeout_ms, **defaults)
    return settings | {"acks": "all", "enable.idempotence": True}


def consumer_settings(target: Target) -> dict[str, Setting]:
    """A consumer that has lost its proxy leaves its group after the short session timeout."""
    settings = _settings(
        target,
        CONSUMER_KEYS,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
        fetch_max_bytes=_FETCH_BYTES,
        session_timeout_ms=10_000,
        heartbeat_interval_ms=1000,
    )
    return settings | {"enable.auto.commit": False, "allow.auto.create.topics": False}


def _settings(target: Target, keys: Mapping[str, Key], **defaults: int | str) -> dict[str, Setting]:
    given = target.config(
        keys, client_id="blumfeld-rest-proxy", retry_backoff_ms=20, retry_backoff_max_ms=250, **defaults
    )
    return {name: value for name, value in given.items() if name in keys and name not in _FIXED_KEYS}
