"""Checks the configs of a topic that asks for tiered storage, against this broker's defaults. No I/O.

Differs from Kafka: a broker without a store accepts any of them. Source: KIP-405, KIP-950.
"""

from collections.abc import Callable, Mapping
from typing import Final

from cluster.config.keys import TOPIC_KEYS
from cluster.config.values import ConfigError, Value
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.remote_log import COPY_DISABLE, ENABLE, SAME_AS_TOTAL, is_compacted

_LIMITS: Final = ("retention.ms", "retention.bytes")
_KEYS: Final = (ENABLE, COPY_DISABLE, "cleanup.policy", *_LIMITS, *(f"local.{name}" for name in _LIMITS))


def check_tiering(old: Mapping[str, str], changes: Mapping[str, str | None], default: Callable[[str], str]) -> None:
    """None deletes a key. Raises KafkaError. A value that cannot be parsed is left to the controller."""
    if all(changes.get(name, old.get(name)) == old.get(name) for name in _KEYS):
        return
    own = {**old, **changes}
    texts = {name: _or_default(own.get(name), name, default) for name in _KEYS}
    try:
        values = {name: TOPIC_KEYS[name].parse(text) for name, text in texts.items()}
    except ConfigError:
        return
    if values[ENABLE] and (reason := _conflict(texts, values)):
        raise KafkaError(ErrorCode.INVALID_CONFIG, reason)


def _or_default(text: str | None, name: str, default: Callable[[str], str]) -> str:
    return default(name) if text is None else text


def _conflict(texts: Mapping[str, str], values: Mapping[str, Value]) -> str:
    if is_compacted(texts):
        return f"a topic with {ENABLE}=true cannot be compacted: set cleanup.policy=delete"
    for name in _LIMITS:
        total, local = int(str(values[name])), int(str(values[f"local.{name}"]))
        if local == SAME_AS_TOTAL:
            continue
        if total >= 0 and not 0 <= local <= total:
            return f"local.{name}={local} must not exceed {name}={total}, which covers both tiers; -1 means no limit"
        if values[COPY_DISABLE] and local != total:
            return f"with {COPY_DISABLE}=true nothing leaves the disks early: set local.{name} to -2, or to {name}"
    return ""
