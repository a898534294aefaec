"""The schema registry that a command or the console uses, and the login for it."""

import json
import os
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from client.client_file import (
    LOGIN_VARIABLE,
    REGISTRY_AUTHORITY,
    REGISTRY_LOGIN,
    REGISTRY_LOGIN_SOURCE,
    REGISTRY_URL,
    URL_VARIABLE,
)
from cluster.config.values import ConfigError
from tools.local_cluster import CLUSTER_FILE, is_stopped, restart_advice
from tools.target import Target

if TYPE_CHECKING:
    from client.schemas.registry import SchemaRegistry


@dataclass(frozen=True, slots=True, kw_only=True)
class RegistryTarget:
    """Without `url`, the registry is that of the local cluster in `directory`, if there is one."""

    target: Target
    directory: Path | None = None
    url: str | None = field(default=None, repr=False)
    is_from_environment: bool = False
    #: Whether `directory` was found without the user's naming it, and gives the registry.
    is_default: bool = False
    authority_file: Path | None = None
    #: Whether the registry at `url` is the cluster's own, as that of a local cluster is.
    takes_cluster_login: bool = False
    #: `user:password` for the registry, or empty for none. With None, the login is that of the environment.
    login: str | None = field(default=None, repr=False)
    #: How to name a registry, where the option and the environment do not apply.
    advice: str = ""

    def with_file_settings(self) -> "RegistryTarget":
        """Return the registry that the target's file of client settings names, with the file's login and CA."""
        settings = self.target.file_settings
        authority = settings.get(REGISTRY_AUTHORITY)
        return replace(
            self,
            url=settings.get(REGISTRY_URL) or self.url,
            login=settings.get(REGISTRY_LOGIN) or self.login,
            takes_cluster_login=settings.get(REGISTRY_LOGIN_SOURCE) == "SASL_INHERIT",
            authority_file=self.authority_file or (Path(authority) if authority else None),
        )

    def address(self) -> str | None:
        return self.url or self._local_url()

    def has_login(self) -> bool:
        """Return whether a login has been given for the registry alone."""
        return self.url is not None and ("@" in self.url or bool(self._own_login()))

    def open(self) -> "SchemaRegistry":
        """Return a client, which has not connected yet.

        Raises ConfigError, also if no registry is known, and SchemaRegistryError if its local cluster is stopped.
        """
        from client.registry_login import open_registry
        from client.schemas.registry import SchemaRegistryError

        url = self.address()
        if url is None:
            local = " or the --dir of a local cluster" if self.directory is None else ""
            advice = self.advice or f"pass --registry URL{local}, or set {URL_VARIABLE}"
            raise ConfigError(f"no schema registry is known -> {advice}")
        if self.url is None and self.directory is not None and is_stopped(self.directory):
            # The registry of another local cluster may listen on the port.
            raise SchemaRegistryError(f"the cluster in {self.directory} is stopped -> {restart_advice(self.directory)}")
        # Only the cluster's own registry gets the cluster's password.
        is_own = self.takes_cluster_login or url == self._local_url()
        return open_registry(
            url,
            login=self._own_login(),
            authority_file=None if self.authority_file is None else str(self.authority_file),
            cluster_settings=self.target.config() if is_own else None,
            timeout_ms=self.target.timeout_ms,
        )

    def cluster_id(self) -> str | None:
        """Return the id of the registry's Kafka cluster, or None if the registry does not tell. Raises ConfigError."""
        from client.schemas.registry import SchemaRegistryError

        try:
            return str(self.open()._call("GET", "/v1/metadata/id", dict)["scope"]["clusters"]["kafka-cluster"])
        except (SchemaRegistryError, KeyError, TypeError):
            return None

    def _own_login(self) -> str:
        return os.environ.get(LOGIN_VARIABLE, "") if self.login is None else self.login

    def _local_url(self) -> str | None:
        if self.directory is None:
            return None
        try:
            url = json.loads((self.directory / CLUSTER_FILE).read_bytes())["schema_registry_url"]
        except (OSError, ValueError, KeyError, TypeError):
            return None
        return url if isinstance(url, str) else None
