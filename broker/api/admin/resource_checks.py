"""Validation of config changes that a broker does before it forwards them to the controller.

These checks depend on this node's settings or on its regex library, so they would not be deterministic in the
controllers' replicated state machine. Source: KIP-848, KIP-714.
"""

import re
from collections.abc import Mapping
from typing import Final

from cluster.config.keys import BROKER_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.records import ResourceType

_SESSION: Final = "consumer.session.timeout.ms"
_HEARTBEAT: Final = "consumer.heartbeat.interval.ms"
#: For each group key, the broker keys with its minimum and maximum.
_BOUNDS: Final = {
    _SESSION: ("group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
    _HEARTBEAT: ("group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
}
#: Differs from Kafka, which can alter listener keys at run time. Here certificates are renewed by replacing files.
_LISTENER_PREFIX: Final = "listener.name."


def check_values(
    properties: BrokerProperties, kind: int, old: Mapping[str, str], changes: Mapping[str, str | None]
) -> None:
    """Validate `changes` against the resource's current configs `old`. None deletes a key. Raises KafkaError."""
    if kind == ResourceType.GROUP:
        _check_group(properties, old, changes)
    elif kind == ResourceType.CLIENT_METRICS:
        _check_patterns(changes.get("match") or "")
    elif kind == ResourceType.BROKER:
        _check_static_keys(changes)


def _check_static_keys(changes: Mapping[str, str | None]) -> None:
    """Reject changes of static keys here, because the controllers' log would keep them, and some are passwords."""
    for name, value in changes.items():
        key = BROKER_KEYS.get(name)
        is_static = name.lower().startswith(_LISTENER_PREFIX) if key is None else not key.dynamic
        if is_static and value is not None:
            reason = f"{name[:200]} is read when the broker starts and cannot be changed now"
            if name.endswith("store.location"):
                reason += ": to renew a certificate, replace the file at its present path"
            raise KafkaError(ErrorCode.INVALID_REQUEST, reason)


def _check_group(properties: BrokerProperties, old: Mapping[str, str], changes: Mapping[str, str | None]) -> None:
    values = {**old, **changes}
    effective = {}
    for name, (lowest, highest) in _BOUNDS.items():
        key = GROUP_KEYS[name]
        text = values.get(name)
        effective[name] = properties.integer(key.broker_key) if text is None else _number(name, text)
        if changes.get(name) is None:
            continue
        for bound, is_violated in (
            (lowest, effective[name] < properties.integer(lowest)),
            (highest, effective[name] > properties.integer(highest)),
        ):
            if is_violated:
                raise KafkaError(
                    ErrorCode.INVALID_CONFIG, f"{name}={text} violates {bound}={properties.integer(bound)}"
                )
    if not effective.keys().isdisjoint(changes) and effective[_SESSION] <= effective[_HEARTBEAT]:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"{_SESSION}={effective[_SESSION]} must be more than {_HEARTBEAT}={effective[_HEARTBEAT]}",
        )


def _number(name: str, text: str) -> int:
    try:
        value = GROUP_KEYS[name].parse(text)
    except ConfigError as error:
        raise KafkaError(ErrorCode.INVALID_CONFIG, str(error)) from None
    assert isinstance(value, int), f"{name} is a number"
    return value


def _check_patterns(match: str) -> None:
    for part in match.split(","):
        pattern = part.partition("=")[2]
        try:
            re.compile(pattern)
        except (re.error, OverflowError, RecursionError) as error:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"{part.strip()!r} is not a valid pattern: {error}") from None
