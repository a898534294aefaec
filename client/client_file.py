"""Reads the properties file of any Kafka client, for programs and for tools, and names the variables of settings."""

import re
from collections.abc import Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Final, NamedTuple

from client.config import CONSUMER_KEYS, PRODUCER_KEYS, SHARE_CONSUMER_KEYS
from client.foreign_settings import FOREIGN_ADVICE, FOREIGN_NAMES
from client.security.settings import ALIASES, canonical_name
from cluster.config.properties import has_form_of_key, parse_properties
from cluster.config.text import decode_text
from cluster.config.values import ConfigError

SERVERS_VARIABLE: Final = "KAFKA_BOOTSTRAP_SERVERS"
#: `blumfeld run --secure` passes the properties file of the command's user in this variable.
CLIENT_FILE_VARIABLE: Final = "BLUMFELD_CLIENT_PROPERTIES"
URL_VARIABLE: Final = "SCHEMA_REGISTRY_URL"
#: `user:password`.
LOGIN_VARIABLE: Final = "SCHEMA_REGISTRY_BASIC_AUTH_USER_INFO"
#: A PEM file with the CA of the registry in `URL_VARIABLE`.
AUTHORITY_VARIABLE: Final = "SCHEMA_REGISTRY_SSL_CA_LOCATION"
#: Beside the client files of a local cluster, which have only keys that every client knows, this has the registry's.
REGISTRY_FILE: Final = "registry-client.properties"

#: The keys of Confluent's clients for a schema registry.
REGISTRY_URL: Final = "schema.registry.url"
REGISTRY_LOGIN: Final = "basic.auth.user.info"
REGISTRY_LOGIN_SOURCE: Final = "basic.auth.credentials.source"
REGISTRY_AUTHORITY: Final = "schema.registry.ssl.ca.location"
REGISTRY_KEYS: Final = (REGISTRY_URL, REGISTRY_LOGIN, REGISTRY_LOGIN_SOURCE, REGISTRY_AUTHORITY)
#: With these, a tool would commit the offsets of the file's application, or fence its consumers and producers.
APPLICATION_KEYS: Final = ("group.id", "group.instance.id", "transactional.id")

SECURITY_PREFIXES: Final = ("ssl.", "sasl.", "security.")
KNOWN_KEYS: Final = frozenset({*PRODUCER_KEYS, *CONSUMER_KEYS, *SHARE_CONSUMER_KEYS, *REGISTRY_KEYS})

_TOOL_KEYS: Final = frozenset({*PRODUCER_KEYS, *CONSUMER_KEYS, *REGISTRY_KEYS}.difference(APPLICATION_KEYS))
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
_SECURITY_KEY: Final = re.compile(
    r"(schema\.registry\.)?(use\.|enable\.)?(ssl|tls|sasl|security|basic\.auth|bearer\.auth)(\.|$)"
)
#: Kafka Connect, Spark and Spring put these before a client's keys.
_CLIENT_PREFIX: Final = re.compile(r"^((spring|kafka|producer|consumer|admin|properties)\.)+")
_SIMILARITY_MIN: Final = 0.85
#: Java's client has none of these keys.
_LIBRDKAFKA_KEYS: Final = frozenset({"sasl.username", "sasl.password", *ALIASES})
#: The keys whose values may have a backslash of their own.
_NAME_OR_SECRET: Final = re.compile(r".*\.(username|password|secret|location)")
_ASSIGNMENT: Final = re.compile(r"^[ \t]*([a-z._]+)[ \t]*=(.*)", re.MULTILINE)
_SECTION: Final = re.compile(r"^[ \t]*\[[\w .-]+\][ \t\r]*$", re.MULTILINE)


class ClientFile(NamedTuple):
    #: By their names in this client.
    settings: dict[str, str]
    ignored: list[str]


def read_client_file(path: Path, *, is_for_tool: bool = True) -> ClientFile:
    """Raises ConfigError if the file is unreadable, and as `sort_keys` does."""
    try:
        data = path.read_bytes()
    except OSError as error:
        raise ConfigError(f"{path} cannot be read: {error.strerror}") from None
    _refuse_other_formats(text := decode_text(data, str(path)), path)
    values = parse_properties(text, str(path))
    try:
        return sort_keys(values, is_for_tool=is_for_tool, file_data=data)
    except ConfigError as error:
        raise ConfigError(f"{path}: {error}") from None


def _refuse_other_formats(text: str, path: Path) -> None:
    """Java's format would drop a backslash that kcat keeps, and mix the sections of an INI file. Raises ConfigError."""
    if len(_SECTION.findall(text)) > 1:
        raise ConfigError(f"{path} has several [sections], which a client file cannot have -> give each its own file")
    written = {name.replace("_", "."): value for name, value in _ASSIGNMENT.findall(text)}
    if _LIBRDKAFKA_KEYS.isdisjoint(written):
        return
    for name, value in written.items():
        if _NAME_OR_SECRET.fullmatch(name) and "\\" in value.replace("\\\\", ""):
            raise ConfigError(f"{path}: {name} has a backslash, which is an escape here -> write it twice")


def names_servers(settings: Mapping[str, str], servers: str) -> bool:
    """Return whether the settings are for all these bootstrap servers. No other server may get their password."""
    return set(servers.split(",")) <= set(settings.get("bootstrap.servers", "").split(","))


def own_name(name: str) -> str:
    """Return this client's name for any client's spelling of a key."""
    return _OTHER_NAMES.get(canonical_name(name), canonical_name(name))


def similar_key(key: str) -> str:
    """Return the key of which `key` may be a misspelling, or ""."""
    return "".join(get_close_matches(key, [*KNOWN_KEYS, *ALIASES], n=1, cutoff=_SIMILARITY_MIN))


def is_security_key(key: str) -> bool:
    """Return whether a key of any client is about encryption or authentication, also with a schema registry."""
    return _SECURITY_KEY.match(key.lower()) is not None


def sort_keys(values: Mapping[str, str], *, is_for_tool: bool, file_data: bytes = b"") -> ClientFile:
    """Raises ConfigError, which names every misspelt key and every security key that this client lacks."""
    found, problems = ClientFile({}, []), []
    for name, value in values.items():
        if (key := own_name(name)) in (_TOOL_KEYS if is_for_tool else KNOWN_KEYS):
            found.settings[key] = value
        elif key in KNOWN_KEYS or key in _HARMLESS:
            found.ignored.append(name)
        elif (lower := own_name(name.lower().removeprefix("kafka_"))) in KNOWN_KEYS:
            problems.append(f"{name} is not a setting of this client; did you mean {lower}?")
        elif not is_for_tool and (plain := _hidden_security_key(name, values)):
            problems.append(f"{name} is not a setting of this client, and may matter for security -> use {plain}")
        elif similar := similar_key(key):
            problems.append(f"{name} is not a setting of this client; did you mean {similar}?")
        elif key.startswith(SECURITY_PREFIXES) or (not is_for_tool and is_security_key(key)):
            problems.append(f"{name} is not a setting of this client, and may matter for security -> remove it")
        else:
            found.ignored.append(name if _is_key(name, value, file_data) else "a line that is no key")
    if problems:
        raise ConfigError("\n".join(problems))
    return found


def _hidden_security_key(name: str, values: Mapping[str, str]) -> str:
    """Return the security key behind a prefix, or "". A Connect worker's file repeats its own keys with prefixes."""
    plain = _CLIENT_PREFIX.sub("", name)
    return plain if is_security_key(plain) and plain not in _HARMLESS and values.get(plain) != values[name] else ""


def _is_key(name: str, value: str, file_data: bytes) -> bool:
    """A line of a secret that lacks its continuation is parsed as a key too. A key has a value, or at least a `=`."""
    has_sign = re.search(rb"(?m)^[ \t]*%s[ \t]*=" % re.escape(name.encode()), file_data) is not None
    return has_form_of_key(name, "=" if has_sign else value)
