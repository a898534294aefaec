"""Configures a local cluster for SASL over TLS (`blumfeld up --secure`), with a first user and client config files.

    DIR/client.properties    for Java, Kafka's tools and `blumfeld`; it contains no paths, so DIR can be moved
    DIR/librdkafka.conf      for librdkafka and tools built on it, such as `kcat -F`
    DIR/client.json          the same settings as JSON, for Python and other languages
    DIR/registry-client.properties    the schema registry's address and login, which `load_settings` adds to the others

All these files contain the password and are readable only by their owner.
"""

import json
import os
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from client.client_file import REGISTRY_AUTHORITY, REGISTRY_FILE, REGISTRY_LOGIN, REGISTRY_LOGIN_SOURCE, REGISTRY_URL
from cluster.config.properties import parse_properties, render_properties
from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST, ClusterError, LocalCluster, reconfigure_node, secure
from tools.local_cluster import CLIENT_FILE, CLUSTER_FILE

LIBRDKAFKA_FILE: Final = "librdkafka.conf"
JSON_FILE: Final = "client.json"
USER: Final = "admin"
MECHANISM: Final = "SCRAM-SHA-512"
PASSWORD_BYTES: Final = 18

_FIRST_USERS: Final = "blumfeld.first.users"
#: The keys that --secure sets and that the user may not override.
_RESERVED_KEYS: Final = ("listeners", "advertised.listeners", "listener.security.protocol.map", _FIRST_USERS)


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """What a client needs to connect as one user: with SCRAM, or with the certificate in `key_store`."""

    name: str
    password: str = field(repr=False)
    bootstrap_servers: str
    ca_file: Path
    key_store: Path | None = None
    registry_url: str | None = None

    @property
    def protocol(self) -> str:
        return "SSL" if self.key_store else "SASL_SSL"

    def librdkafka_settings(self) -> dict[str, str]:
        settings = {
            "bootstrap.servers": self.bootstrap_servers,
            "security.protocol": self.protocol,
            "ssl.ca.location": str(self.ca_file),
        }
        if self.key_store:
            return settings | dict.fromkeys(("ssl.certificate.location", "ssl.key.location"), str(self.key_store))
        return settings | {"sasl.mechanisms": MECHANISM, "sasl.username": self.name, "sasl.password": self.password}

    def java_settings(self) -> dict[str, str]:
        settings = {
            "bootstrap.servers": self.bootstrap_servers,
            "security.protocol": self.protocol,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.certificates": self.ca_file.read_text(),
        }
        if self.key_store:
            return settings | {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(self.key_store)}
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        jaas = f'{module} required username="{self.name}" password="{self.password}";'
        return settings | {"sasl.mechanism": MECHANISM, "sasl.jaas.config": jaas}

    def registry_settings(self) -> dict[str, str]:
        return {
            "bootstrap.servers": self.bootstrap_servers,
            REGISTRY_URL: self.registry_url or "",
            REGISTRY_LOGIN_SOURCE: "USER_INFO",
            REGISTRY_LOGIN: f"{self.name}:{self.password}",
            REGISTRY_AUTHORITY: str(self.ca_file),
        }


def has_secure_clients(directory: Path) -> bool:
    return (directory / CLIENT_FILE).exists()


def client_settings(directory: Path) -> dict[str, str] | None:
    """Return the client settings for the cluster in `directory`, or None if it needs none."""
    try:
        content = (directory / CLIENT_FILE).read_bytes()
    except FileNotFoundError:
        return None
    return parse_properties(content, str(directory / CLIENT_FILE))


def check_secure_allowed(directory: Path, settings: Mapping[str, str]) -> None:
    """Raise ClusterError if --secure conflicts with the user's `settings` or with a cluster in `directory`."""
    check_reserved_keys(settings)
    if (directory / CLUSTER_FILE).exists() and not has_secure_clients(directory):
        raise ClusterError(f"{directory} holds a cluster without users; --secure can only create a new cluster")


def check_reserved_keys(settings: Mapping[str, str]) -> None:
    if conflicts := [key for key in _RESERVED_KEYS if key in settings]:
        raise ClusterError(f"--secure sets {', '.join(conflicts)} itself; omit that setting or omit --secure")


def secure_clients(cluster: LocalCluster, settings: Mapping[str, str]) -> None:
    """Configure a new cluster to accept only SASL over TLS. The user's `settings` override the generated ones."""
    secure(cluster)
    password = secrets.token_urlsafe(PASSWORD_BYTES)
    for node in cluster.nodes:
        # The file contains the password until the cluster is bootstrapped.
        node.properties_file.chmod(0o600)
        generated = {
            "listeners": f"SASL_SSL://{HOST}:{node.port},CONTROLLER://{HOST}:{node.port + CONTROLLER_PORT_OFFSET}",
            "advertised.listeners": f"SASL_SSL://{HOST}:{node.port}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512,SCRAM-SHA-256",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{USER}",
            _FIRST_USERS: f"{MECHANISM}=[name={USER},password={password}]",
        }
        reconfigure_node(node, {**generated, **settings})
    write_client_files(cluster.directory, _administrator(cluster, password))


def on_bootstrapped(cluster: LocalCluster) -> None:
    """Remove the first user's password from the node configs, now that the user is in the metadata."""
    for node in cluster.nodes:
        if node.settings().get(_FIRST_USERS):
            reconfigure_node(node, {_FIRST_USERS: ""})


def rewrite_client_files(cluster: LocalCluster) -> dict[str, str]:
    """Rewrite the client files for the cluster's current location. Return the settings of `LIBRDKAFKA_FILE`."""
    credentials = administrator_credentials(cluster)
    write_client_files(cluster.directory, credentials)
    return credentials.librdkafka_settings()


def administrator_credentials(cluster: LocalCluster) -> Credentials:
    return _administrator(cluster, json.loads((cluster.directory / JSON_FILE).read_bytes())["sasl.password"])


def write_client_files(directory: Path, credentials: Credentials) -> None:
    settings = credentials.librdkafka_settings()
    _write(directory / CLIENT_FILE, render_properties(credentials.java_settings()))
    _write(directory / LIBRDKAFKA_FILE, "".join(f"{key}={value}\n" for key, value in settings.items()))
    _write(directory / JSON_FILE, json.dumps(settings, indent=2) + "\n")
    _write(directory / REGISTRY_FILE, render_properties(credentials.registry_settings()))


def _administrator(cluster: LocalCluster, password: str) -> Credentials:
    ca_file = cluster.directory / "ca.pem"
    return Credentials(
        name=USER,
        password=password,
        bootstrap_servers=cluster.bootstrap_servers,
        ca_file=ca_file,
        registry_url=cluster.schema_registry_url,
    )


def _write(file: Path, content: str) -> None:
    """Write a file atomically, readable only by its owner."""
    temporary = file.with_name(f".{file.name}.{os.getpid()}")
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8") as output:
        output.write(content)
    temporary.replace(file)
