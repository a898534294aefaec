"""The cluster that a command or the console connects to, and the client settings for it."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from client.config import CLIENT_KEYS
from cluster.config.values import Key

#: A short connect timeout leaves time to try another broker if the first is frozen or gone.
_CONNECT_TIMEOUT_MS_MAX: Final = 3_000
_REQUEST_TIMEOUT_MS_MAX: Final = 30_000
#: A new cluster holds back a topic for up to 25 s, while more brokers may be starting.
_CREATION_TIMEOUT_MS: Final = 30_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """The cluster that a command connects to, with its timeout and client settings."""

    bootstrap_servers: str
    timeout_ms: int
    #: The -X settings, by Kafka's dotted names. They may include passwords.
    settings: dict[str, str] = field(repr=False)
    #: The settings from a file, which may include keys for other kinds of client.
    file_settings: dict[str, str] = field(default_factory=dict, repr=False)
    #: True if the user passed --timeout.
    is_timeout_given: bool = False

    def timeout_or(self, default_ms: int) -> int:
        """Return the user's --timeout, or the default of a step that takes longer than a request."""
        return self.timeout_ms if self.is_timeout_given else default_ms

    @property
    def creation_timeout_ms(self) -> int:
        """The time for creating a topic with the cluster's default replicas."""
        return self.timeout_or(_CREATION_TIMEOUT_MS)

    def with_options(self, settings: Mapping[str, str]) -> "Target":
        """Return the target with the settings of a command's own options, which override -X and the file."""
        return replace(self, settings=self.settings | dict(settings))

    def config(
        self, keys: Mapping[str, Key] | None = None, /, **settings: str | int | bool
    ) -> dict[str, str | int | bool]:
        """Return the config for a client that supports `keys`. The user's own settings override `settings`."""
        defaults: dict[str, str | int | bool] = {
            "client.id": "blumfeld-cli",
            "default.api.timeout.ms": self.timeout_ms,
            "socket.connection.setup.timeout.ms": min(self.timeout_ms, _CONNECT_TIMEOUT_MS_MAX),
            "request.timeout.ms": min(self.timeout_ms, _REQUEST_TIMEOUT_MS_MAX),
        }
        command_defaults = {name.replace("_", "."): value for name, value in settings.items()}
        known = {**CLIENT_KEYS, **(keys or {})}
        from_file = {name: value for name, value in self.file_settings.items() if name in known}
        return defaults | command_defaults | from_file | self.settings | {"bootstrap.servers": self.bootstrap_servers}


def share_a_server(one: str, other: str) -> bool:
    """Return whether two comma lists of servers have an address in common."""
    first, second = ({it.strip().replace("localhost", "127.0.0.1") for it in each.split(",")} for each in (one, other))
    return bool(first & second - {""})
