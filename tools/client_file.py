"""Sorts the keys of a client's properties file into those that apply to a tool and those that do not. No I/O."""

from collections.abc import Mapping
from difflib import get_close_matches
from typing import Final, NamedTuple

from client.config import CONSUMER_KEYS, PRODUCER_KEYS
from client.foreign_settings import FOREIGN_ADVICE, FOREIGN_NAMES
from client.security.settings import ALIASES, canonical_name
from cluster.config.values import ConfigError

#: The keys of Confluent's clients for a schema registry.
REGISTRY_URL: Final = "schema.registry.url"
REGISTRY_LOGIN: Final = "basic.auth.user.info"
REGISTRY_LOGIN_SOURCE: Final = "basic.auth.credentials.source"
REGISTRY_AUTHORITY: Final = "schema.registry.ssl.ca.location"
#: With these, a tool would commit the offsets of the file's application, or fence its consumers and producers.
APPLICATION_KEYS: Final = ("group.id", "group.instance.id", "transactional.id")

_USED: Final = (*PRODUCER_KEYS, *CONSUMER_KEYS, REGISTRY_URL, REGISTRY_LOGIN, REGISTRY_LOGIN_SOURCE, REGISTRY_AUTHORITY)
_OTHER_NAMES: Final = FOREIGN_NAMES | {f"schema.registry.{key}": key for key in (REGISTRY_LOGIN, REGISTRY_LOGIN_SOURCE)}
#: Keys of other clients that resemble a key of this client or a security key, and are safe to ignore.
_HARMLESS: Final = (
    *(key for key in FOREIGN_ADVICE if not key.startswith(("ssl.", "sasl."))),
    "sasl.kerberos.service.name",
    "share.acknowledgement.mode",
    "socket.connection.setup.timeout.max.ms",
    "ssl.keymanager.algorithm",
    "ssl.protocol",
    "ssl.trustmanager.algorithm",
)
_SIMILARITY_MIN: Final = 0.85


class ClientFile(NamedTuple):
    #: By their names in this client.
    settings: dict[str, str]
    ignored: list[str]


def sort_keys(values: Mapping[str, str]) -> ClientFile:
    """Raises ConfigError, which names every misspelt key and every security key that this client lacks."""
    found, problems = ClientFile({}, []), []
    for name, value in values.items():
        key = _OTHER_NAMES.get(canonical_name(name), canonical_name(name))
        if key in _USED and key not in APPLICATION_KEYS:
            found.settings[key] = value
        elif key in APPLICATION_KEYS or key in _HARMLESS:
            found.ignored.append(name)
        elif similar := get_close_matches(key, [*_USED, *ALIASES], n=1, cutoff=_SIMILARITY_MIN):
            problems.append(f"{name} is not a setting of this client; did you mean {similar[0]}?")
        elif key.startswith(("ssl.", "sasl.", "security.")):
            problems.append(f"{name} is not a setting of this client, and may matter for security -> remove it")
        else:
            found.ignored.append(name)
    if problems:
        raise ConfigError("\n".join(problems))
    return found
