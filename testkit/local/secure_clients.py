"""Configures a local cluster for SASL over TLS (`blumfeld up --secure`), with a first user and client config files.

    DIR/client.properties    for Java, Kafka's tools and `blumfeld`; it contains no paths, so DIR can be moved
    DIR/librdkafka.conf      for librdkafka and tools built on it, such as `kcat -F`
    DIR/client.json          the same settings as JSON, for Python and other languages

All three files contain the password and are readable only by their owner.
"""

import json
import os
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from cluster.config.properties import parse_properties, render_properties
from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST, ClusterError, LocalCluster, reconfigure_node, secure
from tools.local_cluster import CLIENT_FILE, CLUSTER_FILE

LIBRDKAFKA_FILE: Final = "librdkafka.conf"
JSON_FILE: Final = "client.json"
USER: Final = "admin"

_MECHANISM: Final = "SCRAM-SHA-512"
_PASSWORD_BYTES: Final = 18
_FIRST_USERS: Final = "blumfeld.first.users"
#: The keys that --secure sets and that the user may not override.
_RESERVED_KEYS: Final = ("listeners", "advertised.listeners", "listener.security.protocol.map", _FIRST_USERS)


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
    conflicts = [key for key in _RESERVED_KEYS if key in settings]
    if conflicts:
        raise ClusterError(f"--secure sets {', '.join(conflicts)} itself; omit that setting or omit --secure")
    if (directory / CLUSTER_FILE).exists() and not has_secure_clients(directory):
        raise ClusterError(f"{directory} holds a cluster without users; --secure can only create a new cluster")


def secure_clients(cluster: LocalCluster, settings: Mapping[str, str]) -> None:
    """Configure a new cluster to accept only SASL over TLS. The user's `settings` override the generated ones."""
    secure(cluster)
    password = secrets.token_urlsafe(_PASSWORD_BYTES)
    for node in cluster.nodes:
        # The file contains the password until the cluster is bootstrapped.
        node.properties_file.chmod(0o600)
        generated = {
            "listeners": f"SASL_SSL://{HOST}:{node.port},CONTROLLER://{HOST}:{node.port + CONTROLLER_PORT_OFFSET}",
            "advertised.listeners": f"SASL_SSL://{HOST}:{node.port}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512,SCRAM-SHA-256",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{USER}",
            _FIRST_USERS: f"{_MECHANISM}=[name={USER},password={password}]",
        }
        reconfigure_node(node, {**generated, **settings})
    _write_client_files(cluster, password)


def on_bootstrapped(cluster: LocalCluster) -> None:
    """Remove the first user's password from the node configs, now that the user is in the metadata."""
    for node in cluster.nodes:
        if node.settings().get(_FIRST_USERS):
            reconfigure_node(node, {_FIRST_USERS: ""})


def rewrite_client_files(cluster: LocalCluster) -> dict[str, str]:
    """Rewrite the client files for the cluster's current location. Return the settings of `LIBRDKAFKA_FILE`."""
    saved = json.loads((cluster.directory / JSON_FILE).read_bytes())
    return _write_client_files(cluster, saved["sasl.password"])


def _write_client_files(cluster: LocalCluster, password: str) -> dict[str, str]:
    ca_file = cluster.directory / "ca.pem"
    login = {"sasl.username": USER, "sasl.password": password}
    librdkafka_settings = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(ca_file),
        "sasl.mechanisms": _MECHANISM,
        **login,
    }
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    java_settings = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.certificates": ca_file.read_text(),
        "sasl.mechanism": _MECHANISM,
        "sasl.jaas.config": f'{module} required username="{USER}" password="{password}";',
    }
    _write(cluster.directory / CLIENT_FILE, render_properties(java_settings))
    _write(
        cluster.directory / LIBRDKAFKA_FILE, "".join(f"{key}={value}\n" for key, value in librdkafka_settings.items())
    )
    _write(cluster.directory / JSON_FILE, json.dumps(librdkafka_settings, indent=2) + "\n")
    return librdkafka_settings


def _write(file: Path, content: str) -> None:
    """Write a file atomically, readable only by its owner."""
    temporary = file.with_name(f".{file.name}.{os.getpid()}")
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as output:
        output.write(content)
    temporary.replace(file)
