"""A user of a secured test cluster, with its settings for each client."""

from pathlib import Path
from typing import Any

from client.client_file import AUTHORITY_VARIABLE, CLIENT_FILE_VARIABLE, LOGIN_VARIABLE
from client.config import client_config
from client.security.tls import make_context
from testkit.local.secure_clients import (
    LIBRDKAFKA_FILE,
    MECHANISM,
    Credentials,
)
from testkit.temporary.cluster_handle import ClusterHandle, variables_for
from tools.local_cluster import CLIENT_FILE


class User:
    """A user of a secured test cluster. Each of the settings includes the bootstrap servers."""

    def __init__(self, handle: ClusterHandle, credentials: Credentials, directory: Path) -> None:
        self._handle = handle
        self._credentials = credentials
        self.name = credentials.name
        #: For SCRAM, and for HTTP Basic authentication at the schema registry and the REST proxy.
        self.password: str = Secret(credentials.password)
        #: Those of a user with mutual TLS differ from the cluster's.
        self.bootstrap_servers = credentials.bootstrap_servers
        self.ca_file = credentials.ca_file
        #: The private key and the certificate, as PEM; None without mutual TLS.
        self.certificate_file = credentials.key_store
        #: For Java clients, Kafka's tools and `blumfeld -F`.
        self.properties_file = directory / CLIENT_FILE
        self.librdkafka_file = directory / LIBRDKAFKA_FILE

    def __repr__(self) -> str:
        return f"User({self.name!r})"

    @property
    def settings(self) -> dict[str, str]:
        """The config for Blumfeld's clients and for confluent-kafka."""
        settings = self._credentials.librdkafka_settings()
        return settings if self.certificate_file else settings | {"sasl.password": self.password}

    @property
    def kafka_python_settings(self) -> dict[str, Any]:
        """The keyword arguments for the clients of kafka-python."""
        settings: dict[str, Any] = {
            "bootstrap_servers": self.bootstrap_servers.split(","),
            "security_protocol": self._credentials.protocol,
            "ssl_context": make_context(client_config(self.settings)),
        }
        sasl = {"sasl_mechanism": MECHANISM, "sasl_plain_username": self.name, "sasl_plain_password": self.password}
        return settings if self.certificate_file else settings | sasl

    @property
    def aiokafka_settings(self) -> dict[str, Any]:
        """The keyword arguments for the clients of aiokafka."""
        return self.kafka_python_settings

    @property
    def environment(self) -> dict[str, str]:
        """The variables that `blumfeld run --secure` sets. Those that do not apply to this user are empty."""
        settings = self.settings
        return variables_for(self.bootstrap_servers, self._handle) | {
            "KAFKA_SECURITY_PROTOCOL": self._credentials.protocol,
            "KAFKA_SASL_MECHANISM": settings.get("sasl.mechanisms", ""),
            "KAFKA_SASL_USERNAME": settings.get("sasl.username", ""),
            "KAFKA_SASL_PASSWORD": settings.get("sasl.password", ""),
            "KAFKA_SSL_CA_LOCATION": str(self.ca_file),
            "KAFKA_SSL_CERTIFICATE_LOCATION": str(self.certificate_file or ""),
            "KAFKA_SSL_KEY_LOCATION": str(self.certificate_file or ""),
            CLIENT_FILE_VARIABLE: str(self.properties_file),
            "BLUMFELD_LIBRDKAFKA_PROPERTIES": str(self.librdkafka_file),
            LOGIN_VARIABLE: Secret(f"{self.name}:{self.password}"),
            AUTHORITY_VARIABLE: str(self.ca_file),
        }


class Secret(str):
    """A text that the report of a failed test does not show among the arguments and variables of a traceback."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "<hidden>"
