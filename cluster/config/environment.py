"""Read server.properties keys from environment variables, as the common Kafka container images do. No I/O.

Both `KAFKA_NODE_ID` (Apache, Confluent) and `KAFKA_CFG_NODE_ID` (Bitnami) set node.id. All three images copy values
verbatim into a properties file, so backslashes are escapes. Variables that have the same prefix but are meant for tools
or Java, or are set by Kubernetes, are skipped.
"""

import re
from collections.abc import Mapping
from typing import Final

from cluster.config.escape_warnings import escape_warnings
from cluster.config.keys import BROKER_KEYS
from cluster.config.misspelt_keys import check_spelling
from cluster.config.properties import parse_value
from cluster.config.unsupported_keys import is_unsupported
from cluster.config.values import ConfigError, did_you_mean
from cluster.ids import CLUSTER_ID_PATTERN, CLUSTER_ID_RULE, parse_uuid
from cluster.structures.value_class import value_class

_PREFIXES: Final = ("KAFKA_CFG_", "KAFKA_")
#: Variables that may hold the cluster id, in order of precedence.
_CLUSTER_IDS: Final = ("KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID", "CLUSTER_ID")
#: Suffixes of the keys whose values usually span several lines.
_MULTILINE: Final = (".jaas.config", ".keystore.key", ".certificate.chain", ".certificates", ".first.users")
#: Variables meant for Java, for the scripts of Kafka and its images, or for clients.
_TOOLS: Final = re.compile(
    r"KAFKA_(?:(?:.*_)?OPTS|LOG4J_.*|TOOLS_LOG4J_.*|JMX_.*|BOOTSTRAP_SERVERS?|BROKERS|DEBUG|HOME|VERSION|SCALA_VERSION|USER"
    r"|GROUP|(?:BASE|CONF|DATA|VOLUME|INITSCRIPTS|MOUNTED_CONF|CERTS)_DIR|(?:CONF|PID)_FILE|DAEMON_(?:USER|GROUP)"
    r"|ENABLE_KRAFT|EXTRA_FLAGS|ZOOKEEPER_(?:TLS_.*|PROTOCOL))"
)
#: Variables that Kubernetes sets in every container for a service whose name starts with "kafka".
_KUBERNETES: Final = re.compile(r"KAFKA_(?:.*_)?(?:SERVICE_(?:HOST|PORT)(?:_.*)?|PORT(?:_[0-9]+_(?:TCP|UDP)(?:_.*)?)?)")
#: The settings whose variables have that form too. KAFKA_PORT used to be a Kafka setting.
_PORT_SETTINGS: Final = ("KAFKA_PORT", "KAFKA_BLUMFELD_NODE_PORT", "KAFKA_CFG_BLUMFELD_NODE_PORT")


@value_class(frozen=True, slots=True)
class EnvironmentSettings:
    """The config values found in the environment, and the variable that set each key."""

    values: Mapping[str, str]
    variables: Mapping[str, str]
    #: Warnings about variables that look like node settings but are not, or whose values may be misread.
    warnings: tuple[str, ...]


def read_environment(environment: Mapping[str, str]) -> EnvironmentSettings:
    """Map variables to config keys. Raises ConfigError on a conflict, or on a bad name, escape or cluster id."""
    values: dict[str, str] = {}
    variables: dict[str, str] = {}
    warnings = []
    for prefix in _PREFIXES:
        for variable, text in sorted(environment.items()):
            if not variable.startswith(prefix) or variable in _CLUSTER_IDS or _is_unrelated(variable, text):
                continue
            if prefix == "KAFKA_" and variable.startswith("KAFKA_CFG_"):
                continue
            key = _key_of(variable.removeprefix(prefix))
            if prefix == "KAFKA_CFG_":
                # Bitnami's image has no escape for an underscore, so it special-cases these two listener names.
                key = key.replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext")
            # Bitnami's image has variables of its own, such as KAFKA_TLS_SSL_CLIENT_AUTH.
            if key not in BROKER_KEYS and not variable.startswith("KAFKA_TLS_"):
                check_spelling(key, f"{key} (from {variable})", startup_value=text)
            if key not in BROKER_KEYS and not is_unsupported(key):
                hint = did_you_mean(key, BROKER_KEYS)
                warnings.append(f"{variable} maps to the unknown key {key} and is ignored{hint}")
                continue
            value = parse_value(text, variable)
            if values.get(key, value) != value:
                raise ConfigError(f"{variables[key]} and {variable} set {key} to different values; remove one of them")
            values[key], variables[key] = value, variable
            warnings += escape_warnings(variable, text)
            if "\n" in value and "\\n" not in text and not key.endswith(_MULTILINE):
                warnings.append(f"{variable} has several lines, which are all used; Kafka would read only the first")
    for variable in _CLUSTER_IDS:
        text = environment.get(variable, "").strip()
        if not text or "blumfeld.cluster.id" in values:
            continue
        if variable == "CLUSTER_ID" and not values and not _is_uuid(text):
            # Other software also uses CLUSTER_ID. Ignore it if no other variable configures Kafka.
            continue
        if not re.fullmatch(CLUSTER_ID_PATTERN, text):
            raise ConfigError(f"{variable}={text!r} is not a valid cluster id: {CLUSTER_ID_RULE}")
        values["blumfeld.cluster.id"], variables["blumfeld.cluster.id"] = text, variable
    return EnvironmentSettings(values, variables, tuple(warnings))


def _is_unrelated(variable: str, value: str) -> bool:
    if _KUBERNETES.fullmatch(variable):
        # Kubernetes sets such a variable to a URL, so a plain number came from the user.
        return variable not in _PORT_SETTINGS or "://" in value
    return _TOOLS.fullmatch(variable) is not None


def _key_of(name: str) -> str:
    """Convert `LOG_RETENTION_MS` to log.retention.ms. As in Apache's image, __ is an underscore and ___ a hyphen."""
    return name.lower().replace("___", "-").replace("__", "\0").replace("_", ".").replace("\0", "_")


def _is_uuid(text: str) -> bool:
    try:
        parse_uuid(text)
    except ValueError:
        return False
    return True
