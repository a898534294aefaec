"""Keys of server.properties in environment variables, by the conventions of the known container images.

`KAFKA_NODE_ID` is node.id (Apache, Confluent), and so is `KAFKA_CFG_NODE_ID` (Bitnami). All three images copy a
value unchanged into a properties file, so backslashes in it are escapes. Variables with the same prefix that are meant
for tools or for Java, or set by Kubernetes, are skipped. Pure: receives the environment.
"""

import re
from collections.abc import Mapping
from typing import Final

from cluster.config.changed_meanings import escape_warnings
from cluster.config.foreign import is_foreign
from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import parse_value
from cluster.config.values import ConfigError, did_you_mean
from cluster.ids import parse_uuid
from cluster.value_class import value_class

_PREFIXES: Final = ("KAFKA_CFG_", "KAFKA_")
#: Variables that hold the id of the cluster, the most telling first.
_CLUSTER_IDS: Final = ("KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID", "CLUSTER_ID")
#: Endings of the keys whose values usually have several lines.
_MULTILINE: Final = (".jaas.config", ".keystore.key", ".certificate.chain", ".certificates", ".first.users")
#: For Java, for the scripts of Kafka and of images, for clients.
_TOOLS: Final = re.compile(
    r"KAFKA_(?:(?:.*_)?OPTS|LOG4J_.*|TOOLS_LOG4J_.*|JMX_.*|BOOTSTRAP_SERVERS?|BROKERS|DEBUG|HOME|VERSION|SCALA_VERSION|USER"
    r"|GROUP|(?:BASE|CONF|DATA|VOLUME|INITSCRIPTS|MOUNTED_CONF|CERTS)_DIR|(?:CONF|PID)_FILE|DAEMON_(?:USER|GROUP)"
    r"|ENABLE_KRAFT|EXTRA_FLAGS|ZOOKEEPER_(?:TLS_.*|PROTOCOL))"
)
#: What Kubernetes tells every container about a service whose name begins with kafka.
_KUBERNETES: Final = re.compile(r"KAFKA_(?:.*_)?(?:SERVICE_(?:HOST|PORT)(?:_.*)?|PORT(?:_[0-9]+_(?:TCP|UDP)(?:_.*)?)?)")


@value_class(frozen=True, slots=True)
class EnvironmentSettings:
    """Keys of server.properties with their values, and the variable of each."""

    values: Mapping[str, str]
    variables: Mapping[str, str]
    #: Sentences about variables that look like settings of a node and are none, or may not mean what they seem to.
    warnings: tuple[str, ...]


def read_environment(environment: Mapping[str, str]) -> EnvironmentSettings:
    """Raises ConfigError when two variables contradict each other, or one has a bad escape or cluster id."""
    values: dict[str, str] = {}
    variables: dict[str, str] = {}
    warnings = []
    for prefix in _PREFIXES:
        for variable, text in sorted(environment.items()):
            if not variable.startswith(prefix) or variable in _CLUSTER_IDS or _is_of_others(variable, text):
                continue
            if prefix == "KAFKA_" and variable.startswith("KAFKA_CFG_"):
                continue
            key = _key_of(variable.removeprefix(prefix))
            if prefix == "KAFKA_CFG_":
                # With Bitnami's image nobody can write an underscore, so that it knows these two names of listeners.
                key = key.replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext")
            if key not in BROKER_KEYS and not is_foreign(key):
                hint = did_you_mean(key, BROKER_KEYS)
                warnings.append(f"{variable} would be the key {key}, which there is not, and is ignored{hint}")
                continue
            value = parse_value(text, variable)
            if values.get(key, value) != value:
                raise ConfigError(f"{variables[key]} and {variable} set {key} to two values; remove one of them")
            values[key], variables[key] = value, variable
            warnings += escape_warnings(variable, text)
            if "\n" in value and "\\n" not in text and not key.endswith(_MULTILINE):
                warnings.append(f"{variable} has several lines, which all count here; Kafka would read only the first")
    for variable in _CLUSTER_IDS:
        text = environment.get(variable, "").strip()
        if not text or "blumfeld.cluster.id" in values:
            continue
        if not _is_uuid(text):
            if variable == "CLUSTER_ID" and not values:
                # A name that others use, too, and nothing else here speaks of Kafka.
                continue
            raise ConfigError(f"{variable}={text!r} is no cluster id: it takes 22 characters, as in {_EXAMPLE}")
        values["blumfeld.cluster.id"], variables["blumfeld.cluster.id"] = text, variable
    return EnvironmentSettings(values, variables, tuple(warnings))


_EXAMPLE: Final = "5L6g3nShT-eMCtK--X86sw"


def _is_of_others(variable: str, value: str) -> bool:
    if _KUBERNETES.fullmatch(variable):
        # KAFKA_PORT was a setting once: with a plain number it is somebody's wish.
        return variable != "KAFKA_PORT" or "://" in value
    return _TOOLS.fullmatch(variable) is not None


def _key_of(name: str) -> str:
    """`LOG_RETENTION_MS` is log.retention.ms; as in Apache's image __ is an underscore, and ___ a hyphen."""
    return name.lower().replace("___", "-").replace("__", "\0").replace("_", ".").replace("\0", "_")


def _is_uuid(text: str) -> bool:
    try:
        parse_uuid(text)
    except ValueError:
        return False
    return True
