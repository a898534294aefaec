"""Loads the settings of a program's clients and of its schema registry, from a properties file or the environment."""

import os
import re
from collections.abc import Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Final

from client.client_file import (
    AUTHORITY_VARIABLE,
    CLIENT_FILE_VARIABLE,
    KNOWN_KEYS,
    LOGIN_VARIABLE,
    REGISTRY_AUTHORITY,
    REGISTRY_FILE,
    REGISTRY_KEYS,
    REGISTRY_LOGIN,
    REGISTRY_LOGIN_SOURCE,
    REGISTRY_URL,
    SECURITY_PREFIXES,
    SERVERS_VARIABLE,
    URL_VARIABLE,
    is_security_key,
    names_servers,
    own_name,
    read_client_file,
    similar_key,
    sort_keys,
)
from client.config import CLIENT_KEYS, CONSUMER_KEYS, PRODUCER_KEYS, SHARE_CONSUMER_KEYS, Setting, client_config
from client.network.problem_log import log
from client.registry_login import open_registry
from client.schemas.registry import SchemaRegistry
from cluster.config.values import ConfigError

_SERVERS: Final = "bootstrap.servers"
_PREFIX: Final = "KAFKA_"
#: The registry's variables have a long prefix in common, also with those of its server.
_SIMILARITY_MIN: Final = 0.95
#: Kubernetes sets these for each Service, such as one that is named kafka-tls.
_SERVICE_VARIABLE: Final = re.compile(r"_(SERVICE_HOST|PORT)(_|$)")
#: Credentials of a registry's client that this one cannot use. The registry's server has other SSL variables.
_UNUSABLE_REGISTRY_VARIABLE: Final = re.compile(r"SCHEMA_REGISTRY_(SSL_(KEY|CERTIFICATE)_LOCATION|BEARER_AUTH_\w+)")
_REGISTRY_VARIABLES: Final = {
    URL_VARIABLE: REGISTRY_URL,
    LOGIN_VARIABLE: REGISTRY_LOGIN,
    AUTHORITY_VARIABLE: REGISTRY_AUTHORITY,
}


class ClientSettings:
    """The result of `load_settings`. Each kind of client gets the settings that apply to it.

    Their names have underscores, so a keyword argument overrides one: `Consumer(settings.consumer, group_id="a")`.
    """

    def __init__(self, values: Mapping[str, str]) -> None:
        self._values = dict(values)
        self._registry: SchemaRegistry | None = None

    def __repr__(self) -> str:
        return f"<ClientSettings for {self._values.get(_SERVERS)}>"

    @property
    def producer(self) -> dict[str, Setting]:
        """The config of a `Producer`."""
        return self._only(PRODUCER_KEYS)

    @property
    def consumer(self) -> dict[str, Setting]:
        """The config of a `Consumer`."""
        return self._only(CONSUMER_KEYS)

    @property
    def share_consumer(self) -> dict[str, Setting]:
        """The config of a `ShareConsumer`."""
        return self._only(SHARE_CONSUMER_KEYS)

    @property
    def admin(self) -> dict[str, Setting]:
        """The config of an `Admin`."""
        return self._only(CLIENT_KEYS)

    @property
    def registry(self) -> SchemaRegistry:
        """A client of the schema registry, for the serializers. Raises ConfigError if the settings name none."""
        if not (url := self._values.get(REGISTRY_URL)):
            advice = f"set {URL_VARIABLE}, or {REGISTRY_URL} if the settings come from a file"
            raise ConfigError(f"no schema registry is known -> {advice}")
        if self._registry is None:
            self._registry = open_registry(
                url,
                login=self._values.get(REGISTRY_LOGIN, ""),
                authority_file=self._values.get(REGISTRY_AUTHORITY) or None,
                cluster_settings=self._values if self._values.get(REGISTRY_LOGIN_SOURCE) == "SASL_INHERIT" else None,
            )
        return self._registry

    def _only(self, keys: Mapping[str, object]) -> dict[str, Setting]:
        return {name.replace(".", "_"): value for name, value in self._values.items() if name in keys}


def load_settings(
    file: str | os.PathLike[str] | None = None, *, environment: Mapping[str, str] | None = None
) -> ClientSettings:
    """Load the settings in a properties file of any Kafka client, or else those in the environment. Nothing connects.

    `environment` is by default `os.environ`. It is not used beside `file`, so no cluster gets another one's password.
    Raises ConfigError if no broker is named, and for a security setting that is misspelt, unknown or unusable. Any
    other misspelt key is an error in a file, and a warning in the environment.
    """
    if file is not None and environment is not None:
        raise TypeError("pass either file or environment")
    values = (
        _of_environment(os.environ if environment is None else environment) if file is None else _of_file(Path(file))
    )
    if not values.get(_SERVERS):
        source = f"{SERVERS_VARIABLE} is not set" if file is None else f"{file} has no {_SERVERS}"
        raise ConfigError(f"{source} -> set it to the brokers' HOST:PORT, or start the program with `blumfeld run`")
    client_config({name: value for name, value in values.items() if name in CLIENT_KEYS})
    return ClientSettings(values)


def _of_file(path: Path) -> dict[str, str]:
    values, ignored = read_client_file(path, is_for_tool=False)
    if ignored:
        log.warning("%s: ignoring %s", path, ", ".join(ignored))
    if REGISTRY_URL not in values and (beside := path.with_name(REGISTRY_FILE)).is_file():
        registry = read_client_file(beside).settings
        if names_servers(registry, values.get(_SERVERS, "")):
            return _without_registry(values) | {key: registry[key] for key in REGISTRY_KEYS if key in registry}
    return values


def _of_environment(environment: Mapping[str, str]) -> dict[str, str]:
    """An empty variable counts as unset. Other programs have variables with the prefix too, such as KAFKA_HOME."""
    variables = {name: value for name, value in environment.items() if value}
    given = {
        name.removeprefix(_PREFIX).lower(): value
        for name, value in variables.items()
        if name.startswith(_PREFIX) and _is_for_clients(name)
    }
    for name in variables.keys() - _REGISTRY_VARIABLES.keys():
        if _UNUSABLE_REGISTRY_VARIABLE.fullmatch(name):
            raise ConfigError(f"{name} is not a setting of this client, and may matter for security -> remove it")
        if similar := get_close_matches(name, [LOGIN_VARIABLE, AUTHORITY_VARIABLE], n=1, cutoff=_SIMILARITY_MIN):
            raise ConfigError(f"{name} is not a setting of this client; did you mean {similar[0]}?")
    try:
        values = sort_keys(given, is_for_tool=False).settings
    except ConfigError as error:
        raise ConfigError(f"in the variables that begin with {_PREFIX}: {error}") from None
    if "BOOTSTRAP_SERVERS" in variables:
        values.setdefault(_SERVERS, variables["BOOTSTRAP_SERVERS"])
    if CLIENT_FILE_VARIABLE in variables and not any(key.startswith(SECURITY_PREFIXES) for key in values):
        of_file = _of_file(Path(variables[CLIENT_FILE_VARIABLE]))
        if _SERVERS not in values or names_servers(of_file, values[_SERVERS]):
            values = of_file | values
    registry = {key: variables[name] for name, key in _REGISTRY_VARIABLES.items() if name in variables}
    if registry.get(REGISTRY_URL, values.get(REGISTRY_URL)) != values.get(REGISTRY_URL):
        # The file's login is for the file's registry.
        values = _without_registry(values) if REGISTRY_URL in values else values
    return values | registry


def _is_for_clients(variable: str) -> bool:
    """Return whether a variable with the prefix is a setting, or must be refused. Warn of other misspelt ones."""
    if (key := own_name(variable.removeprefix(_PREFIX).lower())) in KNOWN_KEYS:
        return True
    if _SERVICE_VARIABLE.search(variable):
        return False
    if is_security_key(key) or is_security_key(similar := similar_key(key)):
        return True
    if similar:
        log.warning("ignoring %s; did you mean %s%s?", variable, _PREFIX, similar.upper().replace(".", "_"))
    return False


def _without_registry(values: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in values.items() if key not in REGISTRY_KEYS}
