"""Validation of config changes that a broker does before it forwards them to the controller.

These checks depend on this node's settings or on its regex library, so they would not be deterministic in the
controllers' replicated state machine. Source: KIP-848, KIP-932, KIP-714.
"""

import re
from collections.abc import Mapping
from typing import Final

from cluster.config.keys import BROKER_KEYS
from cluster.config.misspelt_keys import check_spelling
from cluster.config.offset_reset import reset_duration_ms
from cluster.config.properties import BrokerProperties
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.records import ResourceType
from cluster.metadata.releases import CURRENT, is_known_under
from cluster.metadata.topic_names import is_legal_name

#: The group keys `TYPE.X` that are bounded by the broker keys `group.TYPE.min.X` and `group.TYPE.max.X`.
_BOUNDS: Final = {
    name: bounds
    for name in GROUP_KEYS
    for bounds in [tuple("group." + name.replace(".", f".{side}.", 1) for side in ("min", "max"))]
    if bounds[0] in BROKER_KEYS
}
_STANDBYS: Final = "streams.num.standby.replicas"
_STANDBYS_MAX: Final = "group.streams.max.standby.replicas"
#: Differs from Kafka, which can alter listener keys at run time. Here certificates are renewed by replacing files.
_LISTENER_PREFIX: Final = "listener.name."


def check_values(
    properties: BrokerProperties, kind: int, old: Mapping[str, str], changes: Mapping[str, str | None]
) -> None:
    """Validate `changes` against the resource's current configs `old`. None deletes a key. Raises KafkaError."""
    if kind == ResourceType.GROUP:
        _check_group(properties, old, changes)
        _check_share_group(changes)
    elif kind == ResourceType.CLIENT_METRICS:
        _check_patterns(changes.get("match") or "")
    elif kind == ResourceType.BROKER:
        _check_static_keys(changes)
        _check_newer_keys(changes)
        _check_spellings(changes)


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


def _check_newer_keys(changes: Mapping[str, str | None]) -> None:
    """The controllers accept any value for a key that is newer than their rules."""
    for name, value in changes.items():
        key = BROKER_KEYS.get(name)
        if key is not None and value is not None and not is_known_under(CURRENT.rules, key.since):
            try:
                key.parse(value)
            except ConfigError as error:
                raise KafkaError(ErrorCode.INVALID_REQUEST, str(error)) from None


def _check_spellings(changes: Mapping[str, str | None]) -> None:
    """The controllers accept any unknown key, as it may belong to a plug-in."""
    for name, value in changes.items():
        if value is not None and name not in BROKER_KEYS:
            try:
                check_spelling(name, name[:200])
            except ConfigError as error:
                raise KafkaError(ErrorCode.INVALID_CONFIG, str(error)) from None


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
    standbys, standbys_max = changes.get(_STANDBYS), properties.integer(_STANDBYS_MAX)
    if standbys is not None and _number(_STANDBYS, standbys) > standbys_max:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"{_STANDBYS}={standbys} violates {_STANDBYS_MAX}={standbys_max}")
    for session in (name for name in effective if name.endswith(".session.timeout.ms")):
        heartbeat = session.replace("session.timeout", "heartbeat.interval")
        if (session in changes or heartbeat in changes) and effective[session] <= effective[heartbeat]:
            raise KafkaError(
                ErrorCode.INVALID_CONFIG,
                f"{session}={effective[session]} must be more than {heartbeat}={effective[heartbeat]}",
            )


def _check_share_group(changes: Mapping[str, str | None]) -> None:
    reset = changes.get("share.auto.offset.reset") or ""
    if reset.startswith("by_duration") and reset_duration_ms(reset) is None:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"share.auto.offset.reset={reset[:200]!r} is not valid: expected a duration such as by_duration:PT1H30M",
        )
    topic = changes.get("errors.deadletterqueue.topic.name")
    if topic and (topic.startswith("__") or not is_legal_name(topic)):
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"errors.deadletterqueue.topic.name={topic[:200]!r} must be a legal topic name that does not start with __",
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
