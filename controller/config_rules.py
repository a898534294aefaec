"""Validate dynamic configs: known keys, value types, size limits, and consistency between keys. No I/O.

Every controller must reach the same result. Checks that depend on a node's own settings or regex engine are therefore
done by the broker that receives the request.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from cluster.config.resource_keys import KEYS_BY_RESOURCE_TYPE
from cluster.config.values import ConfigError, ConfigType, Key, did_you_mean
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.balancing import DRAINED_BROKERS, JOINED_BROKERS
from cluster.metadata.mirroring import (
    MIRROR_SOURCE,
    MIRROR_SWITCH,
    SOURCE_FORMAT,
    SWITCH_FORMAT,
)
from cluster.metadata.records import ResourceType
from cluster.metadata.releases import V0_3, V0_7, is_known_under

#: Broker keys that were not dynamic under rules version 0.
_STATIC_UNDER_RULES_0: Final = frozenset(
    (
        "background.threads",
        "group.consumer.assignment.interval.ms",
        "log.cleaner.backoff.ms",
        "log.cleaner.dedupe.buffer.size",
        "log.cleaner.io.buffer.load.factor",
        "log.cleaner.io.buffer.size",
        "log.cleaner.io.max.bytes.per.second",
        "log.cleaner.threads",
        "max.connection.creation.rate",
        "max.connections",
        "max.connections.per.ip",
        "max.connections.per.ip.overrides",
        "num.io.threads",
        "num.network.threads",
        "num.recovery.threads.per.data.dir",
        "num.replica.fetchers",
        "producer.id.expiration.ms",
    )
)

#: The bounds of group keys under the rules before `V0_3`. Otherwise each broker checks its own configured bounds.
_BOUNDS_BEFORE_0_3: Final = {
    "share.delivery.count.limit": (2, 10),
    "share.heartbeat.interval.ms": (5000, 15_000),
    "share.partition.max.record.locks": (100, 4000),
    "share.record.lock.duration.ms": (15_000, 60_000),
    "share.session.timeout.ms": (45_000, 60_000),
    "streams.heartbeat.interval.ms": (5000, 15_000),
    "streams.num.standby.replicas": (0, 2),
    "streams.session.timeout.ms": (45_000, 60_000),
}

#: Kafka's limit. A throttled move lists every replica of a topic in one value.
VALUE_BYTES_MAX: Final = 2**15 - 1
_VALUE_CHARS_MAX_BEFORE_0_7: Final = 4096
#: The switch of a mirrored topic lists an offset for each partition.
_SWITCH_CHARS_MAX: Final = 2**18
NAME_CHARS_MAX = 249

#: Keys whose values have a format beyond their type: (pattern, description for error messages).
_FORMATS: Final[Mapping[str, tuple[re.Pattern[str], str]]] = {
    **dict.fromkeys(
        ("leader.replication.throttled.replicas", "follower.replication.throttled.replicas"),
        (re.compile(r"|\*|[0-9]+:[0-9]+(,[0-9]+:[0-9]+)*"), "partition:broker,partition:broker ..., or *"),
    ),
    **dict.fromkeys(
        (JOINED_BROKERS, DRAINED_BROKERS), (re.compile(r"|[0-9]{1,10}( *, *[0-9]{1,10})*"), "broker ids, such as 4,5")
    ),
    MIRROR_SOURCE: (SOURCE_FORMAT, "CLUSTER_ID/TOPIC_ID@HOST:PORT"),
    MIRROR_SWITCH: (SWITCH_FORMAT, "PRODUCER_ID:OFFSET,OFFSET ..."),
    "max.connections.per.ip.overrides": (re.compile(r"|[^,:]+:[0-9]+(,\s*[^,]+:[0-9]+)*"), "address:number,..."),
    "compression.gzip.level": (re.compile(r"-1|\+?[1-9]"), "-1, or 1 to 9"),
    "share.auto.offset.reset": (re.compile(r"latest|earliest|by_duration:P.+"), "latest, earliest or by_duration:P..."),
    "match": (
        re.compile(
            r"|(client_instance_id|client_id|client_software_name|client_software_version|client_source_address"
            r"|client_source_port)\s*=[^,]*(,\s*(client_instance_id|client_id|client_software_name"
            r"|client_software_version|client_source_address|client_source_port)\s*=[^,]*)*"
        ),
        "client_id=pattern,client_software_name=pattern ...",
    ),
}


def key_definition(rules: int, resource_type: ResourceType, name: str) -> Key | None:
    """Return the definition of a key, or None for an unknown broker key, which may belong to a plugin.

    Raises KafkaError if the resource has no such key, or the key is not dynamic.
    """
    table = KEYS_BY_RESOURCE_TYPE[resource_type]
    key = table.get(name)
    if key is not None and not is_known_under(rules, key.since):
        if resource_type is not ResourceType.BROKER:
            message = f"{name} can be set only once every node runs {key.since.name} or later"
            raise KafkaError(ErrorCode.INVALID_CONFIG, message)
        key = None
    if key is not None and rules < V0_3.rules and (bounds := _BOUNDS_BEFORE_0_3.get(name)):
        key = replace(key, minimum=bounds[0], maximum=bounds[1])
    if rules == 0 and resource_type is ResourceType.BROKER and (key is None or name in _STATIC_UNDER_RULES_0):
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"{name[:200]} is not a dynamic config")
    if key is None:
        if resource_type is ResourceType.BROKER and name and len(name) <= NAME_CHARS_MAX:
            return None
        is_metrics = resource_type is ResourceType.CLIENT_METRICS
        raise KafkaError(
            ErrorCode.INVALID_REQUEST if is_metrics else ErrorCode.INVALID_CONFIG,
            f"Unknown {resource_type.name.lower().replace('_', ' ')} config name: {name[:200]}"
            f"{did_you_mean(name[:200], table)}",
        )
    if not key.dynamic:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"{name} is read at startup and cannot be changed dynamically")
    return key


def validate(rules: int, resource_type: ResourceType, name: str, value: str) -> None:
    """Validate one value. Raises KafkaError that names the key, the value and the allowed values."""
    code = ErrorCode.INVALID_REQUEST if resource_type is ResourceType.BROKER else ErrorCode.INVALID_CONFIG
    key = key_definition(rules, resource_type, name)
    size, size_max, unit = len(value.encode()), VALUE_BYTES_MAX, "bytes"
    if key is not None and name == MIRROR_SWITCH:
        size, size_max, unit = len(value), _SWITCH_CHARS_MAX, "characters"
    elif rules < V0_7.rules:
        size, size_max, unit = len(value), _VALUE_CHARS_MAX_BEFORE_0_7, "characters"
    if size > size_max:
        raise KafkaError(code, f"{name} has {size} {unit}; at most {size_max} are allowed")
    if key is None:
        return
    try:
        key.parse(value)
    except ConfigError as error:
        raise KafkaError(code, str(error)) from None
    if rules == 0:
        if value.strip().startswith("+") or (name == "retention.bytes" and int(value) < -1):
            raise KafkaError(code, f"{name}={value!r} is not valid")
        return
    value_format = _FORMATS.get(name)
    if value_format is not None and value_format[0].fullmatch(value.strip()) is None:
        raise KafkaError(code, f"{name}={value!r} is not valid: expected {value_format[1]}")


def check_consistency(rules: int, resource_type: ResourceType, values: Mapping[str, str]) -> None:
    """Check that the values of one resource are consistent with each other. Raises KafkaError INVALID_CONFIG."""
    if rules == 0 or resource_type is not ResourceType.TOPIC:
        return
    min_lag, max_lag = (_number(values, name) for name in ("min.compaction.lag.ms", "max.compaction.lag.ms"))
    if min_lag > max_lag:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"conflict: min.compaction.lag.ms={min_lag} is greater than max.compaction.lag.ms={max_lag}",
        )


def _number(values: Mapping[str, str], name: str) -> int:
    key = KEYS_BY_RESOURCE_TYPE[ResourceType.TOPIC][name]
    value = key.parse(values.get(name) or key.default or "")
    assert isinstance(value, int), "the key must be an integer with a default"
    return value


def list_elements(rules: int, resource_type: ResourceType, name: str, value: str | None) -> list[str]:
    """Split the value of a list key, or its default if `value` is None. Raises KafkaError INVALID_CONFIG."""
    key = key_definition(rules, resource_type, name)
    if key is None or key.type is not ConfigType.LIST:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"{name} is not a list, so APPEND and SUBTRACT are not allowed")
    text = (key.default or "") if value is None else value
    return [part.strip() for part in text.split(",") if part.strip()]
