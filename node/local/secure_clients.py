"""A local cluster whose clients log in over TLS (`blumfeld up --secure`): its first user, and what clients are told.

DIR/client.properties       for Java, Kafka's own tools and the commands here; it names no place, so that DIR may move
DIR/librdkafka.conf         for librdkafka and what is built on it, as `kcat -F`
DIR/client.json             the same, for Python and other languages

All hold the password, and only their owner can read them.
"""

import json
import os
import secrets
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from client.cli.local import CLIENT_FILE, CLUSTER_FILE
from cluster.config.properties import parse_properties, render_properties
from node.local.cluster import CONTROLLER_PORT_OFFSET, HOST, ClusterError, LocalCluster, reconfigure_node, secure

LIBRDKAFKA_FILE: Final = "librdkafka.conf"
JSON_FILE: Final = "client.json"
USER: Final = "admin"

_MECHANISM: Final = "SCRAM-SHA-512"
_PASSWORD_BYTES: Final = 18
_FIRST_USERS: Final = "blumfeld.first.users"
#: What `secure_clients` decides about.
_OURS: Final = ("listeners", "advertised.listeners", "listener.security.protocol.map", _FIRST_USERS)


def has_secure_clients(folder: Path) -> bool:
    return (folder / CLIENT_FILE).exists()


def client_settings(folder: Path) -> dict[str, str] | None:
    """What a client of the cluster in `folder` has to be told; None for nothing."""
    try:
        content = (folder / CLIENT_FILE).read_bytes()
    except FileNotFoundError:
        return None
    return parse_properties(content, str(folder / CLIENT_FILE))


def check_possible(folder: Path, settings: Mapping[str, str]) -> None:
    """Whether `folder` can hold such a cluster, with these keys of the user. Raises ClusterError."""
    taken = [key for key in _OURS if key in settings]
    if taken:
        raise ClusterError(f"--secure decides about {', '.join(taken)}; leave that out, or --secure")
    if (folder / CLUSTER_FILE).exists() and not has_secure_clients(folder):
        raise ClusterError(f"{folder} holds a cluster without users, and --secure is for a new one")


def secure_clients(cluster: LocalCluster, settings: Mapping[str, str]) -> None:
    """Have a cluster that has never run take logins over TLS alone. `settings` are the user's, and count more."""
    secure(cluster)
    password = secrets.token_urlsafe(_PASSWORD_BYTES)
    for node in cluster.nodes:
        # It says the password until the cluster is founded.
        node.properties_file.chmod(0o600)
        own = {
            "listeners": f"SASL_SSL://{HOST}:{node.port},CONTROLLER://{HOST}:{node.port + CONTROLLER_PORT_OFFSET}",
            "advertised.listeners": f"SASL_SSL://{HOST}:{node.port}",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512,SCRAM-SHA-256",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{USER}",
            _FIRST_USERS: f"{_MECHANISM}=[name={USER},password={password}]",
        }
        reconfigure_node(node, {**own, **settings})
    _write_client_files(cluster, password)


def on_founded(cluster: LocalCluster) -> None:
    """The cluster runs, and knows its first user: no node needs the password any more."""
    for node in cluster.nodes:
        if node.settings().get(_FIRST_USERS):
            reconfigure_node(node, {_FIRST_USERS: ""})


def renew_client_files(cluster: LocalCluster) -> dict[str, str]:
    """Have them say where the cluster is now. What stands in `LIBRDKAFKA_FILE`."""
    known = json.loads((cluster.folder / JSON_FILE).read_bytes())
    return _write_client_files(cluster, known["sasl.password"])


def _write_client_files(cluster: LocalCluster, password: str) -> dict[str, str]:
    authority = cluster.folder / "ca.pem"
    login = {"sasl.username": USER, "sasl.password": password}
    plain = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(authority),
        "sasl.mechanisms": _MECHANISM,
        **login,
    }
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    java = {
        "bootstrap.servers": cluster.bootstrap_servers,
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.certificates": authority.read_text(),
        "sasl.mechanism": _MECHANISM,
        "sasl.jaas.config": f'{module} required username="{USER}" password="{password}";',
    }
    _write(cluster.folder / CLIENT_FILE, render_properties(java))
    _write(cluster.folder / LIBRDKAFKA_FILE, "".join(f"{key}={value}\n" for key, value in plain.items()))
    _write(cluster.folder / JSON_FILE, json.dumps(plain, indent=2) + "\n")
    return plain


def _write(file: Path, content: str) -> None:
    """For its owner alone, and never half of it."""
    temporary = file.with_name(f".{file.name}.{os.getpid()}")
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as output:
        output.write(content)
    temporary.replace(file)
